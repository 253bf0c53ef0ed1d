"""Reads the state of leaders and coordinators for the test API.

The state is read from the node's memory rather than with Kafka requests. Kafka's responses do not include all of that
state, and they silently omit the groups, offsets and transactions that ACLs hide.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final

from barnabas.test_node.requests import CLIENT_ID, is_elsewhere
from barnabas.testing.messages import Committed, Committing, LeaderRequest, LogEnd, LogEnds, Share, Shares
from broker.coordinator.groups.group import ClientInfo
from broker.coordinator.runtime.coordinator import Coordinator
from broker.coordinator.runtime.results import ResultOrFuture
from broker.coordinator.transactions.listing import ListFilter
from broker.coordinator.transactions.transaction import TransactionState
from broker.node.node import Node
from broker.web.metrics.share_samples import stored_states
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.messages.list_groups import ListGroupsRequest
from protocol.messages.offset_fetch import OffsetFetchRequest

_OFFSET_READER: Final = ClientInfo(CLIENT_ID, "/127.0.0.1", api_version=7)
_DONE: Final = (2, 4)
"""The codes of the two final delivery states of a share group's records: acknowledged and archived."""


def is_ready(node: Node, request: LeaderRequest) -> bool:
    """Whether this node can give an up-to-date answer for all of the request's partitions.

    The node must lead the partitions, and their high watermarks must be up to date again after the leader election. For
    an internal topic, the coordinator must also have loaded the partitions.
    """
    broker = node.broker
    coordinators: dict[str, Coordinator[Any]] = {
        GROUP_METADATA_TOPIC: broker.groups,
        TRANSACTION_STATE_TOPIC: broker.transactions,
        SHARE_STATE_TOPIC: broker.share_coordinator,
    }
    coordinator = coordinators.get(request.topic)
    for partition in request.partitions:
        replica = broker.replicas.by_name.get((request.topic, partition))
        if replica is None or not replica.state.is_leader or replica.is_high_watermark_behind:
            return False
        if coordinator is not None and coordinator.runtime.active_shard(partition) is None:
            return False
    return True


def log_ends(node: Node, request: LogEnds) -> list[LogEnd]:
    logs = {partition: node.broker.replicas.replica(request.topic, partition).log for partition in request.partitions}
    return [
        LogEnd(
            partition,
            log.log_start_offset,
            log.high_watermark,
            log.log_end_offset,
            log.last_stable_offset < log.high_watermark,
            log.config.is_compacted or any(each.is_transactional for each in log.producer_state.producers.values()),
        )
        for partition, log in logs.items()
    ]


def shares(node: Node, request: Shares) -> list[Share]:
    """Returns a share group's progress in each partition: its start offset, and the acknowledged or archived offset
    ranges above the start offset.
    """
    found = []
    for group_id, topic, partition, state in stored_states(node):
        if group_id == request.group:
            share = Share(topic, partition, state.start_offset, [])
            for batch in (each for each in state.combined_batches() if each.delivery_state in _DONE):
                if batch.first_offset == share.start_offset:
                    share.start_offset = batch.last_offset + 1
                else:
                    share.done.append((batch.first_offset, batch.last_offset))
            found.append(share)
    return found


async def committed(node: Node, request: Committed) -> list[tuple[str, int, int]] | None:
    coordinator = node.broker.groups
    if coordinator.partition_for(request.group) not in request.partitions:
        return []
    group = OffsetFetchRequest.OffsetFetchRequestGroup(group_id=request.group, topics=None)
    response = await _result(coordinator.fetch_offsets(_OFFSET_READER, group, require_stable=False))
    if is_elsewhere(response.error_code):
        return None
    return [
        (topic.name, partition.partition_index, partition.committed_offset)
        for topic in response.topics
        for partition in topic.partitions
        if partition.committed_offset >= 0
    ]


async def groups(node: Node) -> list[str] | None:
    response = await _result(node.broker.groups.list_groups(ListGroupsRequest()))
    return None if is_elsewhere(response.error_code) else [group.group_id for group in response.groups]


async def committing(node: Node, request: Committing) -> list[str] | None:
    coordinator, state = node.broker.transactions, TransactionState.PREPARE_COMMIT
    listed = await _result(coordinator.list_transactions(ListFilter(states=frozenset({state}))))
    described = [await _result(coordinator.describe(each.transactional_id)) for each in listed.transaction_states]
    if is_elsewhere(listed.error_code) or any(each.error_code for each in described):
        return None
    return [
        each.transactional_id
        for each in described
        if each.transaction_state == state.title and any(one.topic == request.written_topic for one in each.topics)
    ]


async def _result[T](outcome: ResultOrFuture[T]) -> T:
    return await outcome if isinstance(outcome, asyncio.Future) else outcome
