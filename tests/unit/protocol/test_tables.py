"""The table-driven codecs in C either agree with the generated ones or give up, for every message in every version."""

from __future__ import annotations

import struct
import sys
from collections import defaultdict
from random import Random

import pytest

from broker.environment.error_counts import error_counting
from protocol.compiler import holds_records, resolve
from protocol.coordinator.transaction import TransactionLogValue
from protocol.decoder import compile_decoder
from protocol.errors import DecodeError
from protocol.messages.fetch import FetchResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.native import native
from protocol.schema import MESSAGE_BYTES_MAX, EncodeError, decode, encode, encoder_of, join_parts, table_of
from tests.support.messages import message_versions, mutated, random_message, structs_in
from tests.support.needs import needs

ODD_VALUES = (None, -1, 256, 2**15, 2**16, 2**31, 2**32, 2**63, -(2**63) - 1, True, 0.5, "", "x" * 2**15, "\ud800")
ODD_VALUES += (b"", bytes(15), bytearray(16), memoryview(bytes(8)).cast("I"), [], (), [None], [1], ("a",), {1}, {})


@pytest.fixture(autouse=True)
def _extension():
    needs(native is not None, "the C extension (ops/build_native.py)")


def generated_parts(message, version):
    parts, cuts = [], []
    encoder_of(type(message), version)(message, parts, cuts)
    return join_parts(parts, cuts)


def exactly(value):
    """A form that compares types too, and in which NaN equals itself."""
    if isinstance(value, list):
        return [exactly(each) for each in value]
    if hasattr(value, "__struct_fields__"):
        return type(value), [exactly(getattr(value, name)) for name in value.__struct_fields__]
    return type(value), struct.pack("d", value) if isinstance(value, float) else value


def check_encoding(message, version):
    """Returns the bytes, or None if the C code gave up."""
    encoded = native.encode_message(table_of(type(message), version), message, MESSAGE_BYTES_MAX)
    assert encoded is None or encoded == b"".join(generated_parts(message, version))
    return encoded


def check_response(message, version):
    expected = defaultdict(int)
    error_counting(type(message))(message, expected)
    parts, codes = native.encode_response(table_of(type(message), version), message, -7, True, MESSAGE_BYTES_MAX)
    body = generated_parts(message, version)
    assert parts == [struct.pack(">iix", sum(map(len, body)) + 5, -7) + body[0], *body[1:]]
    assert codes == (-1 if any(expected) else expected[0])


def check_decoding(cls, version, decoder, data):
    """Returns whether the C code has decoded the data."""
    data = memoryview(data) if holds_records(cls) else data
    decoded = native.decode_message(table_of(cls, version), data, 1, 100_000)
    if decoded is not None:
        message, end = decoder.function(data, 1)
        assert (exactly(decoded[0]), decoded[1]) == (exactly(message), end)
    return decoded is not None


def test_every_version():
    random = Random(1)
    for cls, version in message_versions():
        decoder, message = compile_decoder(cls, version), random_message(random, cls, version)
        structs = list(structs_in(message))
        has_unknown_tags = any(each.unknown_tagged_fields for each in structs)
        assert check_decoding(cls, version, decoder, b"x" + encode(message, version)) is not has_unknown_tags
        assert check_encoding(message, version) is not None or has_unknown_tags
        for each in structs:
            each.unknown_tagged_fields = None
        data = b"x" + check_encoding(message, version)
        assert check_decoding(cls, version, decoder, data)
        for _ in range(5):
            check_decoding(cls, version, decoder, mutated(random, data))
        if cls.SPEC.kind == "response":
            check_response(message, version)
            for each in structs:
                if hasattr(each, "error_code"):
                    each.error_code = 0
            check_response(message, version)
        for each in random.choices([each for each in structs if resolve(type(each))] or [None], k=12):
            if each is not None:
                name = random.choice(resolve(type(each))).name
                before = getattr(each, name)
                setattr(each, name, random.choice(ODD_VALUES))
                check_encoding(message, version)
                setattr(each, name, before)


@pytest.mark.parametrize("previous_producer_id", [-1, 5])
def test_unknown_tags_are_encoded_if_they_are_in_order(previous_producer_id):
    def is_encoded(tags, version=1):
        known = {"previous_producer_id": previous_producer_id} if version else {}
        return check_encoding(TransactionLogValue(unknown_tagged_fields=tags, **known), version) is not None

    assert all(map(is_encoded, ({}, {10_007: b"commit"}, {50: b"", 2**31 - 1: bytes(300)})))
    assert is_encoded({0: b""}) == (previous_producer_id == -1)
    assert not is_encoded({50: b""}, version=0)
    too_many = dict.fromkeys(range(50, 178), b"")
    unusual = {51: b"", 50: b""}, {-1: b""}, {2**31: b""}, {2**70: b""}, {"50": b""}, {50: "text"}, [50], too_many
    assert not any(map(is_encoded, unusual))


def test_large_records_and_file_ranges_are_not_copied():
    class Range:
        def __len__(self):
            return 3

    pieces = [b"short", Range(), memoryview(bytes(5000)), bytearray(b"end")]
    partitions = [FetchResponse.PartitionData(records=pieces), FetchResponse.PartitionData(records=pieces[2])]
    response = FetchResponse(responses=[FetchResponse.FetchableTopicResponse(partitions=partitions)])
    check_response(response, 12)
    parts, _ = native.encode_response(table_of(FetchResponse, 12), response, 1, True, MESSAGE_BYTES_MAX)
    assert parts[1] is pieces[1] and parts[2] is pieces[2] and parts[4] is pieces[2]


def test_the_native_codecs_enforce_limits():
    request = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name="t")] * 10)
    table, data = table_of(MetadataRequest, 9), encode(request, 9)
    assert native.encode_message(table, request, len(data)) == data
    assert native.encode_message(table, request, len(data) - 1) is None
    assert native.decode_message(table, data, 0, 10) == (request, len(data))
    assert native.decode_message(table, data, 0, 9) is None
    for position in (-1, len(data), len(data) + 1, 2**70):
        assert native.decode_message(table, data, position, 10) is None


def test_errors_come_from_the_generated_codecs():
    with pytest.raises(EncodeError, match="MetadataResponse does not fit version 9"):
        encode(MetadataResponse(controller_id=2**31), 9)
    with pytest.raises(DecodeError, match="topics of 99 elements does not fit"):
        decode(MetadataRequest, 9, bytes([100, 0]))


def test_each_message_has_its_own_defaults():
    table, data = table_of(FetchResponse, 11), encode(FetchResponse(), 11)
    first, second = (native.decode_message(table, data, 0, 9)[0] for _ in range(2))
    assert first.node_endpoints == [] and first.node_endpoints is not second.node_endpoints


def test_no_memory_is_leaked():
    random = Random(2)
    cases = []
    for cls, version in random.sample(message_versions(), 60):
        message = random_message(random, cls, version)
        data = encode(message, version)
        cases.append((table_of(cls, version), message, [memoryview(each) for each in (data, data[:-1])]))

    def run():
        for table, message, inputs in cases:
            native.encode_message(table, message, MESSAGE_BYTES_MAX)
            native.encode_response(table, message, 1, False, 200)
            for data in inputs:
                native.decode_message(table, data, 0, 1000)

    run()
    blocks, references = sys.getallocatedblocks(), [sys.getrefcount(case[1]) for case in cases]
    for _ in range(200):
        run()
    assert sys.getallocatedblocks() - blocks < 150
    assert [sys.getrefcount(case[1]) for case in cases] == references
