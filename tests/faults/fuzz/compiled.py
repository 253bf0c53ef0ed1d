"""Feeds damaged requests and batches to the C extension, which is built with sanitizers for that.

    python -m tests.faults.fuzz.compiled [--seconds N] [--runs N] [--seed N]

Inputs that reach new code are kept, and mutated further. Any input that the extension accepts must mean the same to the
general decoder. A failure ends the run and prints its input, which should become a test in tests/unit/protocol/records.
"""

from __future__ import annotations

import argparse
import ctypes
import os
import random
import subprocess
import sys
import tempfile
import time
from array import array
from collections.abc import Callable, Sequence
from functools import cache
from importlib.machinery import ExtensionFileLoader
from importlib.util import module_from_spec, spec_from_loader
from pathlib import Path
from typing import Any, Final
from unittest.mock import patch

from broker.api.dispatch import _read_client_id
from broker.coordinator.groups.offset_requests import CommitResult, CommitTopicResult
from ops.build_native import TARGET, build_native
from protocol.apis import request_header_version
from protocol.compiler import holds_records
from protocol.coordinator.group import OffsetCommitKey, OffsetCommitValue
from protocol.coordinator.serde import encode_key, encode_value
from protocol.decoder import compile_decoder
from protocol.extensions.topic_id_header import TOPIC_ID_HEADER
from protocol.ids import Uuid
from protocol.messages.fetch import FetchRequest
from protocol.messages.header import RequestHeader
from protocol.messages.heartbeat import HeartbeatRequest
from protocol.messages.offset_commit import OffsetCommitRequest
from protocol.messages.produce import ProduceRequest
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.compression import decompress, lz4_block_decompressor
from protocol.records.crc import crc32c
from protocol.records.record import Record, decode_records_pure, encode_record
from protocol.records.walk import INT64_MAX, INT64_MIN, walk_pure
from protocol.schema import decode_prefix, encode, encoder_of
from protocol.tables import build_table
from storage.batch_run import BatchRun
from tests.support.messages import message_versions, random_message, structs_in
from tests.support.wire import frame

ROOT: Final = Path(__file__).parents[3]
MODULE: Final = "protocol.native._native"
CHECKED: Final = "-g -fsanitize=address,undefined -fno-sanitize-recover=all -fsanitize-coverage=trace-pc"
CRC: Final = slice(17, 21)
EXTREMES: Final = (b"\xff" * 4, b"\x7f\xff\xff\xff", b"\x80\0\0\0", b"\0\0\0\0", b"\xff" * 9 + b"\x01", b"\x80" * 6)
CLIENT_IDS: Final = (b"\xff\xff", b"\0\0", b"\0\6client", b"\0\2\xe4x")
KEPT_MAX: Final = 5000
INPUT_BYTES_MAX: Final = 4096

Run = Callable[[Any, Any], None]
"""Gets the extension and an input in a buffer of exactly its size, so that a read past the end is detected."""


def any_crc(*_: object) -> int:
    """Returns the checksum that all batches here carry, however they were mutated."""
    return 0


def batches() -> list[bytes]:
    many = [Record(i, 1000 + i, b"k%d" % (i % 3), b"v" * i or None, [("h", b"x"), ("n", None)]) for i in range(9)]
    found = [
        bytearray(build_batch([Record(0, 5, None, b"value", [])])),
        bytearray(build_batch(many, producer_id=7, producer_epoch=1, base_sequence=3)),
        bytearray(build_batch(many, producer_id=7, producer_epoch=1, base_sequence=3, is_transactional=True)),
        bytearray(build_batch(many, compression=3)),
    ]
    for each in found:
        each[CRC] = bytes(4)
    return [bytes(each) for each in found]


def produces() -> list[bytes]:
    first, second, transactional, packed = batches()
    return [
        frame(
            ProduceRequest(
                transactional_id=transactional_id,
                acks=-1,
                timeout_ms=1000,
                topic_data=[
                    ProduceRequest.TopicProduceData(
                        name=f"topic-{topic}",
                        topic_id=Uuid(bytes([topic]) * 16),
                        partition_data=[
                            ProduceRequest.PartitionProduceData(index=index, records=batch)
                            for index, batch in enumerate(some[topic:])
                        ],
                    )
                    for topic in range(2)
                ],
            ),
            version,
        )[4:]
        for version in range(7, 14)
        for transactional_id, some in ((None, [first, second, packed]), ("id", [transactional] * 2))
    ]


def fetches() -> list[bytes]:
    asked = [
        FetchRequest.FetchPartition(partition=index, fetch_offset=index, partition_max_bytes=9) for index in (0, 3)
    ]
    topics = [
        FetchRequest.FetchTopic(topic=f"topic-{topic}", topic_id=Uuid(bytes([topic]) * 16), partitions=asked)
        for topic in range(2)
    ]
    request = FetchRequest(max_wait_ms=1, min_bytes=1, max_bytes=99, session_epoch=-1, topics=topics)
    frames = [frame(request, version)[4:] for version in range(11, 19)]
    request.rack_id, request.replica_state = "rack", FetchRequest.ReplicaState(replica_id=2, replica_epoch=7)
    return frames + [frame(request, version)[4:] for version in range(15, 19)]


def decoded(cls: Any, data: bytes) -> Any:
    version = int.from_bytes(data[2:4], "big")
    _, position = decode_prefix(RequestHeader, request_header_version(cls.SPEC.key, version), data, 0)
    return decode_prefix(cls, version, data, position)[0], version


def read_produce(native: Any, data: array[int]) -> None:
    found = native.read_produce(data, any_crc, lz4_block_decompressor)
    if found is None:
        return
    request, version = decoded(ProduceRequest, bytes(data))
    asked = [(topic, each) for topic in request.topic_data for each in topic.partition_data]
    assert found[:2] == (request.acks, request.timeout_ms) and len(found[2]) == len(asked)
    for (name, partition, codec, decompressed, earliest, _, _, batch), (topic, each) in zip(
        found[2], asked, strict=True
    ):
        start, size, count, _, _, _, latest, is_transactional = batch
        assert found[3] == request.transactional_id and is_transactional == (found[3] is not None)
        assert is_transactional == bool(data[start + 22] & 0x10)
        assert (name, partition) == (topic.topic_id if version >= 13 else topic.name, each.index)
        records = bytes(data[start : start + size])
        assert records == bytes(each.records)
        if decompressed >= 0:
            payload = decompress(codec, records[61:])
            assert decompressed == (len(payload) if codec else 0)
            base = int.from_bytes(records[27:35], "big", signed=True)
            assert walk_pure(payload, count, base, INT64_MIN, INT64_MAX, False, 9) == (0, 0, latest, None)
            assert earliest >= latest or earliest == INT64_MAX or count > 1


def read_fetch(native: Any, data: array[int]) -> None:
    found = native.read_fetch(data)
    if found is None:
        return
    request, version = decoded(FetchRequest, bytes(data))
    assert found[:3] == (request.max_wait_ms, request.min_bytes, request.max_bytes)
    assert found[3:6] == (request.isolation_level, request.session_id, request.session_epoch)
    assert found[7:] == (request.replica_state.replica_id, request.replica_state.replica_epoch, request.rack_id)
    assert found[6] == [
        (
            (topic.topic_id if version >= 13 else topic.topic, each.partition),
            each.current_leader_epoch,
            each.fetch_offset,
            each.log_start_offset,
            each.partition_max_bytes,
            each.last_fetched_epoch,
        )
        for topic in request.topics
        for each in topic.partitions
    ]


def read_batches(native: Any, data: array[int]) -> None:
    """Reads batches as fetches, compaction and coordinators do."""
    assert -1 <= native.skip_batches(data, 5, len(data)) <= len(data) or data
    offset, epoch = (int.from_bytes(field, "big", signed=True) for field in (data[:8], data[12:16]))
    if replicated := native.read_replicated(data, offset, epoch, any_crc):
        assert sum(size for _, size, *_ in replicated) == len(data)
    indexes = array("i", [0, 90]), array("i", [9, 20]), array("q", [1000]), array("i", [20]), array("q", [7, 0, 0, 0])
    indexes += (offset, min(offset + 9, INT64_MAX), epoch % 70), array("Q", bytes(48))  # Not all ranges fit.
    position, *_ = native.verify_batches(data, (0, offset, -1, 0, 0, 1), (0, INT64_MAX, epoch, True), *indexes)
    assert 0 <= position <= len(data)
    key_map, output, places = bytearray(64 + 24 * 64), bytearray(2 * len(data) + 999), bytearray(24 * 9)
    native.new_key_map(key_map, bytes(16), 64, 40)
    native.map_batches(key_map, data, 0, 0, any_crc)
    views = memoryview(output), memoryview(places)
    native.filter_batches(key_map, data, 0, (2**62, 10, 20), array("q", [8]), *views, any_crc)
    native.latest_records({}, {}, data, 0, array("q"), array("q"), any_crc)


def scan_runs(native: Any, data: array[int]) -> None:
    """Recovery, followers and the scrubber compute checksums in C, so the input first gets the right ones."""
    ends, position = [], 0
    while 61 <= (size := int.from_bytes(data[position + 8 : position + 12], "big") + 12) <= len(data) - position:
        batch = memoryview(data)[position : position + size]
        batch[CRC] = crc32c(batch[CRC.stop :]).to_bytes(4, "big")
        position += size
        ends.append(position)
    offset, epoch = (int.from_bytes(field, "big", signed=True) for field in (data[:8], data[12:16]))
    for allows_gaps in (False, True):
        run = BatchRun(*native.scan_run(data, (offset, offset, 1, epoch, allows_gaps), (0, 0, -1, offset, -1)))
        assert run.size in (0, *ends)
        general = list(iter_batches(bytes(data[: run.size])))
        assert all(each.is_valid_crc() and each.partition_leader_epoch == epoch for each in general)
        assert list(array("i", run.offset_entries[0])) == [each.last_offset - offset for each in general]
        assert run.records_count == sum(each.records_count for each in general)
        assert run.max_timestamp == max([-1, *(each.max_timestamp for each in general)])
        listed = {each.base_offset for each in run.producer_batches(memoryview(data))}
        assert listed >= set({each.producer_id: each.base_offset for each in general if each.has_producer_id}.values())
    indexes = array("i"), array("i"), array("q"), array("i"), array("q", [7, 0, 0, 0])
    digests = array("Q", bytes(64))
    indexes += (0, INT64_MAX, 61), digests
    position, *_ = native.verify_batches(data, (0, offset, -1, 0, 0, 1), (0, INT64_MAX, epoch, True), *indexes)
    assert position in (0, *ends) and sum(digests[1::2]) == position


def consecutive_batches() -> list[bytes]:
    plain, idempotent, transactional, _ = batches()
    kinds = [plain] * 3, [idempotent] * 9, [transactional] * 8 + [idempotent, plain]
    return [b"".join((9 * number).to_bytes(8, "big") + each[8:] for number, each in enumerate(some)) for some in kinds]


def read_records(native: Any, data: array[int]) -> None:
    count, records = data[0] if data else 0, data[1:]
    found = native.decode(records, count)
    if found is not None:
        assert found == decode_records_pure(bytes(records), count)
    arguments = count, 1000, 0, 2000, True, 9
    assert native.walk(records, *arguments) == walk_pure(bytes(records), *arguments)


def messages() -> list[bytes]:
    """Random messages of all classes, each after two bytes that select its class and version."""
    draw, found = random.Random(1), []
    for number, (cls, version) in enumerate(message_versions()):
        if version == cls.SPEC.versions.highest or draw.random() < 0.2:
            message = random_message(draw, cls, version)
            for each in structs_in(message):
                each.unknown_tagged_fields = None
            found.append(number.to_bytes(2, "big") + encode(message, version))
    return [each for each in found if len(each) <= INPUT_BYTES_MAX]


def read_message(native: Any, data: array[int]) -> None:
    """Decodes by a table, and encodes the result again."""
    cls, version = message_versions()[int.from_bytes(data[:2], "big") % len(message_versions())]
    table = sanitized_table(native, cls, version)
    found = native.decode_message(table, memoryview(data), 2, 1000)
    if found is None:
        return
    source = memoryview(data) if holds_records(cls) else bytes(data)
    message, end = generated_decoder(cls, version).function(source, 2)
    parts: list[Any] = []
    encoder_of(cls, version)(message, parts, [])
    expected = b"".join(parts)
    assert found[1] == end and native.encode_message(table, found[0], 2**20) == expected
    response = native.encode_response(table, found[0], 1, False, len(data))
    assert response is None or b"".join(response[0])[8:] == expected
    records = [(found[0], found[0], version), (found[0], None, 0)]
    assert native.encode_records({cls: {0: table, version: table}}, records, OffsetCommitValue).count(expected) >= 3


def commits() -> list[bytes]:
    partitions = [
        OffsetCommitRequest.OffsetCommitRequestPartition(partition_index=index, committed_metadata=metadata)
        for index, metadata in enumerate((None, "", "\u00e4" * 70))
    ]
    topics = [OffsetCommitRequest.OffsetCommitRequestTopic(name=name, partitions=partitions) for name in ("a", "b")]
    return [encode(OffsetCommitRequest(group_id="g", topics=topics[:count]), 7) for count in (1, 2)]


def read_commit(native: Any, data: array[int]) -> None:
    table = sanitized_table(native, OffsetCommitRequest, 7)
    request, _ = native.decode_message(table, data, 0, 1000) or (OffsetCommitRequest(), 0)
    for topic in request.topics[::2]:
        topic.topic_id = Uuid(b"i" * 16)
    encoded = native.encode_offsets(table, request, 5, 150, CommitTopicResult, CommitResult)
    if encoded is None:
        return
    expected = [
        (
            encode_key(OffsetCommitKey(group=request.group_id, topic=topic.name, partition=each.partition_index)),
            encode_value(
                OffsetCommitValue(
                    offset=each.committed_offset,
                    leader_epoch=each.committed_leader_epoch,
                    metadata=each.committed_metadata or "",
                    commit_timestamp=5,
                ),
                3,
            ),
            [(TOPIC_ID_HEADER, topic.topic_id)] if any(topic.topic_id) else [],
        )
        for topic in request.topics
        for each in topic.partitions
    ]
    batch, count, topics = encoded
    payload = b"".join(encode_record(index, 0, *each) for index, each in enumerate(expected))
    assert batch == native.build_batch(payload, count, 5, 0, -1, -1) and batch[61:] == payload
    assert count == len(expected) and batch[CRC] == crc32c(batch[CRC.stop :]).to_bytes(4, "big")
    assert topics == [
        CommitTopicResult(topic.name, topic.topic_id, [CommitResult(each.partition_index) for each in topic.partitions])
        for topic in request.topics
    ]


def requests() -> list[bytes]:
    return [bytes(8) + client_id + b"\0" + encode(HeartbeatRequest(group_id="g"), 4) for client_id in CLIENT_IDS]


def read_request(native: Any, data: array[int]) -> None:
    found = native.decode_request(sanitized_table(native, HeartbeatRequest, 4), data, True, 1000)
    if found is not None:
        source = bytes(data)
        client_id, position = _read_client_id(source, int.from_bytes(source[8:10], "big", signed=True), True)
        request, _ = generated_decoder(HeartbeatRequest, 4).function(source, position)
        assert found == (request, len(source) - position, client_id)


generated_decoder = cache(compile_decoder)


@cache
def sanitized_table(native: Any, cls: Any, version: int) -> Any:
    with patch("protocol.tables.native", native):
        return build_table(cls, version)


TARGETS: Final[Sequence[tuple[Run, Callable[[], list[bytes]]]]] = (
    (read_produce, produces),
    (read_fetch, fetches),
    (read_message, messages),
    (read_commit, commits),
    (read_request, requests),
    (read_batches, lambda: [*batches(), b"".join(batches()), INT64_MAX.to_bytes(8, "big") + batches()[1][8:]]),
    (scan_runs, consecutive_batches),
    (read_records, lambda: [bytes([each[60]]) + each[61:] for each in batches()]),
)


def damaged(draw: random.Random, data: bytes, others: Sequence[bytes]) -> bytes:
    changed = bytearray(data)
    for _ in range(draw.choice((1, 1, 2, 4))):
        at = draw.randrange(len(changed) + 1)
        kind = draw.randrange(6)
        if kind == 0 and at < len(changed):
            changed[at] ^= 1 << draw.randrange(8)
        elif kind == 1 and at < len(changed):
            changed[at] = draw.choice((0, 1, 2, 0x7F, 0x80, 0xFF, draw.randrange(256)))
        elif kind == 2:
            extreme = draw.choice(EXTREMES)
            changed[at : at + len(extreme)] = extreme
        elif kind == 3:
            del changed[at : at + draw.randrange(1, 20)]
        elif kind == 4:
            changed[at:at] = changed[at : at + draw.randrange(1, 20)]
        else:
            other = draw.choice(others)
            start = draw.randrange(len(other) + 1)
            changed[at:] = other[start:]
    return bytes(changed[:INPUT_BYTES_MAX])


def fuzz(library: Path, last_input: Path, seconds: float, runs: int, seed: int) -> None:
    """Runs in a process that the sanitizers watch."""
    spec = spec_from_loader(MODULE, ExtensionFileLoader(MODULE, str(library)))
    assert spec is not None and spec.loader is not None
    native = module_from_spec(spec)
    spec.loader.exec_module(native)  # This sets up the checksums. Without it, C would reject every batch.
    places_reached = ctypes.CDLL(str(library)).places_reached
    draw, end_s, count = random.Random(seed), time.monotonic() + seconds, 0
    corpora = [(run, make()) for run, make in TARGETS]
    with last_input.open("r+b", buffering=0) as log:
        for run, inputs in corpora:
            for each in inputs:
                run(native, array("B", each))  # These are sound.
        while count < runs and time.monotonic() < end_s:
            run, inputs = draw.choice(corpora)
            data = damaged(draw, draw.choice(inputs), inputs)
            os.pwrite(log.fileno(), b"%s %s\n" % (run.__name__.encode(), data.hex().encode()), 0)
            before = places_reached()
            run(native, array("B", data))
            if places_reached() > before and len(inputs) < KEPT_MAX:
                inputs.append(data)
            count += 1
    kept = ", ".join(f"{run.__name__} {len(inputs)}" for run, inputs in corpora)
    sys.stdout.write(f"{count} inputs, {places_reached()} places in the code; kept: {kept}\n")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=float("inf"))
    parser.add_argument("--runs", type=int, default=sys.maxsize)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(2**32))
    parser.add_argument("--library", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.library is not None:
        fuzz(options.library, options.library.with_name("input"), options.seconds, options.runs, options.seed)
        return 0
    with tempfile.TemporaryDirectory(prefix="barnabas-fuzz-") as name:
        library, last_input = Path(name) / TARGET.name, Path(name) / "input"
        last_input.touch()
        compiler = os.environ.get("CC", "cc")
        coverage = Path(name) / "coverage.o"
        source = Path(__file__).with_name("coverage.c")
        subprocess.run([compiler, "-fPIC", "-c", str(source), "-o", str(coverage)], check=True)
        os.environ["CC"] = f"{compiler} {CHECKED} {coverage}"
        if build_native(ROOT, library) is None:
            return 1
        sanitizer = subprocess.check_output([compiler, "-print-file-name=libasan.so"], text=True)
        environment = {
            **os.environ,
            "CC": compiler,
            "LD_PRELOAD": sanitizer.strip(),
            # Otherwise Python packs its objects together, and the sanitizers miss an overrun.
            "PYTHONMALLOC": "malloc",
            "ASAN_OPTIONS": "detect_leaks=0",
        }
        command = [
            sys.executable,
            "-m",
            "tests.faults.fuzz.compiled",
            "--library",
            str(library),
            "--seed",
            str(options.seed),
        ]
        command += ["--seconds", str(options.seconds), "--runs", str(options.runs)]
        result = subprocess.run(command, env=environment, cwd=ROOT, check=False).returncode
        if result:
            found = last_input.read_text().splitlines()[:1]
            sys.stderr.write(f"seed {options.seed}; the input with the fault: {found}\n")
        return result


if __name__ == "__main__":
    sys.exit(main())
