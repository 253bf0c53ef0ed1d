"""Which throttles are removed when a reassignment ends."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from broker.controller.reassignment import ended_throttles
from broker.metadata.image import ConfigResourceType, MetadataImage
from broker.metadata.image_records import VersionedRecord
from protocol.metadata.configs import ConfigRecord
from protocol.metadata.topics import PartitionChangeRecord, RemoveTopicRecord
from protocol.throttled_replicas import FOLLOWER_REPLICAS, KEEPS_RATES, LEADER_REPLICAS, MARK, RATES
from tests.support.controller import cluster, image_of, partition_record, replayed, topic_records, uuid


def setting(kind: int, name: str, key: str, value: str) -> VersionedRecord:
    return ConfigRecord(resource_type=kind, resource_name=name, name=key, value=value), 0


def throttled(topic: str, leaders: str, followers: str) -> list[VersionedRecord]:
    return [
        setting(ConfigResourceType.TOPIC, topic, LEADER_REPLICAS, leaders),
        setting(ConfigResourceType.TOPIC, topic, FOLLOWER_REPLICAS, followers),
    ]


def moving(*lists: VersionedRecord) -> MetadataImage:
    """Both partitions of `a` move from broker 1 to 3, and that of `b` from 2 to 3. All brokers have rates."""
    return image_of(
        *cluster(1, 2, 3, 4),
        *topic_records("a", 1, [partition_record([3, 1], isr=[1], adding=[3], removing=[1]) for _ in range(2)]),
        *topic_records("b", 2, [partition_record([3, 2], isr=[2], adding=[3], removing=[2])]),
        *(setting(ConfigResourceType.BROKER, str(broker), key, "1000") for broker in (1, 2, 3, 4) for key in RATES),
        *lists,
    )


def ended(*partitions: int, topic: int = 1) -> list[VersionedRecord]:
    change = {"replicas": [3], "isr": [3], "leader": 3, "adding_replicas": [], "removing_replicas": []}
    return [
        (PartitionChangeRecord(topic_id=uuid(topic), partition_id=each, directories=[uuid(103)], **change), 2)  # type: ignore[arg-type]
        for each in partitions
    ]


def gone(image: MetadataImage, records: Sequence[VersionedRecord]) -> set[str]:
    """Returns the topics and brokers that lose settings as a consequence of these records."""
    after = replayed(image, records)
    following = ended_throttles(image, after, records)
    replayed(after, following)
    assert all(isinstance(record, ConfigRecord) and record.value is None for record, _ in following)
    return {record.resource_name for record, _ in following if isinstance(record, ConfigRecord)}


OF_A = throttled("a", f"0:1,1:1,{MARK}", "0:3,1:3")
OF_B = throttled("b", f"0:2,{MARK}", "0:3")


def test_the_throttle_is_removed_with_the_last_moving_partition() -> None:
    image = moving(*OF_A)
    assert gone(image, ended(0)) == set()
    assert gone(image, ended(0, 1)) == {"a", "1", "3"}
    assert gone(replayed(image, ended(0)), ended(1)) == {"a", "1", "3"}


def test_brokers_keep_the_throttles_that_another_move_needs() -> None:
    assert gone(moving(*OF_A, *OF_B), ended(0, 1)) == {"a", "1"}


def test_the_throttle_of_a_topic_that_is_deleted_leaves_the_brokers() -> None:
    assert gone(moving(*OF_B), [(RemoveTopicRecord(topic_id=uuid(2)), 0)]) == {"2", "3"}


@pytest.mark.parametrize("leaders", ["0:1,1:1", "*", ""])
def test_throttles_set_by_a_user_stay(leaders: str) -> None:
    assert gone(moving(*throttled("a", leaders, "0:3,1:3")), ended(0, 1)) == set()


def test_a_broker_keeps_the_rates_that_a_user_has_set() -> None:
    assert gone(moving(*throttled("a", f"0:1,1:1,{KEEPS_RATES}1", "0:3,1:3")), ended(0, 1)) == {"a", "3"}
    both = f"0:1,1:1,{KEEPS_RATES}1,{KEEPS_RATES}3"
    assert gone(moving(*throttled("a", both, "0:3,1:3")), ended(0, 1)) == {"a"}
