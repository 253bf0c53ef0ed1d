"""Metrics of the groups and transactions that this broker coordinates.

The collection pauses regularly to let the event loop run. It iterates over copied lists, because the coordinators'
state may change during a pause.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, Final

from broker.coordinator.groups.classic.classic_group import GroupState
from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.group import GroupType
from broker.coordinator.groups.group_shard import GroupShard
from broker.coordinator.runtime.shard_context import ShardState
from broker.coordinator.transactions.transaction import TransactionState
from broker.web.metrics.end_offsets import Ends, OffsetCache, end_of
from broker.web.metrics.page import Columns, Samples, Slices, partition_labels
from broker.web.metrics.recent import ScrapeHistory
from broker.web.metrics.share_samples import share_samples, stored_states
from protocol.extensions.group_backlog import BacklogKind

if TYPE_CHECKING:
    from broker.coordinator.runtime.coordinator import Coordinator
    from broker.coordinator.share_state.share_coordinator import ShareCoordinator
    from broker.node.node import Node

_STATES: Final = {
    GroupType.CONSUMER: ("Empty", "Assigning", "Reconciling", "Stable", "Dead"),
    GroupType.SHARE: ("Empty", "Stable", "Dead"),
    GroupType.STREAMS: ("Empty", "Assigning", "Reconciling", "Stable", "Dead", "NotReady"),
}
_COORDINATOR: Final = "kafka_server_group_coordinator_metrics_"
_SHARE_COORDINATOR: Final = "kafka_server_share_coordinator_metrics_"
_GROUP_SUMS: Final = ("kafka_consumergroup_current_offset_sum", "kafka_consumergroup_lag_sum")
_OFFSET_LABELS: Final = ("consumergroup", "topic")


async def group_samples(
    node: Node,
    samples: Samples,
    slices: Slices,
    earlier: ScrapeHistory,
    end_offsets: OffsetCache,
    start_offsets: OffsetCache,
) -> None:
    coordinator = node.broker.groups
    shards = coordinator.active_shards()
    states: defaultdict[GroupType, Counter[str]] = defaultdict(Counter)
    for shard in shards:
        for group in shard.with_members():
            states[group.kind][group.state_name] += 1
            samples.add("kafka_consumergroup_members", len(group.members), group.group_id)
            await slices.pause()
    classic = states[GroupType.CLASSIC]
    prefix = "kafka_coordinator_group_groupmetadatamanager_"
    samples.add(f"{prefix}numgroups", classic.total())
    for state in GroupState:
        samples.add(f"{prefix}numgroups{state.value.lower()}", classic[state.value])
    samples.add(f"{prefix}numoffsets", coordinator.offsets_count)
    samples.add(f"{_COORDINATOR}group_count", classic.total(), GroupType.CLASSIC.value)
    for kind, names in _STATES.items():
        samples.add(f"{_COORDINATOR}group_count", states[kind].total(), kind.value)
        for name in names:
            samples.add(f"{_COORDINATOR}{kind.value}_group_count", states[kind][name], name)
    _shard_samples(_COORDINATOR, coordinator, samples)
    _counter_samples(coordinator.counters, samples, earlier)
    _share_coordinator_samples(node.broker.share_coordinator, samples, earlier)
    await _time_lag_samples(node, samples, slices)
    ends = await _ends_elsewhere(node, slices, shards, end_offsets)
    await share_samples(node, samples, slices, ends, start_offsets)
    columns = samples.columns(["kafka_consumergroup_current_offset"]), samples.columns(["kafka_consumergroup_lag"])
    for shard in shards:
        for group_id, topics in list(shard.store.committed.by_group.items()):
            for topic, offsets in list(topics.items()):
                committed = [(partition, each.committed_offset) for partition, each in offsets.items()]
                sums = await _lag(node, columns, slices, (group_id, topic), committed, ends.get(topic, {}))
                for name, value in zip(_GROUP_SUMS, sums, strict=True):
                    if value is not None:
                        samples.add(name, value, group_id, topic)


async def _time_lag_samples(node: Node, samples: Samples, slices: Slices) -> None:
    backlogs = {
        each.group: each for each in node.broker.lag.report_backlogs() if each.kind is not BacklogKind.UNDECIDED
    }
    async for each in node.broker.lag.report(slices.pause):
        lag = each.total
        samples.add(
            "barnabas_group_lag_seconds", math.nan if lag.waited is None else int(lag.waited.seconds), each.group
        )
        samples.add("barnabas_group_offset_unmoved_seconds", int(lag.moved.seconds), each.group)
        samples.add("barnabas_group_progress", 1, each.group, lag.progress.value)
        samples.add("barnabas_group_retention_used_ratio", round(lag.retention_used, 3), each.group)
        if each.group not in backlogs:
            samples.add("barnabas_group_overdue_seconds", 0, each.group, "none")
    for backlog in backlogs.values():
        samples.add("barnabas_group_overdue_seconds", int(backlog.waited_s), backlog.group, backlog.kind.value)


def _shard_samples(prefix: str, coordinator: Coordinator[Any], samples: Samples) -> None:
    loaded = Counter(map(coordinator.runtime.state, coordinator.runtime.partitions()))
    for stage in (ShardState.LOADING, ShardState.ACTIVE, ShardState.FAILED):
        samples.add(f"{prefix}num_partitions", loaded[stage], stage.value)


def _share_coordinator_samples(coordinator: ShareCoordinator, samples: Samples, earlier: ScrapeHistory) -> None:
    _shard_samples(_SHARE_COORDINATOR, coordinator, samples)
    samples.add(f"{_SHARE_COORDINATOR}write_total", coordinator.writes_count)
    samples.add(f"{_SHARE_COORDINATOR}write_rate", earlier.rate("share_write", coordinator.writes_count))


def _counter_samples(counters: GroupCounters, samples: Samples, earlier: ScrapeHistory) -> None:
    for name, count in (
        ("offset_commit", counters.offset_commits),
        ("offset_expiration", counters.expired_offsets),
        ("offset_deletion", counters.offset_deletions),
        ("group_completed_rebalance", counters.completed_rebalances),
        ("consumer_group_rebalance", counters.consumer_rebalances),
        ("share_group_rebalance", counters.share_rebalances),
        ("streams_group_rebalance", counters.streams_rebalances),
    ):
        samples.add(f"{_COORDINATOR}{name}_count", count)
        samples.add(f"{_COORDINATOR}{name}_rate", earlier.rate(name, count))
    epochs = counters.consumer_rebalances + counters.share_rebalances + counters.streams_rebalances
    samples.add("barnabas_group_rebalances_total", counters.completed_rebalances + epochs)
    samples.add("barnabas_group_offset_commits_total", counters.offset_commits)


async def transaction_samples(node: Node, samples: Samples, slices: Slices) -> None:
    coordinator = node.broker.transactions
    states: Counter[TransactionState] = Counter()
    to_be_recorded = 0
    for shard in coordinator.active_shards():
        to_be_recorded += sum(not pending.remaining for pending in shard.completing.values())
        for transaction in list(shard.transactions.values()):
            states[transaction.state] += 1
            await slices.pause()
    prefix = "kafka_coordinator_transaction_transactionmarkerchannelmanager_"
    samples.add(f"{prefix}unknowndestinationqueuesize", node.broker.marker_sender.waiting_count)
    samples.add(f"{prefix}logappendretryqueuesize", to_be_recorded)
    for state in TransactionState:
        samples.add("barnabas_transactions", states[state], state.title)
    counters = coordinator.counters
    samples.add("barnabas_transactions_completed_total", counters.committed, "commit")
    samples.add("barnabas_transactions_completed_total", counters.aborted, "abort")
    samples.add("barnabas_transactions_timed_out_total", counters.timed_out)


async def _ends_elsewhere(node: Node, slices: Slices, shards: Iterable[GroupShard], end_offsets: OffsetCache) -> Ends:
    """Returns the high watermarks of the partitions that this broker's groups consume and that other brokers lead."""
    image = node.quorum.cache.image
    if len(image.cluster.brokers) == 1:
        return {}
    read: defaultdict[str, set[int]] = defaultdict(set)
    for shard in shards:
        for topics in list(shard.store.committed.by_group.values()):
            for topic, offsets in list(topics.items()):
                read[topic].update(offsets)
                await slices.pause()
    for _, topic, partition, _ in stored_states(node):
        read[topic].add(partition)
        await slices.pause()
    return await end_offsets.of(read, image, slices)


async def _lag(
    node: Node,
    columns: tuple[Columns, Columns],
    slices: Slices,
    group_and_topic: tuple[str, str],
    committed: Iterable[tuple[int, int]],
    ends: Mapping[int, int],
) -> tuple[int, int | None]:
    """Adds the committed offset and the lag of each partition to `columns`, for one group and one topic.

    `ends` has the known high watermarks of partitions that other brokers lead.

    Returns (sum of the committed offsets, sum of the lags). The sum of the lags is None if any partition's high
    watermark is unknown.
    """
    replicas = node.broker.replicas
    offset_column, lag_column = columns
    _, topic = group_and_topic
    offset_sum, lag_sum, knows_all = 0, 0, True
    labels_of = partition_labels(_OFFSET_LABELS, group_and_topic)
    for partition, offset in committed:
        labels = labels_of(partition)
        offset_column.add(labels, (offset,))
        offset_sum += offset
        end = end_of(replicas, topic, partition, ends)
        if end is None:
            knows_all = False
        else:
            # An offset beyond the end belongs to a deleted topic, or is newer than the known end; it has no lag.
            lag = max(0, end - offset)
            lag_column.add(labels, (lag,))
            lag_sum += lag
        await slices.pause()
    # A partial sum would look as if the group were catching up.
    return offset_sum, lag_sum if knows_all else None
