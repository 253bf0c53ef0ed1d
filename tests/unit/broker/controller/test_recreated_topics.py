"""The leader epochs of a topic continue above those of a deleted topic of the same name."""

import pytest

from broker.controller.topics import create_partitions
from broker.environment.time_slicing import run_to_completion
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE
from broker.metadata.image_records import image_records
from broker.metadata.topics_delta import DELETED_TOPICS_MAX
from protocol.messages.create_partitions import CreatePartitionsRequest
from protocol.metadata.topics import PartitionChangeRecord, PartitionRecord, RemoveTopicRecord
from tests.support.controller import SeededRandom, cluster, partition_record, replayed, topic_records, uuid, view_of
from tests.unit.broker.controller.test_topics import create, manual


def deleted_topic(name, number, *epochs):
    partitions = [partition_record([1], leader_epoch=each) for each in epochs]
    return [*topic_records(name, number, partitions), (RemoveTopicRecord(topic_id=uuid(number)), 0)]


def first_epochs(view, *names):
    records, _ = create(view, *(manual(name, [1]) for name in names))
    return [each.leader_epoch for each in records if isinstance(each, PartitionRecord)]


@pytest.mark.parametrize("split", range(5))
def test_only_that_name_starts_higher_however_the_records_are_batched(split):
    records = deleted_topic("t", 1, 2, 7)
    records.insert(-1, (PartitionChangeRecord(topic_id=uuid(1), partition_id=1, leader=-1), 0))
    view = view_of(*cluster(1), *records[:split]).after(records[split:])
    assert first_epochs(view, "t", "u") == [9, 0]


def test_a_partition_that_is_added_later_starts_higher_too():
    view = view_of(*cluster(1), *deleted_topic("t", 1, 2, 7))
    view = view.after([(each, 0) for each in create(view, manual("t", [1]))[0]])
    topic = CreatePartitionsRequest.CreatePartitionsTopic(name="t", count=2, assignments=None)
    outcome = run_to_completion(create_partitions(view, CreatePartitionsRequest(topics=[topic]), SeededRandom()))
    assert [record.leader_epoch for record, _ in outcome.records] == [8]


def test_the_latest_deletions_survive_a_snapshot():
    records = [each for number in range(DELETED_TOPICS_MAX) for each in deleted_topic(f"t{number}", number + 1, 4)]
    view = view_of(*cluster(1), *records, *deleted_topic("t0", 1, 0))
    view = view._replace(image=replayed(EMPTY_IMAGE, list(image_records(view.image))))
    assert first_epochs(view.after(deleted_topic("last", 1, 0)), "t0", "t1", "t2", "last") == [5, 0, 5, 1]


def test_a_snapshot_replaces_the_epochs():
    image = view_of(*deleted_topic("t", 1, 2)).image
    delta = MetadataDelta(image)
    delta.finish_snapshot()
    assert delta.apply(image.provenance).topics == EMPTY_IMAGE.topics
