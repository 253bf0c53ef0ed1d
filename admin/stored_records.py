"""Finds out from a sample of a topic's records how its applications partition keys, and whether they use schemas.

Partitioners and compaction compare bytes. So a key in another partition, or in another form, counts as another key, and
its tombstone deletes nothing. `produce` and the console refuse a record only if a finding here is certain.
"""

from __future__ import annotations

import zlib
from contextlib import suppress
from typing import Final, NamedTuple

from client.client import Client
from client.errors import ClientError
from client.offsets import leaders, offsets_at
from client.permissions import has_topic_permission
from client.produce import partition_for_key
from client.range_reader import RangeReader
from client.reader import FetchConfig
from client.schemas.decoder import LenientDecoder
from client.schemas.errors import SerializationError
from client.schemas.wire import SchemaId, Source, names_schema
from protocol.acls import Operation
from protocol.constants import EARLIEST, LATEST
from protocol.records.record import Record

READ_TIMEOUT_S: Final = 3.0
BYTES_READ_MAX: Final = 8 << 20
CERTAIN_RECORDS: Final = 5
"""How many records must have a schema of another subject, without exception, to show that a topic's records need
one."""
CERTAIN_ODDS: Final = 1_000_000
"""The odds against keys being in librdkafka's partitions by chance, from which that partitioner counts as certain."""
LIKELY_ODDS: Final = 1000

type Sample = list[tuple[int, Record]]
"""Records, each with the number of its partition."""


class SampleSize(NamedTuple):
    partitions: int
    offsets: int
    """The number of offsets in each partition."""


SMALL: Final = SampleSize(3, 20)
LARGE: Final = SampleSize(30, 500)
"""The size for settling a suspicion that a small sample has raised."""


class OtherPartitioner(NamedTuple):
    """The finding that a topic's keys are partitioned by CRC32, librdkafka's default, and not by Java's murmur2."""

    partitions: int
    is_certain: bool
    is_likely: bool

    def partition_of(self, key: bytes) -> int:
        return zlib.crc32(key) % self.partitions

    def affects(self, key: bytes) -> bool:
        return bool(key) and self.partition_of(key) != partition_for_key(key, self.partitions)


def find_other_partitioner(sample: Sample, partitions: int) -> OtherPartitioner | None:
    found = OtherPartitioner(partitions, is_certain=False, is_likely=False)
    stored = {(number, each.key) for number, each in sample if each.key and each.value is not None}
    like_java = sum(partition_for_key(key, partitions) == number for number, key in stored)
    agreeing = sum(found.partition_of(key) == number for number, key in stored)
    if agreeing <= max(like_java, len(stored) * 3 // 4):
        return None
    odds = partitions**agreeing
    return found._replace(is_certain=agreeing == len(stored) and odds >= CERTAIN_ODDS, is_likely=odds >= LIKELY_ODDS)


def records_with(sample: Sample, part: str) -> list[Record]:
    """Returns the records whose `part`, which is "key" or "value", is not null."""
    return [each for _, each in sample if getattr(each, part) is not None]


def all_name_schemas(sample: Sample, part: str) -> bool:
    records = records_with(sample, part)
    return bool(records) and all(names_schema(getattr(each, part), each.headers, part) for each in records)


def needs_schema(sample: Sample, source: Source, decoder: LenientDecoder) -> bool:
    """Whether it is certain that a topic's keys or values need a schema.

    Numbers can look like data with a schema id, so the registry must know each id, and the data must match its schema.
    One such record is enough if its schema belongs to the topic's own subject. A mixed sample is never enough.
    """
    if not all_name_schemas(sample, source.part):
        return False
    records = records_with(sample, source.part)
    schema_ids = set()
    for each in records:
        decoded = decoder.decode(getattr(each, source.part), source, each.headers)
        if decoded is None or isinstance(decoded, SerializationError):
            return False
        schema_ids.add(decoded.schema_id)
    return len(records) >= CERTAIN_RECORDS or any(is_own_schema(decoder, each, source) for each in schema_ids)


def is_own_schema(decoder: LenientDecoder, schema_id: SchemaId, source: Source) -> bool:
    """Whether the registry confirms that a schema is a version of the topic's own subject."""
    from client.schemas.registry import context_prefix  # slow to import

    try:
        places = decoder.serde.registry.places(schema_id, source.subject)
    except ClientError:
        return False
    return any(subject.removeprefix(context_prefix(subject)) == source.subject for subject, _ in places)


def read_sample(client: Client, topic: str, place: int = LATEST, size: SampleSize = SMALL) -> Sample:
    """Reads a few records at the end of a topic's partitions, or at their start if `place` is EARLIEST.

    The sample is empty if the topic cannot be read. A user may be allowed to write, but not to read.
    """
    found: Sample = []
    with suppress(ClientError), client.timeout(READ_TIMEOUT_S):
        if has_topic_permission(client, topic, Operation.READ) is False:
            return []
        partitions = [each for each, leader in leaders(client, [topic]).items() if leader is not None]
        starts, ends = offsets_at(client, partitions, EARLIEST), offsets_at(client, partitions, LATEST)
        window = slice(size.offsets) if place == EARLIEST else slice(-size.offsets, None)
        filled = [each for each in partitions if starts[each] < ends[each]][: size.partitions]
        config = FetchConfig(max_wait_ms=20, partition_bytes=256 << 10, prefetches=False)
        with RangeReader(client, config, READ_TIMEOUT_S) as reader:
            read_bytes = 0
            for part in reader.read({each: range(starts[each], ends[each])[window] for each in filled}):
                found += ((part.partition.partition, each) for each in part.records())
                read_bytes += len(part.fetched.data)
                if read_bytes > BYTES_READ_MAX:
                    break
    return found
