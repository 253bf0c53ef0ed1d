"""Every damaged byte of an object is noticed, and points lead back to the states that they were made from."""

import random
import zlib

import msgspec
import pytest
from msgspec.structs import replace

from protocol.records.crc import crc32c
from storage.backup import encoding
from storage.backup.data_objects import _COUNT, _DATA, _ENTRY, DataObjectEncoder
from storage.backup.encoding import BackupFormatError, decode_metadata, decode_point, encode_metadata, encode_point
from storage.backup.points import PartitionBackup, Point, PointHeader, Range, point_key
from storage.backup.state import BackupState, full_point, incremental_point, replay

HEADER = PointHeader(number=1, base=1, time_ms=5, cluster_id="c", generation="g", generation_start=1, metadata_key="m")
KEY = point_key(1)


def check_data_object(key, data):
    """Raises BackupFormatError unless every byte of the object is intact."""
    encoding.check_header(_DATA, key, data)
    view = memoryview(data)
    count_at = len(view) - encoding.CHECKSUM.size - _COUNT.size
    table_at = count_at - _COUNT.unpack_from(view, count_at)[0] * _ENTRY.size
    covered = bytes(view[: encoding.HEADER.size]) + view[table_at : -encoding.CHECKSUM.size]
    if (
        table_at < encoding.HEADER.size
        or crc32c(covered) != encoding.CHECKSUM.unpack(view[-encoding.CHECKSUM.size :])[0]
    ):
        raise BackupFormatError(f"{key} is damaged: the checksum of its table is wrong")
    position = encoding.HEADER.size
    for size, crc in _ENTRY.iter_unpack(view[table_at:count_at]):
        if crc32c(view[position : position + size]) != crc:
            raise BackupFormatError(f"{key} is damaged at byte {position}: the checksum of a range is wrong")
        position += size
    if position != table_at:
        raise BackupFormatError(f"{key} is damaged: its ranges end at byte {position}, not at {table_at}")


OBJECTS = {
    "point": (encode_point(Point(header=HEADER)), decode_point),
    "metadata": (encode_metadata([b"one", b"two"]), decode_metadata),
    "data": (b"".join(DataObjectEncoder().encode([[b"one", b"two"], [b"three"]])), check_data_object),
}


@pytest.mark.parametrize("kind", OBJECTS)
def test_every_changed_or_missing_byte_is_noticed(kind):
    data, read = OBJECTS[kind]
    read(KEY, data)
    for position in range(len(data)):
        for damaged in (data[:position], data[:position] + bytes([data[position] ^ 1]) + data[position + 1 :]):
            with pytest.raises(BackupFormatError, match=KEY):
                read(KEY, damaged)


@pytest.mark.parametrize("kind", OBJECTS)
def test_a_later_format_version_is_named(kind):
    data, read = OBJECTS[kind]
    with pytest.raises(BackupFormatError, match="format version 2"):
        read(KEY, data[:7] + b"\2" + data[8:])


def test_fields_of_a_later_release_are_skipped():
    partition = PartitionBackup(topic_id=bytes(16), partition=0, ranges=(Range(0, 1, 0, "data", 8, 70, 1),))
    point = Point(header=HEADER, partitions=(partition,))
    fields = msgspec.msgpack.decode(msgspec.msgpack.encode(point))
    fields["new"] = fields["header"]["new"] = fields["partitions"][0]["new"] = 1
    fields["partitions"][0]["ranges"][0].append("new")
    covered = encoding.encode_header(b"P") + zlib.compress(msgspec.msgpack.encode(fields))
    assert decode_point(KEY, covered + encoding.CHECKSUM.pack(crc32c(covered))) == point


def test_a_point_under_another_number_is_refused():
    with pytest.raises(BackupFormatError, match="contains point 1"):
        decode_point(point_key(2), OBJECTS["point"][0])


def random_state(rng, number):
    partitions = {}
    for index in rng.sample(range(4), rng.randint(0, 4)):
        starts = sorted(rng.sample(range(5), rng.randint(0, 5)))
        ranges = tuple(Range(start, start + 1, 0, rng.choice("ab"), 8, 70, 1) for start in starts)
        partitions[bytes(16), index] = PartitionBackup(topic_id=bytes(16), partition=index, ranges=ranges)
    return BackupState(replace(HEADER, number=number), partitions, {"a": 100, "b": 200})


def test_replay_gives_every_state_back_and_refuses_a_gap():
    rng = random.Random(0)
    state = random_state(rng, 1)
    points = [full_point(state)]
    for number in range(2, 60):
        before, state = state, random_state(rng, number)
        points.append(decode_point(point_key(number), encode_point(incremental_point(before, state))))
        assert replay(points).partitions == state.partitions
    for broken in (points[1:], points[:5] + points[6:]):
        with pytest.raises(BackupFormatError, match="inconsistent with the preceding points"):
            replay(broken)
