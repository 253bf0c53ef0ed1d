"""Keys, values and headers in the formats of Kafka's serializers and of its internal topics."""

import struct
import uuid

import pytest

from admin.formats import FORMATS, FormatError, decode, default_for
from protocol.coordinator.group import OffsetCommitKey, OffsetCommitValue
from protocol.coordinator.serde import encode_key, encode_value
from protocol.coordinator.transaction import TransactionLogKey, TransactionLogValue

ID = uuid.UUID("123e4567-e89b-12d3-a456-426614174000")
NOON = 1_767_268_800_000
AT_NOON, A_SECOND_LATER = "2026-01-01T12:00:00.000Z", "2026-01-01T12:00:01.000Z"


@pytest.mark.parametrize(
    ("name", "data", "value"),
    [
        ("text", "é".encode(), "é"),
        ("hex", b"\0\xff", "00ff"),
        ("int16", b"\xff\xfe", -2),
        ("int32", struct.pack(">i", 1234), 1234),
        ("int64", struct.pack(">q", 2**63 - 1), 2**63 - 1),
        ("float", struct.pack(">f", 0.1), 0.1),
        ("double", struct.pack(">d", float("-inf")), "-Infinity"),
        ("uuid", ID.bytes, str(ID)),
        ("uuid", str(ID).encode(), str(ID)),
        ("time-window", b"ann" + struct.pack(">q", NOON), {"key": "ann", "start": AT_NOON}),
        (
            "session-window:int32",
            struct.pack(">iqq", 7, NOON + 1000, NOON),
            {"key": 7, "start": AT_NOON, "end": A_SECOND_LATER},
        ),
        ("window-changelog", b"a" + struct.pack(">qi", NOON, 3), {"key": "a", "start": AT_NOON, "sequence": 3}),
        ("protobuf", b"\x08\x96\x01\x12\x02hi\x1a\x02\x08\x01\x08\x02", {"1": [150, 2], "2": "hi", "3": {"1": 1}}),
        (
            "protobuf",
            b"\x0b\x15\x00\x00\x80\x3f\x0c\x12\x01\xff",
            {"1": {"2": "0x3f800000"}, "2": {"base64": "/w=="}},
        ),
    ],
)
def test_data_is_decoded(name, data, value):
    assert decode(name, data) == value


@pytest.mark.parametrize(
    ("name", "data", "cause"),
    [
        ("int64", b"1234", "has 8 bytes, and this has 4"),
        ("text", b"a\xff", "not UTF-8 from byte 1"),
        ("uuid", b"x" * 36, "a UUID is 16 bytes"),
        ("time-window", b"short", "has only 5"),
        ("time-window:int32", b"ann" + bytes(8), "the key before the window is not int32"),
        ("protobuf", b"\x12\x05ab", "Field 2 claims 5 bytes"),
        ("protobuf", b"\x0b" * 200, "nested deeper"),
        ("consumer-offsets", b"\x7f\x00", "record type 32512 is not known"),
        ("long", b"", "there are text, hex"),
        ("int32:text", b"", "only a windowed key"),
    ],
)
def test_an_error_names_the_cause(name, data, cause):
    with pytest.raises(FormatError, match=cause):
        decode(name, data)


def test_null_stays_null():
    assert {decode(name, None) for name in FORMATS} == {None}


def test_records_of_internal_topics():
    name, key = default_for("__consumer_offsets") or "", encode_key(OffsetCommitKey(group="g", topic="t", partition=2))
    assert decode(name, key) == {"type": "OffsetCommit", "group": "g", "topic": "t", "partition": 2}
    assert decode(name, encode_value(OffsetCommitValue(offset=41), 3), key=key)["offset"] == 41
    name, key = default_for("__transaction_state") or "", encode_key(TransactionLogKey(transactional_id="pay"))
    value = decode(name, encode_value(TransactionLogValue(transaction_status=4), 0), key=key)
    assert value["transactionStatus"] == "CompleteCommit"
