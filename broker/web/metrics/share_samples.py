"""Metrics of share groups: in-flight records and lag.

A broker reports in-flight records for the partitions that it leads. It reports lag for the share partitions that it
coordinates.

The coordinator has to report the lag, because a partition leader forgets a group once the group's last member has left.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Final

from broker.coordinator.share_state.values import complete_count_from
from broker.web.metrics.end_offsets import Ends, OffsetCache, end_of
from broker.web.metrics.page import Samples, Slices

if TYPE_CHECKING:
    from broker.coordinator.share_state.stored_state import StoredState
    from broker.node.node import Node

_ACKNOWLEDGEMENTS: Final[Mapping[int, str]] = {1: "Accept", 2: "Release", 3: "Reject", 4: "Renew"}


def stored_states(node: Node) -> Iterator[tuple[str, str, int, StoredState]]:
    """Yields (group, topic, partition, state) for each share partition that this node coordinates.

    A share partition is skipped if it has no start offset yet.
    """
    for shard in node.broker.share_coordinator.active_shards():
        for key, state in list(shard.states.items()):
            topic = node.quorum.cache.image.topics.by_id.get(key.topic_id)
            if topic is not None and state.start_offset >= 0:
                yield key.group_id, topic.name, key.partition, state


async def share_samples(node: Node, samples: Samples, slices: Slices, ends: Ends, start_offsets: OffsetCache) -> None:
    sharing = node.broker.sharing
    counters = sharing.counters
    for number, name in _ACKNOWLEDGEMENTS.items():
        samples.add("kafka_server_sharegroupmetrics_recordacknowledgements_total", counters.acknowledged[number], name)
    samples.add("kafka_server_sharesessioncache_sharesessionscount", sharing.sessions_count)
    samples.add("kafka_server_sharesessioncache_sharesessionevictions_total", counters.session_evictions)
    samples.add("barnabas_share_deliveries_total", counters.acquired)
    samples.add("barnabas_share_lock_timeouts_total", counters.lock_timeouts)
    samples.add("barnabas_share_over_delivery_limit_total", counters.over_delivery_limit)
    samples.add("barnabas_share_dead_letters_total", counters.dead_letters)
    samples.add("barnabas_share_dead_letters_without_value_total", counters.dead_letters_without_value)
    samples.add("barnabas_share_dead_letters_failed_total", counters.dead_letters_failed)
    for view in sharing.views():
        labels = view.group_id, view.topic, str(view.partition)
        count = view.end_offset - view.start_offset
        samples.add("kafka_server_sharepartitionmetrics_inflightmessagecount", count, *labels)
        await slices.pause()
    await _lag_samples(node, samples, slices, ends, start_offsets)


async def _lag_samples(node: Node, samples: Samples, slices: Slices, ends: Ends, start_offsets: OffsetCache) -> None:
    """Adds the lag of each share partition that this node coordinates. Records that retention or DeleteRecords has
    removed do not count.
    """
    replicas = node.broker.replicas
    remote: defaultdict[str, set[int]] = defaultdict(set)
    for _, topic, partition, _ in stored_states(node):
        if partition in ends.get(topic, ()):
            remote[topic].add(partition)
        await slices.pause()
    starts = await start_offsets.of(remote, node.quorum.cache.image, slices)
    for group_id, topic, partition, state in stored_states(node):
        end, replica = end_of(replicas, topic, partition, ends.get(topic, {})), replicas.find(topic, partition)
        if end is not None:
            start = starts.get(topic, {}).get(partition, 0 if replica is None else replica.log.log_start_offset)
            done = state.start_offset + max(0, state.delivery_complete_count)
            if start > state.start_offset:
                done = start + complete_count_from(state.combined_batches(), start)
            samples.add("barnabas_share_group_lag", max(0, end - done), group_id, topic, str(partition))
        await slices.pause()
