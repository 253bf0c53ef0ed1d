"""The hash of a group's topics, which lets two coordinators detect changes to them."""

from __future__ import annotations

from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.metadata.image import ClusterImage, MetadataImage, TopicImage, TopicsImage
from broker.metadata.partitions import PartitionRegistration
from broker.metadata.registrations import BrokerRegistration
from protocol.ids import ZERO_UUID, Uuid

TOPIC_HASH, GROUP_HASH = -6163507944839266261, -4649819324691222107
"""The expected values are those of Apache Kafka 4.4.0 for the same topic."""


def broker(broker_id: int, rack: str | None) -> BrokerRegistration:
    return BrokerRegistration(
        id=broker_id,
        epoch=0,
        incarnation_id=ZERO_UUID,
        listeners={},
        supported_features={},
        rack=rack,
        fenced=False,
        in_controlled_shutdown=False,
        is_migrating_zk_broker=False,
        directories=(),
        cordoned_directories=None,
    )


def partition(*replicas: int) -> PartitionRegistration:
    directories = (ZERO_UUID,) * len(replicas)
    return PartitionRegistration(replicas=replicas, directories=directories, isr=replicas, leader=replicas[0])


def image_of(*partitions: PartitionRegistration) -> MetadataImage:
    topic_id = Uuid(bytes.fromhex("01020304050607081112131415161718"))
    topic = TopicImage("topic-é", topic_id, dict(enumerate(partitions)))
    brokers = {number: broker(number, rack) for number, rack in enumerate(("r1", "r2", None))}
    return MetadataImage(cluster=ClusterImage(brokers), topics=TopicsImage({topic.name: topic}, {topic_id: topic}))


def test_the_hash_is_that_of_apache_kafka() -> None:
    image = image_of(partition(0, 2), partition(1))
    topics = TopicMetadataCache(lambda: image)
    (topic,) = image.topics.by_name.values()
    assert topics.metadata(topic).hash == TOPIC_HASH
    assert topics.hash_of(["no.such.topic", topic.name]) == GROUP_HASH
    assert topics.metadata(topic).racks == (frozenset({"r1"}), frozenset({"r2"}))
    assert topics.hash_of(["no.such.topic"]) == 0


def test_the_hash_follows_the_topic() -> None:
    images = [
        image_of(partition(0)),
        image_of(partition(1)),
        image_of(partition(0), partition(0)),
        image_of(partition(0)),
    ]
    topics = TopicMetadataCache(lambda: images[0])
    hashes = []
    while images:
        hashes.append(topics.hash_of(["topic-é"]))
        images.pop(0)
    assert hashes[0] == hashes[3]
    assert len({*hashes}) == 3
