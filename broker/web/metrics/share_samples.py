"""The samples of share groups: the records in flight at this leader, and the lag at this share coordinator.

The lag comes from the coordinator, because a leader forgets a group once its last member has gone.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Final

from broker.web.metrics.end_offsets import Ends, end_of
from broker.web.metrics.page import Samples, Slices

if TYPE_CHECKING:
    from broker.coordinator.share_state.stored_state import StoredState
    from broker.node.node import Node

_ACKNOWLEDGEMENTS: Final[Mapping[int, str]] = {1: "Accept", 2: "Release", 3: "Reject", 4: "Renew"}


def stored_states(node: Node) -> Iterator[tuple[str, str, int, StoredState]]:
    """Yields group, topic, partition and state of the share partitions that this node coordinates, once they have a
    start offset."""
    for shard in node.broker.share_coordinator.active_shards():
        for key, state in list(shard.states.items()):
            topic = node.quorum.cache.image.topics.by_id.get(key.topic_id)
            if topic is not None and state.start_offset >= 0:
                yield key.group_id, topic.name, key.partition, state


async def share_samples(node: Node, samples: Samples, slices: Slices, ends: Ends) -> None:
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
    samples.add("barnabas_share_dead_letters_failed_total", counters.dead_letters_failed)
    for view in sharing.views():
        labels = view.group_id, view.topic, str(view.partition)
        count = view.end_offset - view.start_offset
        samples.add("kafka_server_sharepartitionmetrics_inflightmessagecount", count, *labels)
        await slices.pause()
    for group_id, topic, partition, state in stored_states(node):
        end = end_of(node.broker.replicas, topic, partition, ends.get(topic, {}))
        if end is not None:
            lag = max(0, end - state.start_offset - max(0, state.delivery_complete_count))
            samples.add("barnabas_share_group_lag", lag, group_id, topic, str(partition))
        await slices.pause()
