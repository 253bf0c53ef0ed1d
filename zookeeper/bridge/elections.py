"""Plans the reassignments and preferred leader elections that tools request through znodes.

    /admin/reassign_partitions            {"version":1,"partitions":[{"topic":"a","partition":0,"replicas":[1,2]}]}
    /admin/preferred_replica_election     {"version":1,"partitions":[{"topic":"a","partition":0}]}

A partition stays in /admin/reassign_partitions until its reassignment is completed or cancelled. The znode is deleted
when no partition is left, which tells the tool that the work is done. The bridge remembers which reassignments it has
submitted to the cluster, so that it does not submit a cancelled one again.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from protocol.ids import TopicPartition
from zookeeper.bridge.configs import seen_path
from zookeeper.bridge.plan import AdminRequest, Elect, Plan, Reassign, Snapshot
from zookeeper.bridge.topics import is_replicas
from zookeeper.bridge.tree import Tree, content, remove_recursively, write_if_changed
from zookeeper.migration.znodes.content import write_object
from zookeeper.migration.znodes.topics import REASSIGNMENTS

ELECTIONS: Final = "/admin/preferred_replica_election"


def plan_elections(cluster: Snapshot, tree: Tree) -> Plan:
    plan = Plan()
    node = tree.get(ELECTIONS)
    if node is not None:
        over = [*remove_recursively(tree, ELECTIONS)]
        partitions = [each for each in _entries(node.data) if _is_there(each, cluster)]
        if partitions:
            plan.requests.append(AdminRequest(Elect(partitions), if_done=over, if_refused=over))
        else:
            plan.changes += over
    return plan


def plan_reassignments(cluster: Snapshot, tree: Tree) -> Plan:
    plan = Plan()
    copy, node = seen_path(REASSIGNMENTS), tree.get(REASSIGNMENTS)
    if node is None:
        plan.changes += remove_recursively(tree, copy)
        return plan
    noted = tree.get(copy)
    requested = {} if noted is None else _replicas(noted.data)
    left, new = {}, {}
    for partition, replicas in _replicas(node.data).items():
        if not _is_there(partition, cluster):
            continue
        if requested.get(partition) != replicas:
            new[partition] = left[partition] = replicas
        elif partition in cluster.reassignments:
            left[partition] = replicas
    if new:
        note = [*write_if_changed(tree, copy, _write_object(left))]
        # A rejected reassignment is not in progress at the next poll, and is removed then.
        plan.requests.append(AdminRequest(Reassign(new), if_done=note, if_refused=note))
    elif not left:
        plan.changes += (*remove_recursively(tree, REASSIGNMENTS), *remove_recursively(tree, copy))
    elif len(left) < len(_entries(node.data)):
        plan.changes += write_if_changed(tree, REASSIGNMENTS, _write_object(left))
    return plan


def _is_there(partition: TopicPartition, cluster: Snapshot) -> bool:
    topic = cluster.topics.get(partition.topic)
    return topic is not None and 0 <= partition.partition < len(topic.partitions)


def _entries(data: bytes) -> dict[TopicPartition, dict[str, Any]]:
    partitions = content(data).get("partitions")
    return {
        TopicPartition(each["topic"], each["partition"]): each
        for each in (partitions if isinstance(partitions, list) else ())
        if isinstance(each, dict) and isinstance(each.get("topic"), str) and type(each.get("partition")) is int
    }


def _replicas(data: bytes) -> dict[TopicPartition, list[int]]:
    found = {partition: entry.get("replicas") for partition, entry in _entries(data).items()}
    return {partition: replicas for partition, replicas in found.items() if is_replicas(replicas)}


def _write_object(replicas: Mapping[TopicPartition, list[int]]) -> bytes:
    partitions = [{"topic": topic, "partition": number, "replicas": each} for (topic, number), each in replicas.items()]
    return write_object({"version": 1, "partitions": partitions})
