"""Checks that a fetch skips a partition only while reading it would change nothing."""

from __future__ import annotations

from collections.abc import Iterator

from broker.replication.leader.idle_responses import IdleResponse
from broker.replication.leader.session_state import FetchPartition, IdlePartition
from broker.replication.replica import Replica
from protocol.constants import NO_EPOCH


def _check_response(idle: IdleResponse) -> Iterator[str]:
    replica, log = idle.replica, idle.replica.log
    _, leader_epoch, offset, *_ = idle.asked
    if offset != (log.last_stable_offset if idle.owner.is_committed else log.high_watermark):
        yield "it has records to read"
    if idle.owner.responses[idle.asked][2:5] != (log.high_watermark, log.last_stable_offset, log.log_start_offset):
        yield "the offsets in its response are outdated"
    if not replica.leads_in(replica.state.leader_epoch if leader_epoch == NO_EPOCH else leader_epoch):
        yield "its state has changed"


class IdlePartitions:
    def __init__(self) -> None:
        self._first_seen: dict[FetchPartition, tuple[IdlePartition, int]] = {}
        """The partition epoch in which each was first seen idle."""
        self._unsent_since: dict[FetchPartition, tuple[int, int]] = {}
        """The outdated high watermark that a follower has, and the session epoch in which that was first seen."""

    def problems(self, replica: Replica) -> Iterator[str]:
        log, state = replica.log, replica.state
        for idle in (*replica.idle_followers.values(), *replica.idle_consumers):
            if isinstance(idle, IdleResponse):
                yield from _check_response(idle)
                continue
            assert isinstance(idle, IdlePartition)
            partition, session, follower = idle.partition, idle.session, idle.follower
            if self._first_seen.get(partition, (None,))[0] is not idle:
                self._first_seen[partition] = idle, state.partition_epoch
                self._unsent_since.pop(partition, None)
            readable_end = log.last_stable_offset if idle.is_committed else log.high_watermark
            if partition.fetch_offset != (readable_end if follower is None else log.log_end_offset):
                yield "it has records to read"
            if partition.leader_log_start_offset != log.log_start_offset:
                yield "its log start offset has moved"
            if (
                replica.is_stopped
                or self._first_seen[partition][1] != state.partition_epoch
                or partition.current_leader_epoch not in (state.leader_epoch, NO_EPOCH)
            ):
                yield "its state has changed"
            if follower is not None and follower.broker_id not in state.maximal_isr:
                yield f"{follower.broker_id} is out of sync"
            if partition.high_watermark != log.high_watermark:
                if partition.key not in session.unsent:
                    yield "the next response will lack its high watermark"
                if self._unsent_since.get(partition, (None,))[0] != partition.high_watermark:
                    self._unsent_since[partition] = partition.high_watermark, session.epoch
                elif follower is not None and session.epoch > self._unsent_since[partition][1] + 1:
                    yield "a response has lacked its high watermark"
