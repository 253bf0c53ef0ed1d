"""Synchronizes the znodes of topics and their partitions, in the form that Kafka 2.8 and 3.x wrote.

    /brokers/topics/NAME                       {"partitions":{"0":[1,2]},"topic_id":"...","adding_replicas":{},
                                                "removing_replicas":{},"version":3}
    /brokers/topics/NAME/partitions/0/state    {"controller_epoch":5,"leader":1,"version":1,"leader_epoch":3,"isr":[1]}
    /admin/delete_topics/NAME                  the topic is to be deleted

If a znode differs from the cluster, the znode is normally overwritten. But these differences are requests from a tool:

- A znode without a topic id or partition states, for a topic that the cluster lacks: create the topic.
- A znode that lists more partitions than the topic has in the cluster: add the partitions.
- A znode for the topic under /admin/delete_topics: delete the topic.

Topics are compared by id, so a request for one topic is never applied to a later topic with the same name.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, TypeGuard

from client.reassignments import Reassignment
from client.topics import Partition, Topic
from protocol.constants import NO_LEADER
from protocol.ids import TopicPartition, uuid_to_string
from zookeeper.bridge.configs import read_config, seen_path
from zookeeper.bridge.plan import AddPartitions, AdminRequest, CreateTopic, DeleteTopic, Plan, Snapshot
from zookeeper.bridge.tree import Node, Tree, content, create_if_missing, remove_recursively, write_if_changed
from zookeeper.migration.kazoo_client import Change
from zookeeper.migration.znodes.configs import TOPIC_CONFIGS
from zookeeper.migration.znodes.content import write_object
from zookeeper.migration.znodes.topics import DELETED_TOPICS, state_path, topic_path

VERSION: Final = 3
STATE_VERSION: Final = 1


def plan_topics(names: Iterable[str], cluster: Snapshot, tree: Tree, epoch: int) -> Plan:
    """Plans how to synchronize topics between the cluster and ZooKeeper.

    `names` are the topics that may have changed on either side. `epoch` is the bridge's controller epoch.
    """
    plan = Plan()
    for name in names:
        topic, node = cluster.topics.get(name), tree.get(topic_path(name))
        mark = [*remove_recursively(tree, f"{DELETED_TOPICS}/{name}")]
        if mark:
            if topic is not None and node is not None and _is_of(topic, node):
                # Ensures that the znode has the topic's id before the topic is deleted.
                plan.changes += _mirror_topic(topic, cluster, tree, epoch)
                plan.requests.append(AdminRequest(DeleteTopic(name, topic.id), if_refused=mark))
                continue
            # It is deleted, or never existed. The marker is removed last, because tools take that as completion.
            plan.changes += _remove_topic(tree, name) if topic is None else _mirror_topic(topic, cluster, tree, epoch)
            plan.changes += mark
        elif topic is not None:
            admin_request = None if node is None else _more_partitions(topic, node, tree, cluster)
            if admin_request is None:
                plan.changes += _mirror_topic(topic, cluster, tree, epoch)
            else:
                plan.requests.append(admin_request)
        elif node is not None and _is_new(name, node, tree):
            config = read_config(tree, f"{TOPIC_CONFIGS}/{name}")
            refused = [*_remove_topic(tree, name)]
            plan.requests.append(AdminRequest(CreateTopic(name, replicas_in(node), config), if_refused=refused))
        else:
            plan.changes += _remove_topic(tree, name)
    return plan


def replicas_in(node: Node) -> list[list[int]]:
    """Returns the replicas of each partition in a topic's znode, in partition order.

    The result is empty if the znode is invalid.
    """
    partitions = content(node.data).get("partitions")
    if not isinstance(partitions, dict):
        return []
    found = [partitions.get(str(number)) for number in range(len(partitions))]
    return [replicas for replicas in found if is_replicas(replicas)] if all(map(is_replicas, found)) else []


def is_replicas(value: object) -> TypeGuard[list[int]]:
    return isinstance(value, list) and bool(value) and all(type(each) is int for each in value)


def _id_in(node: Node) -> object:
    return content(node.data).get("topic_id")


def _is_of(topic: Topic, node: Node) -> bool:
    """Whether a topic znode belongs to this topic, by topic id.

    Tools of Kafka 2.7 and older write no id, so a znode without an id matches any topic of its name.
    """
    return _id_in(node) in (None, uuid_to_string(topic.id))


def _is_new(name: str, node: Node, tree: Tree) -> bool:
    return _id_in(node) is None and f"{topic_path(name)}/partitions" not in tree


def _more_partitions(topic: Topic, node: Node, tree: Tree, cluster: Snapshot) -> AdminRequest | None:
    if _is_new(topic.name, node, tree) or not _is_of(topic, node):
        return None
    wanted, there = replicas_in(node), len(topic.partitions)
    if len(wanted) <= there:
        return None
    refused = write_if_changed(tree, topic_path(topic.name), _assignment(topic, cluster.reassignments))
    return AdminRequest(AddPartitions(topic.name, len(wanted), wanted[there:]), if_refused=[*refused])


def _mirror_topic(topic: Topic, cluster: Snapshot, tree: Tree, epoch: int) -> Iterator[Change]:
    path = topic_path(topic.name)
    yield from write_if_changed(tree, path, _assignment(topic, cluster.reassignments))
    yield from create_if_missing(tree, f"{path}/partitions")
    for partition in topic.partitions:
        state_node = state_path(topic.name, partition.number)
        yield from create_if_missing(tree, state_node.removesuffix("/state"))
        node = tree.get(state_node)
        state = _state(partition)
        if node is None or not state.items() <= content(node.data).items():
            yield from write_if_changed(tree, state_node, write_object({"controller_epoch": epoch, **state}))
    numbers = {str(partition.number) for partition in topic.partitions}
    for name in tree.children(f"{path}/partitions"):
        if name not in numbers:  # There was another topic of this name.
            yield from remove_recursively(tree, f"{path}/partitions/{name}")


def _assignment(topic: Topic, reassignments: Mapping[TopicPartition, Reassignment]) -> bytes:
    under_way = {
        each.number: reassignments[TopicPartition(topic.name, each.number)]
        for each in topic.partitions
        if TopicPartition(topic.name, each.number) in reassignments
    }
    return write_object(
        {
            "partitions": {str(each.number): each.replicas for each in topic.partitions},
            "topic_id": uuid_to_string(topic.id),
            "adding_replicas": {str(number): each.adding for number, each in under_way.items() if each.adding},
            "removing_replicas": {str(number): each.removing for number, each in under_way.items() if each.removing},
            "version": VERSION,
        }
    )


def _state(partition: Partition) -> dict[str, Any]:
    return {
        "leader": NO_LEADER if partition.leader is None else partition.leader,
        "version": STATE_VERSION,
        "leader_epoch": partition.leader_epoch,
        "isr": partition.isr,
    }


def _remove_topic(tree: Tree, name: str) -> Iterator[Change]:
    """Yields the deletions of a topic's znodes.

    The znode under /brokers/topics is deleted after the config znodes. If the bridge stops midway, the bridge that
    takes over finds that znode and finishes the cleanup.
    """
    config = f"{TOPIC_CONFIGS}/{name}"
    for path in (config, seen_path(config), topic_path(name)):
        yield from remove_recursively(tree, path)
