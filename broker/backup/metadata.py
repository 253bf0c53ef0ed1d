"""Encodes a metadata image for the backup, and tells whether two images differ in anything that a restore uses."""

from __future__ import annotations

import hashlib

from msgspec.structs import replace

from broker.environment.environment import Executor
from broker.metadata.image import ClusterImage, MetadataImage, ProducerIdsImage, TopicsImage
from broker.metadata.image_records import image_records
from protocol.metadata.serde import encode_record
from storage.backup.encoding import encode_metadata


def encode_image(image: MetadataImage) -> bytes:
    return encode_metadata(encode_record(record, version) for record, version in image_records(image))


class MetadataDigest:
    """Computes and caches a hash of the metadata that a restore uses. The hash ignores leaders, in-sync replicas,
    broker epochs and producer ids, because these change even in an idle cluster.
    """

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._image: MetadataImage | None = None
        self._digest = b""

    async def of(self, image: MetadataImage) -> bytes:
        known = self._image
        if known is None or any(old is not new for old, new in zip(_parts(known), _parts(image), strict=True)):
            self._digest, self._image = await self._executor.run(_digest, image), image
        return self._digest


def _parts(image: MetadataImage) -> list[object]:
    return [getattr(image, name) for name in image.__struct_fields__ if name not in ("provenance", "producer_ids")]


def _digest(image: MetadataImage) -> bytes:
    rest = replace(image, cluster=ClusterImage(), topics=TopicsImage(), producer_ids=ProducerIdsImage())
    items = [encode_record(record, version) for record, version in image_records(rest)]
    items += [repr((broker.id, broker.rack)).encode() for broker in image.cluster.brokers.values()]
    items += [
        repr((topic.id, topic.name, index, partition.replicas)).encode()
        for topic, index, partition in image.topics.partitions()
    ]
    return hashlib.blake2b(b"".join(sorted(items)), digest_size=16).digest()
