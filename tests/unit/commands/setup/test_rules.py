"""The decisions of `init`, `join`, `grow` and `replace-key`. A row ends with a part of the refusal, or with None."""

import re
from contextlib import nullcontext
from pathlib import Path

import pytest
from msgspec.structs import replace

from admin.balance.layout import Move
from admin.node_file import VoterKey
from admin.votes import VoterStatus
from client.addresses import Address
from client.availability.rules import Liveness
from client.errors import ClientError
from client.log_dirs import Directory
from client.topics import Partition, Topic
from commands.setup.cluster_key import ClusterKey
from commands.setup.installation import Installation
from commands.setup.members import Member, Membership
from commands.setup.node_settings import NodeSpec, Ports
from commands.setup.rules import adopting, growing, host, joining, keys
from commands.setup.rules.adopting import CopyTarget, SourceCluster
from commands.setup.rules.growing import Minimum
from commands.setup.rules.host import Host, HostState
from config.restore_keys import GENERATION
from protocol.ids import ZERO_UUID, TopicPartition
from storage.checkpoints import MetaProperties
from tests.support.controller import uuid

HERE = Installation("/node")
DATA = Path("/node/data")
KEY = ClusterKey(cluster_id="ours", ca_certificate=b"saved", ca_private_key=b"saved")
LOW_DEFAULTS = {"barnabas.cluster.id": "ours", "default.replication.factor": "1"}


def expect(refusal):
    return nullcontext() if refusal is None else pytest.raises(ClientError, match=re.escape(refusal))


def node(node_id, name=None):
    return NodeSpec(node_id, name or f"host{node_id}", "0.0.0.0", Ports(), DATA, 3)


def cluster(*members, voters=(1,), down=(), fenced=(), observers=None, settings=None, is_static=False):
    """Node N is on hostN. It votes with directory N, or observes with directory 10 + N. Node 4 is only a broker."""
    observers = set(members) - set(voters) if observers is None else observers
    running = frozenset({*members, *voters, *observers} - set(down))
    seats = frozenset(VoterKey(each, uuid(10 + each)) for each in observers)
    votes = VoterStatus(
        {each: VoterKey(each, ZERO_UUID if is_static else uuid(each)) for each in voters},
        seats,
        seats,
        Liveness(frozenset(voters), running & set(voters), frozenset(observers), running),
        {},
    )

    def describe(each):
        listeners = {"listeners": "NODES://:9094" if each == 4 else "C://:9093", "controller.listener.names": "C"}
        own = {} if each in (*down, *fenced) else listeners | (settings or {}).get(each, {})
        return Member(each, Address(f"host{each}", 9094), own)

    return Membership({each: describe(each) for each in members}, votes)


def grown(**changes):
    return cluster(1, 2, 3, voters=(1, 2, 3), **changes)


WHOLE = Host(has_key=True, node=node(1), has_data=True)


@pytest.mark.parametrize(
    ("facts", "state", "may_found"),
    [
        (Host(), HostState.EMPTY, True),
        (Host(has_founding_key=True), HostState.FOUNDING, True),
        (WHOLE._replace(has_key=False, has_founding_key=True), HostState.FOUNDING, True),
        (Host(has_key=True), HostState.INCOMPLETE, False),
        (Host(node=node(1)), HostState.INCOMPLETE, False),
        (WHOLE._replace(has_data=False, has_founding_key=True), HostState.WITHOUT_DATA, False),
        (WHOLE._replace(has_data=False, has_restore_marker=True), HostState.WITHOUT_DATA, False),
        (WHOLE._replace(has_restore_marker=True, has_next_key=True), HostState.RESTORING, False),
        (WHOLE._replace(has_next_key=True), HostState.REPLACING_KEY, False),
        (WHOLE, HostState.SET_UP, False),
    ],
)
def test_state_of_a_host(facts, state, may_found):
    assert (facts.state, facts.may_found_cluster) == (state, may_found)


@pytest.mark.parametrize(
    ("facts", "refusal"),
    [
        (WHOLE, None),
        (WHOLE._replace(has_key=False), "cluster.key is missing"),
        (Host(has_key=True), "server.properties is missing"),
        (WHOLE._replace(has_data=False), "its data in /node/data is missing"),
        (WHOLE._replace(has_data=False), "barnabas join 1 host1"),
    ],
)
def test_repeated_init_does_not_start_over(facts, refusal):
    with expect(refusal):
        assert host.require_node(HERE, facts, "host1") == node(1)


@pytest.mark.parametrize(
    ("state", "on_disk", "refusal"),
    [
        (HostState.EMPTY, None, None),
        (HostState.FOUNDING, "ours", None),
        (HostState.EMPTY, "ours", "has the data of cluster ours"),
        (HostState.FOUNDING, "other", "has the data of cluster other"),
    ],
)
def test_new_cluster_takes_no_foreign_data(state, on_disk, refusal):
    with expect(refusal):
        host.check_data_of_new_cluster(state, node(1), on_disk and MetaProperties(on_disk, 1, None), "ours")


@pytest.mark.parametrize("change", [{}, {"id": 2}, {"host": "other"}, {"data": Path("/other")}])
def test_options_do_not_abandon_a_node(change):
    with expect("already has node 1" if change else None):
        host.check_same_node(node(1), node(1)._replace(**change))


@pytest.mark.parametrize("state", HostState)
def test_restore_replaces_only_its_own_data(state):
    host.check_no_survivor(HERE, state, [])
    with expect(None if state is HostState.RESTORING else "may be newer than the backup"):
        host.check_no_survivor(HERE, state, [DATA])


def test_restore_needs_all_nodes_to_be_silent():
    host.check_cluster_is_lost([])
    with expect("still runs at host2:9093"):
        host.check_cluster_is_lost(["host2:9093"])


@pytest.mark.parametrize(
    ("node_id", "source", "refusal"),
    [
        (1, SourceCluster({1}, {1: 1}, 1), None),
        (1, SourceCluster({1, 2}, {1: 1}, 1), "is only a part of its cluster"),
        (1, SourceCluster({1}, {1: 1, 2: 1}, 1), "is only a part of its cluster"),
        (1, SourceCluster({1}, {1: 2}, 1), "is only a part of its cluster"),
        (1, SourceCluster(set(), {}, 1), "is only a part of its cluster"),
        (7, SourceCluster({7}, {7: 1}, 1), "only the ids 1, 2 and 3"),
        (1, SourceCluster({1}, {1: 1}, 0), "fixed list of voters"),
    ],
)
def test_only_a_whole_cluster_is_adopted(node_id, source, refusal):
    with expect(refusal):
        adopting.check_whole_cluster(Path("/old"), node_id, source)


@pytest.mark.parametrize(
    ("target", "refusal"),
    [
        (CopyTarget(DATA, 100), None),
        (CopyTarget(DATA, 99), "are free"),
        (CopyTarget(DATA, 100, is_inside_source=True), "is inside /old"),
        (CopyTarget(DATA, 100, is_occupied=True), "a folder of its own"),
    ],
)
def test_place_of_the_copy(target, refusal):
    with expect(refusal):
        adopting.check_copy(Path("/old"), 100, target)


@pytest.mark.parametrize(
    ("ids", "refusal"), [(("ours", 2), None), (("ours", 3), "has the data of node 3"), (("other", 2), "cluster other")]
)
def test_node_joins_only_with_its_own_data(ids, refusal):
    with expect(refusal):
        joining.check_own_data(node(2), MetaProperties(*ids, None), "ours")


@pytest.mark.parametrize(
    ("joiner", "members", "runs_here", "refusal"),
    [
        (node(2), cluster(1), False, None),
        (node(2, "new"), grown(down=[2]), False, None),
        (node(2), grown(), True, None),
        (node(1), cluster(1), True, None),
        (node(2), cluster(1, observers=[2]), True, None),
        (node(2, "new"), grown(fenced=[2]), True, None),
        (node(2), cluster(1, observers=[2]), False, "node 2 is running. To add a node, use the id 3"),
        (node(2), grown(), False, "node 2 is running on host2. To add a node, use the id 4"),
        (node(2, "new"), grown(), True, "node 2 is running on host2"),
        (node(4, "host2"), grown(down=[2]), False, "is the address of node 2"),
        (node(1), cluster(1, 2, down=[1]), False, "is the only voter"),
    ],
)
def test_id_of_a_joining_node(joiner, members, runs_here, refusal):
    with expect(refusal):
        joining.check_id(joiner, members, is_running=runs_here, has_data=runs_here)


@pytest.mark.parametrize(
    ("own", "of_cluster", "is_refused"),
    [("", "", False), ("a", "a", False), (None, "a", False), ("a", "", False), ("", "a", True), ("a", "b", True)],
)
def test_node_from_before_a_restore(own, of_cluster, is_refused):
    with expect("before the cluster was restored" if is_refused else None):
        joining.check_same_history(HERE, [DATA], cluster(1, settings={1: {GENERATION: of_cluster}}), own)


def test_only_a_known_node_keeps_partitions_without_its_metadata():
    joining.check_remaining_disks(HERE, 2, [DATA], cluster(1, 2))
    joining.check_remaining_disks(HERE, 2, [], cluster(1))
    with expect("from before its restore"):
        joining.check_remaining_disks(HERE, 2, [DATA], cluster(1))


def test_node_needs_settings_from_the_cluster_or_its_file():
    joining.check_settings_known(cluster(1), has_file=False)
    joining.check_settings_known(cluster(1, fenced=[1]), has_file=True)
    with expect("settings are unknown"):
        joining.check_settings_known(cluster(1, fenced=[1]), has_file=False)


def test_loopback_does_not_join_other_machines():
    joining.check_same_network(node(2), cluster(1))
    with expect("cannot be in one cluster"):
        joining.check_same_network(node(2, "localhost"), cluster(1))


@pytest.mark.parametrize(
    ("node_id", "voters", "is_controller", "votes", "votes_on_request"),
    [
        (2, [1], True, False, False),
        (4, [1], False, False, False),
        (3, [1, 2], True, True, True),
        (2, [1, 2, 3], True, True, True),
        (4, [1, 2, 3], False, False, True),
        (4, [3, 4, 5], True, True, True),
        (1, [3, 4, 5], False, False, True),
    ],
)
def test_vote_of_a_joining_node(node_id, voters, is_controller, votes, votes_on_request):
    members = cluster(*voters, voters=voters)
    assert joining.needs_controller(node_id, members) == is_controller
    assert joining.needs_vote(node(node_id), members, is_requested=False) == votes
    assert joining.needs_vote(node(node_id), members, is_requested=True) == votes_on_request
    assert not joining.needs_vote(node(node_id)._replace(is_controller=False), members, is_requested=False)


def test_votes_go_to_different_machines():
    members = cluster(1, 2, 3, 5)
    members.members[2] = members.members[2]._replace(address=Address("host1", 9194))
    assert [each.id for each in growing.choose_voters(members)] == [3, 5]
    assert joining.find_voters_on_same_machine(node(4, "host1"), grown()) == [1]
    assert joining.find_voters_on_same_machine(node(1), grown()) == []


@pytest.mark.parametrize(
    ("members", "node_id", "refusal"),
    [
        (cluster(1, 2), 2, None),
        (cluster(1, 2, 3, voters=(1, 2), down=[2]), 3, None),
        (grown(down=[3], observers=[3]), 3, None),
        (cluster(1, 2, observers=[]), 2, "has not caught up"),
        (grown(down=[2, 3], observers=[3]), 3, "start controller 2 first"),
        (cluster(1, observers=[1]), 1, "the only voter"),
    ],
)
def test_vote_keeps_the_majority(members, node_id, refusal):
    with expect(refusal):
        members.votes.check_can_add(VoterKey(node_id, uuid(10 + node_id)))


def test_voter_with_an_expired_certificate_is_no_part_of_the_majority():
    votes = grown().votes
    with expect("repair controller 2 first"):
        votes._replace(liveness=votes.liveness._replace(certificate_expired=frozenset([2]))).check_majority(without=3)


def test_only_copies():
    partitions = {"safe": Partition(0, 1, [1, 2], [1, 2]), "last": Partition(0, None, [1, 2], [], elr=[2])}
    topics = [Topic(name, ZERO_UUID, False, [each]) for name, each in partitions.items()]
    assert joining.find_only_copies(2, topics) == ["last"]


@pytest.mark.parametrize(
    ("members", "refusal"),
    [
        (cluster(1, 2, 3, settings={1: LOW_DEFAULTS, 2: {"barnabas.cluster.id": "ours"}}), None),
        (cluster(1, 2, 3, settings={2: {"default.replication.factor": "1"}}), None),
        (cluster(1, 2, 3, settings={2: LOW_DEFAULTS}), "the file of node 2 has to change"),
        (cluster(1, 2, 3, voters=()), "no KRaft quorum"),
        (cluster(1, 2, 3, down=[3]), "node 3 is down"),
        (cluster(1, 2), "needs three"),
    ],
)
def test_nodes_for_growing(members, refusal):
    with expect(refusal):
        growing.check_nodes(members, local_id=1)


@pytest.mark.parametrize(
    ("members", "chosen", "refusal"),
    [
        (cluster(1, 2, 3, 4, 5), [2, 3], None),
        (cluster(1, 2, 3, voters=(1, 2), observers=[2, 3]), [3], None),
        (Membership(grown().members, grown(down=[3], observers=[3]).votes), [3], None),
        (grown(is_static=True), [], None),
        (cluster(1, 2, 3, is_static=True), [], "fixed list of voters"),
        (cluster(1, 2, 4, observers=[2, 4, 9]), [], "only 2 nodes can vote"),
    ],
)
def test_choice_of_voters(members, chosen, refusal):
    with expect(refusal):
        assert [each.id for each in growing.choose_voters(members)] == chosen


@pytest.mark.parametrize(("own", "refusal"), [(node(1), None), (node(1, "old"), "no longer"), (node(4), "no longer")])
def test_replaced_machine_does_not_grow_the_cluster(own, refusal):
    with expect(refusal):
        assert growing.find_own_member(own, grown()).id == 1


@pytest.mark.parametrize(
    ("first", "refusal"),
    [
        ({"log.retention.ms": "604800000", "log.flush.interval.messages": "1"}, None),
        ({"log.retention.hours": "-1"}, "log.retention.ms is -1 on node 1, 604800000 on node 2"),
        ({"log.cleanup.policy": "compact"}, "log.cleanup.policy is compact on node 1"),
    ],
)
def test_records_are_not_copied_to_nodes_that_would_delete_them(first, refusal):
    with expect(refusal):
        growing.check_same_retention(cluster(1, 2, 3, settings={1: first}))


@pytest.mark.parametrize(("minimum", "factor", "refusal"), [(2, 1, None), (3, 4, None), (3, 1, "need all replicas")])
def test_minimum_must_let_a_node_stop(minimum, factor, refusal):
    with expect(refusal):
        growing.check_minimums({"orders": Minimum(minimum, True)}, {"orders": factor})


@pytest.mark.parametrize(
    ("free", "refusal"), [([200], None), ([100, 100], None), ([None], None), ([199], "node 2 has")]
)
def test_space_for_the_copies(free, refusal):
    moves = {TopicPartition("orders", each): Move([1], [1, 2, 3], 100) for each in range(2)}
    directories = [Directory(1, "", 0, None, 0, {}), *(Directory(2, "", 0, None, each, {}) for each in free)]
    with expect(refusal):
        growing.check_space(moves, directories)


def test_minimum_is_lowered_only_where_writes_would_stop():
    moves = {TopicPartition(name, 0): Move([1], [1, 2, 3], 0) for name in ("strict", "lax", "new")}
    assert growing.find_held_up(moves, {"strict": Minimum(2, True), "lax": Minimum(1, False)}) == {"strict": 1}


@pytest.mark.parametrize(("own_id", "refusal"), [(None, None), ("ours", None), ("other", "belongs to cluster other")])
def test_key_of_another_cluster(own_id, refusal):
    with expect(refusal):
        keys.check_same_cluster(HERE, KEY, own_id)


@pytest.mark.parametrize(("own", "refusal"), [(None, None), (KEY, None), (replace(KEY, serial=2), "has been replaced")])
def test_outdated_key(own, refusal):
    with expect(refusal):
        keys.check_not_outdated(HERE, Path("saved"), KEY, own)


@pytest.mark.parametrize(
    ("serial", "revision", "other_revision", "other_ca", "is_replaced"),
    [
        (1, 5, 6, b"other", True),
        (2, 5, 6, b"other", True),
        (1, 6, 5, b"other", False),
        (1, 5, 5, b"other", False),
        (1, 5, 0, b"other", True),
        (3, 0, 5, b"other", False),
        (2, 5, 6, b"saved", False),
    ],
)
def test_a_restored_key_is_newer_whatever_its_serial(serial, revision, other_revision, other_ca, is_replaced):
    other = replace(KEY, serial=2, ca_certificate=other_ca, revisions={"ca": other_revision})
    assert keys.is_replaced_by(replace(KEY, serial=serial, revisions={"ca": revision}), other) == is_replaced


@pytest.mark.parametrize(("serial", "refusal"), [(2, None), (1, "not a new")])
def test_replacing_key_must_be_new(serial, refusal):
    with expect(refusal):
        keys.check_is_new(Path("saved"), replace(KEY, serial=serial))


@pytest.mark.parametrize("state", HostState)
def test_only_a_whole_node_creates_a_key(state):
    with expect(None if state is HostState.SET_UP else "run this on another node"):
        keys.check_can_create_key(state)


@pytest.mark.parametrize(
    ("own_serial", "backup_serial", "expected"),
    [(1, 1, (1, b"saved")), (2, 1, (2, b"own")), (2, 2, (2, b"own")), (1, 2, (2, b"unused")), (2, 3, (3, b"unused"))],
)
def test_restore_brings_no_replaced_key_back(own_serial, backup_serial, expected):
    own = replace(KEY, serial=own_serial, ca_private_key=b"own")
    key = keys.choose_restored_key(KEY, own, backup_serial, replace(KEY, ca_private_key=b"unused"))
    assert (key.serial, key.ca_private_key) == expected
