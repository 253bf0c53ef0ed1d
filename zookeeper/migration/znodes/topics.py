"""Reads and writes the znodes of topics and their partitions.

    /brokers/topics/NAME                        {"version":3,"topic_id":"...","partitions":{"0":[1,2]},
                                                 "adding_replicas":{"0":[2]},"removing_replicas":{}}
    /brokers/topics/NAME/partitions/0/state     {"controller_epoch":5,"leader":1,"version":1,"leader_epoch":3,"isr":[1]}
    /admin/delete_topics/NAME                   the topic is being deleted
    /admin/reassign_partitions                  the target replicas of reassignments, before Kafka 2.4

Topics have ids since Kafka 2.8. Version 1 of a topic's znode lacks `adding_replicas` and `removing_replicas`. A
partition's epoch is the version of its state znode. Counterpart: TopicZNode, TopicPartitionStateZNode,
ReassignPartitionsZNode.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from broker.metadata.image import TopicImage
from broker.metadata.partitions import RECOVERED, RECOVERING, PartitionRegistration, without
from protocol.constants import NO_LEADER
from protocol.ids import TopicPartition, Uuid, derived_id, uuid_from_string, uuid_to_string
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.content import integer, integers, read_object, text, unreadable, write_object

TOPICS: Final = "/brokers/topics"
DELETED_TOPICS: Final = "/admin/delete_topics"
REASSIGNMENTS: Final = "/admin/reassign_partitions"
FIRST_VERSION_WITH_REASSIGNMENTS: Final = 2

Replicas = Mapping[int, tuple[int, ...]]
"""Lists of replica ids, by partition number."""


class Assignment(NamedTuple):
    topic_id: Uuid | None
    replicas: Replicas
    adding: Replicas
    removing: Replicas


class PartitionState(NamedTuple):
    leader: int
    isr: tuple[int, ...]
    leader_epoch: int
    partition_epoch: int
    recovery_state: int = RECOVERED


def topic_path(name: str) -> str:
    return f"{TOPICS}/{name}"


def state_path(name: str, partition: int) -> str:
    return f"{TOPICS}/{name}/partitions/{partition}/state"


def read_assignment(tree: Tree, name: str) -> Assignment:
    path = topic_path(name)
    content = read_object(tree, path)
    topic_id = None
    if content.get("topic_id") is not None:
        try:
            topic_id = uuid_from_string(text(path, content, "topic_id"))
        except ValueError as error:
            raise unreadable(path, str(error)) from None
    return Assignment(topic_id, *(_replicas(path, content, key) for key in _LISTS))


_LISTS: Final = ("partitions", "adding_replicas", "removing_replicas")


def _replicas(path: str, content: Mapping[str, Any], key: str) -> Replicas:
    lists = content.get(key) or {}
    if not isinstance(lists, dict) or not all(number.isdecimal() for number in lists):
        raise unreadable(path, f"its {key} are not lists by partition")
    return {int(number): integers(path, lists[number]) for number in sorted(lists, key=int)}


def read_state(tree: Tree, name: str, partition: int) -> PartitionState | None:
    """Returns the state of a partition; None if it never had a leader."""
    path = state_path(name, partition)
    node = tree.get(path)
    if node is None:
        return None
    content = read_object(tree, path)
    return PartitionState(
        leader=integer(path, content, "leader"),
        isr=integers(path, content.get("isr")),
        leader_epoch=integer(path, content, "leader_epoch"),
        partition_epoch=node.version,
        recovery_state=integer(path, content, "leader_recovery_state", RECOVERED),
    )


def read_reassignments(tree: Tree) -> dict[TopicPartition, tuple[int, ...]]:
    """Returns the target replicas of reassignments that were requested through ZooKeeper."""
    wanted = {}
    entries = read_object(tree, REASSIGNMENTS).get("partitions", [])
    if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
        raise unreadable(REASSIGNMENTS, "it has no list of partitions")
    for entry in entries:
        name = TopicPartition(text(REASSIGNMENTS, entry, "topic"), integer(REASSIGNMENTS, entry, "partition"))
        wanted[name] = integers(REASSIGNMENTS, entry.get("replicas"))
    return wanted


def read_topics(tree: Tree, cluster_id: str, directory_of: Callable[[int], Uuid]) -> Iterator[TopicImage]:
    """Converts the topic znodes of a stopped cluster to KRaft topic images. Topics that are being deleted are left out.

    In the result, no partition has a leader, so each partition's next leader gets a new epoch. A topic without an id
    gets a derived id, which is the same in every run of the migration. `directory_of` maps a broker id to the id of the
    log directory to which that broker's replicas are assigned.
    """
    deleted = set(tree.children(DELETED_TOPICS))
    reassignments = read_reassignments(tree)
    for name in tree.children(TOPICS):
        if name in deleted:
            continue
        assignment = read_assignment(tree, name)
        node = tree.nodes[topic_path(name)]
        topic_id = assignment.topic_id or derived_id("topic", cluster_id, name, node.created_zxid)
        partitions = {}
        for partition in assignment.replicas:
            wanted = reassignments.get(TopicPartition(name, partition))
            found = _registration(tree, name, partition, assignment, wanted)
            directories = tuple(map(directory_of, found.replicas))
            partitions[partition] = msgspec.structs.replace(found, directories=directories)
        yield TopicImage(name, topic_id, partitions)


def _registration(
    tree: Tree, name: str, partition: int, assignment: Assignment, wanted: tuple[int, ...] | None
) -> PartitionRegistration:
    replicas = assignment.replicas[partition]
    if not replicas:
        raise unreadable(topic_path(name), f"partition {partition} has no replicas")
    adding, removing = assignment.adding.get(partition, ()), assignment.removing.get(partition, ())
    state = read_state(tree, name, partition) or PartitionState(NO_LEADER, replicas, -1, 0)
    isr = tuple(broker for broker in state.isr if broker in replicas)
    if not isr:
        raise unreadable(state_path(name, partition), f"none of its replicas {list(replicas)} is in sync")
    if wanted and not (adding or removing) and wanted != replicas:
        replicas = (*wanted, *without(replicas, wanted))
        adding, removing = without(wanted, isr), without(replicas, wanted)
    return PartitionRegistration(
        replicas=replicas,
        directories=(),
        isr=isr,
        adding_replicas=adding,
        removing_replicas=removing,
        leader=NO_LEADER,
        leader_recovery_state=RECOVERING if state.recovery_state == RECOVERING else RECOVERED,
        leader_epoch=state.leader_epoch + 1,
        partition_epoch=state.partition_epoch + 1,
    )


# ---- writing


def topic_nodes(tree: Tree, topics: Sequence[TopicImage], controller_epoch: int) -> Iterator[tuple[str, bytes]]:
    """Yields (path, data) for all znodes of the topics.

    The data has the same format version as the existing topic znodes, so that the ZooKeeper-mode brokers can read it.
    """
    version = max((read_object(tree, topic_path(name)).get("version", 1) for name in tree.children(TOPICS)), default=3)
    knows_reassignments = version >= FIRST_VERSION_WITH_REASSIGNMENTS
    wanted = []
    for topic in topics:
        partitions = topic.partitions
        content: dict[str, Any] = {
            "version": version,
            "partitions": {str(number): list(each.replicas) for number, each in partitions.items()},
            "topic_id": uuid_to_string(topic.id),
        }
        if knows_reassignments:
            adding = {str(number): list(each.adding_replicas) for number, each in partitions.items()}
            removing = {str(number): list(each.removing_replicas) for number, each in partitions.items()}
            content["adding_replicas"] = {number: brokers for number, brokers in adding.items() if brokers}
            content["removing_replicas"] = {number: brokers for number, brokers in removing.items() if brokers}
        yield topic_path(topic.name), write_object(content)
        yield f"{topic_path(topic.name)}/partitions", b""
        for number, each in partitions.items():
            yield state_path(topic.name, number).removesuffix("/state"), b""
            yield state_path(topic.name, number), _state(each, controller_epoch)
            if each.is_reassigning and not knows_reassignments:
                target = list(without(each.replicas, each.removing_replicas))
                wanted.append({"topic": topic.name, "partition": number, "replicas": target})
    if wanted:
        yield REASSIGNMENTS, write_object({"version": 1, "partitions": wanted})


def _state(partition: PartitionRegistration, controller_epoch: int) -> bytes:
    """Returns the data to write to a partition's state znode when the migration is rolled back.

    The data names no leader. The ZooKeeper-mode controller therefore elects an in-sync replica when it starts, with a
    leader epoch that no log contains yet.
    """
    content = {
        "controller_epoch": controller_epoch,
        "leader": NO_LEADER,
        "version": 1,
        "leader_epoch": partition.leader_epoch + 1,
        "isr": list(partition.isr),
    }
    if partition.leader_recovery_state == RECOVERING:
        content["leader_recovery_state"] = RECOVERING
    return write_object(content)
