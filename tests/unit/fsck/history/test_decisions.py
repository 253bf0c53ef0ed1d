"""The pure decisions of `keep-history`, and of the start that follows it."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from broker.environment.errors import StartupError
from broker.metadata.history_choice import EPOCH_GAP, HistoryChoice
from broker.metadata.image import MetadataImage, MetadataProvenance, TopicImage, TopicsImage
from broker.metadata.partitions import PartitionRegistration
from broker.node.discarded_logs import LogFolder, describe_missing_space, select_discarded
from fsck.checks.epochs import LEAP_MAX
from fsck.history.export import HistoryExport, encode_export, read_export
from fsck.history.kept_image import choose_source
from fsck.history.planning import HistoryError, NodeFacts, is_complete, plan_choice
from protocol.errors import DecodeError
from protocol.extensions.histories import compute_next_start
from protocol.extensions.log_recovery import Candidate, PendingElection
from protocol.ids import OffsetAndEpoch, TopicPartition
from raft.snapshots import MembershipAt
from tests.support.controller import broker_record, image_of
from tests.support.memory_files import MemoryFiles

NAME = TopicPartition("orders", 0)
LOG = LogFolder("/data", "orders-0", NAME, 100, 7)
CHOICE = HistoryChoice(1, 0)
DIRECTORY = b"d" * 16


def partition(**changes):
    return PartitionRegistration(**{"replicas": (1, 2, 3), "directories": (), "isr": (), "leader": -1} | changes)


def image(brokers=(), **changes):
    topic = TopicImage("orders", b"t" * 16, {0: partition(**changes)})
    return MetadataImage(
        provenance=MetadataProvenance(compute_next_start(0, 0)),
        cluster=image_of(*(broker_record(each, directories=[DIRECTORY]) for each in brokers)).cluster,
        topics=TopicsImage({topic.name: topic}, {topic.id: topic}),
    )


FACTS = NodeFacts(
    node_id=1,
    cluster_id="cluster",
    metadata_dir="/data",
    metadata_folder="__cluster_metadata-0",
    earlier_choice=None,
    image=image(brokers=[1], isr=(2,), leader_epoch=7),
    end=OffsetAndEpoch(50, 3),
    election_epoch=4,
    membership=MembershipAt(0, None),
    voter_ids=frozenset({1, 2, 3}),
    is_metadata_complete=True,
    directory_ids=frozenset({DIRECTORY}),
    folders=frozenset({NAME}),
    logs=[LOG],
    free_bytes={"/data": 100},
)


@pytest.mark.parametrize(
    ("changes", "side", "absent", "source"),
    [
        ({"leader": 1, "isr": (1, 2, 3)}, [3], [], 3),
        ({"leader": 2, "isr": (1, 2)}, [1, 2], [], 2),
        ({"elr": (2,)}, [1, 2], [], 2),
        ({"isr": (2,)}, [3], [], 3),
        ({"isr": (2,), "adding_replicas": (3,)}, [3], [], 2),
        ({"isr": (3, 2)}, [3], [3], 2),
        ({"replicas": (1, 2), "isr": (2,)}, [3], [], 2),
        ({"replicas": (3,)}, [3], [3], 3),
    ],
)
def test_the_source_of_a_partition(changes, side, absent, source):
    assert choose_source(partition(**changes), side, absent) == source


@pytest.mark.parametrize(
    ("changes", "side", "words"),
    [
        ({"is_metadata_complete": False}, [1], "damaged or incomplete"),
        ({"image": MetadataImage()}, [1], "damaged or incomplete"),
        ({}, [1, 4], "has no node 4"),
        ({"directory_ids": frozenset()}, [1], "further log directories"),
        ({"election_epoch": 2**31 - EPOCH_GAP}, [1], "used up"),
        ({"free_bytes": {"/data": 99}}, [2], "Enlarge the disk"),
    ],
)
def test_refusals(changes, side, words):
    with pytest.raises(HistoryError, match=words):
        plan_choice(FACTS._replace(**changes), side)


EXPORT = HistoryExport("cluster", (4,), {1: DIRECTORY}, compute_next_start(50, 3), EPOCH_GAP, b"snapshot", b"log")


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"cluster_id": "other"}, "from the cluster other"),
        ({"side": (4, 5)}, "keep-history 4,5"),
        ({"voters": {2: DIRECTORY}}, "no voter"),
        ({"voters": {1: b"x" * 16}}, "no voter"),
        ({"offset": 50}, "earlier choice"),
        ({"epoch": 4}, "earlier choice"),
    ],
)
def test_a_voter_refuses_a_file_that_is_not_meant_for_it(changes, words):
    with pytest.raises(HistoryError, match=words):
        plan_choice(FACTS, [4], replace(EXPORT, **changes))


@pytest.mark.parametrize("directory_id", [DIRECTORY, None])
def test_a_voter_continues_the_metadata_of_a_node_without_a_vote(directory_id):
    export = replace(EXPORT, voters={1: directory_id})
    plan = plan_choice(FACTS, [4], export)
    assert (plan.imported, plan.choice.awaited_id) == (export, None)
    own = plan_choice(FACTS._replace(voter_ids={2, 3}), [1])
    assert own.needs_voter and own.snapshot_id.offset == compute_next_start(50, 2)


def test_a_changed_or_foreign_file_is_refused():
    disk, content = MemoryFiles(), encode_export(EXPORT)
    disk.make_dirs("/tmp")
    disk.write_bytes("/tmp/file", content)
    assert read_export(disk, "/tmp/file") == EXPORT
    for other in (b"", content[:-1], content.replace(b"snapshot", b"snapshop"), b"node.id=1\n"):
        disk.write_bytes("/tmp/file", other)
        with pytest.raises(DecodeError, match="copy it again"):
            read_export(disk, "/tmp/file")


def test_fsck_accepts_the_epochs_of_several_choices_in_a_row():
    assert 5 * EPOCH_GAP < LEAP_MAX


def test_plans():
    plan = plan_choice(FACTS, [1])
    assert (plan.lagging, plan.elsewhere, plan.snapshot_id.epoch) == ([NAME], [], 4 + EPOCH_GAP)
    assert plan.image.topics.by_name["orders"].partitions[0].leader_epoch == 7 + EPOCH_GAP
    assert plan_choice(FACTS, [1, 2]).lagging == []
    assert plan_choice(FACTS._replace(image=image(replicas=(2,))), [1]).elsewhere == [NAME]
    assert plan_choice(FACTS, [2]).logs == [LOG]
    assert plan_choice(FACTS._replace(image=image(replicas=(1,))), [2]).logs == []


@pytest.mark.parametrize(
    ("changes", "lost_end", "expected"),
    [
        ({}, None, True),
        ({"lost": [(49, 49)]}, OffsetAndEpoch(50, 3), True),
        ({"lost": [(48, 48)]}, None, False),
        ({}, OffsetAndEpoch(51, 3), False),
        ({"is_beginning_lost": True}, None, False),
        ({"left_out": 1}, None, False),
        ({"lacks_committed_end": True}, None, False),
    ],
)
def test_only_a_torn_end_may_be_missing_from_the_kept_metadata(changes, lost_end, expected):
    intact = {"is_beginning_lost": False, "left_out": 0, "lacks_committed_end": False, "lost": []}
    assert is_complete(SimpleNamespace(end_offset=50, epoch=3, **intact | changes), lost_end) == expected


@pytest.mark.parametrize(
    ("changes", "is_discarded"),
    [
        ({"isr": (1,)}, False),
        ({}, False),
        ({"replicas": (2,), "isr": (2,)}, False),
        ({"isr": (1, 2), "leader_epoch": EPOCH_GAP}, True),
        ({"elr": (2,)}, True),
        ({"pending_election": PendingElection((), (Candidate(2, -1),))}, True),
    ],
)
def test_a_log_is_set_aside_only_if_another_replica_is_its_source(changes, is_discarded):
    unknown = LOG._replace(topic_partition=TopicPartition("other", 0))
    assert select_discarded(CHOICE, image(**changes), 1, [LOG, unknown]) == [LOG] * is_discarded


def test_a_start_refuses_metadata_that_is_not_ahead_of_its_disk():
    with pytest.raises(StartupError, match="not on the chosen one"):
        select_discarded(HistoryChoice(2, 0), image(), 1, [])
    with pytest.raises(StartupError, match="has leader epoch"):
        select_discarded(CHOICE, image(leader_epoch=EPOCH_GAP), 1, [LOG._replace(latest_epoch=EPOCH_GAP)])


def test_each_directory_needs_room_for_its_own_logs():
    logs = [LOG, LOG, LOG._replace(log_dir="/other", name="large-0", size=500)]
    assert describe_missing_space(logs, {"/data": 200, "/other": 500}) is None
    assert describe_missing_space(logs, {"/data": 199, "/other": 900}).endswith("orders-0")
