"""Topic metadata for consumer, share and streams groups.

A group stores a hash of the topics that it uses: their ids, their partitions, and the racks of the replicas. If the
hash of the current metadata differs, the group needs a new assignment. The hash function is the same as Apache Kafka's.
So a group keeps its assignment when its coordinator moves between an Apache Kafka broker and this broker. Counterparts:
CoordinatorMetadataImage, Utils.computeGroupHash, Utils.computeTopicHash; KIP-1101.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

from broker.metadata.image import MetadataImage, TopicImage, TopicsImage
from protocol.ids import Uuid

HASH_VERSION: Final = b"\x00"

_INT32: Final = struct.Struct("<i")
_INT64: Final = struct.Struct("<q")


class TopicMetadata(NamedTuple):
    """The properties of a topic that an assignor may use."""

    topic: TopicImage
    racks: tuple[frozenset[str], ...]
    """The racks of the replicas, for each partition."""
    hash: int


class TopicMetadataCache:
    def __init__(self, image: Callable[[], MetadataImage]) -> None:
        self._image = image
        self._metadata: dict[str, TopicMetadata] = {}
        """Cached metadata by topic name. An entry is recomputed when its topic changes in the metadata image."""
        self.created_offset = -1
        """The offset in the metadata log of the most recent topic creation."""

    @property
    def image(self) -> TopicsImage:
        return self._image().topics

    @property
    def offset(self) -> int:
        """The metadata log offset of the current metadata image.

        When a subscription's regular expression is matched against the topics, this offset is stored with the result. A
        later comparison with `created_offset` shows whether a topic has been created since the match.
        """
        return self._image().offset

    def ids(self, names: Iterable[str]) -> frozenset[Uuid]:
        """Returns the ids of the named topics, skipping those that do not exist."""
        by_name = self.image.by_name
        return frozenset(by_name[name].id for name in names if name in by_name)

    def id_of(self, name: str) -> Uuid | None:
        topic = self._image().topics.by_name.get(name)
        return None if topic is None else topic.id

    def count_partitions(self, name: str) -> int:
        """Returns the number of partitions of a topic, or 0 if it does not exist."""
        topic = self.image.by_name.get(name)
        return 0 if topic is None else len(topic.partitions)

    def name_of(self, topic_id: Uuid) -> str | None:
        topic = self.image.by_id.get(topic_id)
        return None if topic is None else topic.name

    def metadata(self, topic: TopicImage) -> TopicMetadata:
        known = self._metadata.get(topic.name)
        if known is None or known.topic is not topic:
            if len(self._metadata) > 2 * len(self.image.by_name):
                self._metadata.clear()  # Most of these topics are deleted.
            known = self._metadata[topic.name] = self._compute_metadata(topic)
        return known

    def hash_of(self, names: Iterable[str]) -> int:
        """Returns the combined metadata hash of the named topics, skipping those that do not exist."""
        by_name = self.image.by_name
        hashes = [self.metadata(by_name[name]).hash for name in sorted(names) if name in by_name]
        return _xxh3(b"".join(map(_INT64.pack, hashes))) if hashes else 0

    def _compute_metadata(self, topic: TopicImage) -> TopicMetadata:
        brokers = self._image().cluster.brokers
        racks_of_brokers = {broker_id: broker.rack for broker_id, broker in brokers.items() if broker.rack is not None}
        racks = []
        for index in range(len(topic.partitions)):
            partition = topic.partitions.get(index)
            replicas = () if partition is None else partition.replicas
            racks.append(sorted(racks_of_brokers[each] for each in replicas if each in racks_of_brokers))
        topic_hash = _xxh3(b"".join(_hashed_parts(topic, racks)))
        return TopicMetadata(topic, tuple(map(frozenset, racks)), topic_hash)


def _hashed_parts(topic: TopicImage, racks: Iterable[list[str]]) -> Iterator[bytes]:
    yield HASH_VERSION
    yield topic.id[7::-1]
    yield topic.id[:7:-1]
    yield _text(topic.name)
    yield _INT32.pack(len(topic.partitions))
    for index, of_partition in enumerate(racks):
        yield _INT32.pack(index)
        for rack in of_partition:
            text = _text(rack)
            yield text[-_INT32.size :]
            yield text


def _text(text: str) -> bytes:
    """Encodes a string as Kafka's hash library, hash4j, does: the UTF-16 code units, followed by their count."""
    units = text.encode("utf-16-le", "surrogatepass")
    return units + _INT32.pack(len(units) // 2)


def _xxh3(data: bytes) -> int:
    import xxhash  # few clusters have such groups at first

    (signed,) = _INT64.unpack(xxhash.xxh3_64_intdigest(data).to_bytes(8, "little"))
    return int(signed)
