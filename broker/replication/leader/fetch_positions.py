"""The first step in handling any incremental fetch, whether or not the fetch takes the fast path.

This step records the fetch offsets of an in-sync follower. If a partition has nothing to read, the step marks it as
idle, so that fetches skip it (`session_state.py`). If a partition has an error or unread records, it is left to the
next step, `fetch_reader.py`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from broker.replication.leader.fetch_reader import FetchHost, FetchParams, may_diverge
from broker.replication.leader.session_state import FetchPartition, FetchSession
from broker.replication.partition import DISK_FULL_MAX_BYTES, UNKNOWN_OFFSET
from broker.replication.replica import Replica
from protocol.constants import NO_EPOCH

TAKEN_AT_ONCE: Final = 1000
"""The maximum number of partitions that `take_positions` handles per fetch request, so that no request blocks the event
loop. If a new fetch session has more partitions, the following requests handle the rest.
"""


def take_positions(
    host: FetchHost, session: FetchSession, params: FetchParams, partitions: list[FetchPartition]
) -> bool:
    """Records a follower's fetch offsets. For followers and consumers alike, it also marks a partition as idle if there
    is nothing to read. Later fetches skip idle partitions.

    `partitions` are the session's partitions that are not idle yet and that the client is authorized to read. Returns
    False if the fetch cannot stay on the fast path, for example because a partition has an error.
    """
    follower_id, is_committed = params.replica_id, params.is_read_committed
    if follower_id >= 0 and host.is_stale(params):
        session.wake_all()  # Each of them has to refuse it.
        return False
    hosted: Mapping[Any, Replica] = host.by_id if session.uses_topic_ids else host.by_name
    is_ordinary = len(partitions) <= TAKEN_AT_ONCE
    for partition in partitions[:TAKEN_AT_ONCE]:
        replica = hosted.get(partition.key)
        if replica is None or partition.topic is None:
            is_ordinary = False
            continue
        state, log, offset = replica.state, replica.log, partition.fetch_offset
        knows_start = partition.leader_log_start_offset == log.log_start_offset
        if (
            partition.current_leader_epoch not in (state.leader_epoch, NO_EPOCH)
            or not log.log_start_offset <= offset <= log.log_end_offset
            or (
                partition.last_fetched_epoch not in (log.leader_epochs.latest, NO_EPOCH)
                and may_diverge(replica, partition)
            )
        ):
            is_ordinary = False
        elif follower_id < 0:
            is_at_end = offset == (log.last_stable_offset if is_committed else log.high_watermark)
            if is_at_end and knows_start and _keeps_consumer(host, replica, params, offset):
                session.set_idle(partition, replica, None, is_committed)
        elif (
            (follower_id in state.isr or follower_id in state.maximal_isr)  # Only a leader has them.
            and (follower := state.followers.get(follower_id))
            and partition.max_bytes != DISK_FULL_MAX_BYTES
        ):
            # In this order, because a higher high watermark can make a coordinator append, which must wake it.
            if offset == log.log_end_offset and knows_start:
                session.set_idle(partition, replica, follower, False)
            host.follower_fetched(replica, follower, params, partition, log.log_end_offset)
        else:
            is_ordinary = False
    return is_ordinary


def _keeps_consumer(host: FetchHost, replica: Replica, params: FetchParams, offset: int) -> bool:
    """Whether the consumer can keep fetching this partition from this broker, without being redirected.

    The result is False if a redirect might become necessary, for example to a follower in the consumer's rack. The
    partition must then not be marked as idle, because fetches skip idle partitions and would miss the redirect.

    This function need not foresee changes of the replica's state. Such a change makes an idle partition active again
    (`session_state.py`), and the check is then repeated.
    """
    state = replica.state
    if not state.is_leader:
        return state.is_follower_in_isr and not params.leader_only
    if not (params.rack and host.selects_by_rack):
        return True
    # A follower can become the preferred replica by its first fetch, which wakes nothing.
    return host.preferred_read_replica(replica, params, offset) is None and not any(
        each.log_end_offset == UNKNOWN_OFFSET and each.broker_id in state.isr for each in state.followers.values()
    )
