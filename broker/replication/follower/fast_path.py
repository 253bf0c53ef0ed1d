"""The follower's fast path: the socket's callback itself appends the fetched records and sends the next fetch.

The fast path runs while all partitions are in sync, and handles no errors. At the first unusual response, it hands
control back to the fetcher's task, which processes the partitions that were not yet appended. A fetch acknowledges all
records before its offset. So with flush.messages=1, the next fetch is sent only when those records have been synced.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final

from broker.environment.environment import Clock
from broker.environment.timeouts import Deadlines, Timeouts
from broker.replication.directories.slow_directories import SlowDirectories
from broker.replication.follower.leader_connection import LeaderConnection
from broker.replication.follower.state_machine import FetcherStateMachine, FetchState
from broker.replication.replica import Replica
from broker.replication.throttles import ReplicationQuota
from protocol.messages.fetch import FetchRequest, FetchResponse

RUN_S: Final = 0.5
"""The time limit for one run of the fast path.

After this time, the fast path stops at the next response, and passes that response to the replica fetcher's asyncio
task. The task can then refresh the leader's address, the broker epoch and the fetch's maximum wait.
"""
CALLBACK_S: Final = 0.005
"""The time limit for appending the records of a Fetch response in the socket's callback. The fetcher's task appends the
remaining partitions, pausing regularly so that other tasks can run.
"""
SYNC_WAIT_MS: Final = 100
"""How long the fast path waits for the follower's appends to be synced. After that, the fast path ends, and the replica
fetcher's task continues the wait.
"""


class FastFetchLoop:
    def __init__(
        self,
        machine: FetcherStateMachine,
        clock: Clock,
        timeouts: Timeouts,
        slow: SlowDirectories,
        quota: ReplicationQuota,
    ) -> None:
        self._machine = machine
        self._monotonic = clock.monotonic
        self._timeouts = timeouts
        self._slow = slow
        self._quota = quota
        self._sync_deadlines: Deadlines = {}
        """The dictionary from `Timeouts.add` that limits how long the fast path waits for a sync.

        While the fast path is waiting, the dictionary has `self` as a key. Removing that key cancels the timeout.
        """
        self._advanced: list[FetchState] = []
        self.fetches = 0
        """The number of fetches that the fast path has built and sent, not counting the request that is passed to
        `start`.
        """

    def start(self, connection: LeaderConnection, request: FetchRequest) -> asyncio.Future[FetchResponse | None] | None:
        """Starts the fast path by sending an incremental fetch. Returns None if the connection is not open.

        The returned future completes when the fast path ends. Its value is a response that the caller must handle, or
        None if the caller only has to send the next request.
        """
        if not connection.send_now(request, self._on_response):
            return None
        self._connection, self._request = connection, request
        self._end_s = self._monotonic() + min(RUN_S, request.max_wait_ms / 1000)
        self._ended: asyncio.Future[FetchResponse | None] = asyncio.get_running_loop().create_future()
        return self._ended

    def _on_response(self, response: Any) -> None:
        if self._ended.done():
            return  # The fetcher is closing.
        try:
            if isinstance(response, OSError):
                self._ended.set_exception(response)
                return
            is_appended = self._append_all(response)
            if self._ended.done():
                return  # A failed write has taken the last partition offline, which closes the fetcher.
            if is_appended:
                self._machine.session.accept()
                self._fetch_next()
            else:
                self._ended.set_result(response)
        except Exception as error:
            self._ended.set_exception(error)

    def _append_all(self, response: FetchResponse) -> bool:
        machine, now_s = self._machine, self._monotonic()
        if (
            now_s >= self._end_s
            or response.error_code
            or response.session_id != self._request.session_id
            or not machine.is_steady
        ):
            return False
        advanced = self._advanced = []
        for topic in response.responses:
            for data in topic.partitions:
                state = machine.in_sync((topic.topic_id, data.partition_index), data)
                if state is None or (advanced and self._monotonic() > now_s + CALLBACK_S):
                    return False
                replica: Replica = state.replica  # type: ignore[assignment]
                records: Any = data.records
                if self._slow.slow and self._slow.is_slow(replica.log.log_dir):
                    return False
                is_taken = replica.follow(records, state.leader_epoch, data.high_watermark, data.log_start_offset)
                if not is_taken:
                    if replica.log.log_end_offset != state.offset and not (
                        replica.is_writing or replica.state.is_leader
                    ):
                        machine.appended(state, data.high_watermark, now_s)  # The batches before a failed write.
                    return False
                if records:
                    machine.advance(state, replica.log.log_end_offset)
                    advanced.append(state)
                    self._quota.record_of(replica.topic_partition, len(records))
        return True

    def _fetch_next(self) -> None:
        if self._machine.continue_with(self._request, self._advanced):
            self.fetches += 1
            if not self._connection.send_now(self._request, self._on_response):
                self._machine.take_back(self._advanced)
                self._ended.set_result(None)
        elif self._machine.is_syncing:
            self._sync_deadlines = self._timeouts.add(self, SYNC_WAIT_MS)
        else:
            self._ended.set_result(None)

    def on_synced(self) -> bool:
        """Sends the next fetch if all pending syncs have finished. Returns whether the fast path was waiting for a
        sync.
        """
        if self not in self._sync_deadlines:
            return False
        if not (self._machine.is_syncing or self._ended.done()):
            del self._sync_deadlines[self]
            self._fetch_next()
        return True

    def on_changed(self) -> None:
        """Call this when anything about a followed partition has changed, except for its fetch offset.

        The fast path can update only offsets in its next request. So if it is waiting for a sync before sending that
        request, it stops and hands control back to the fetcher's task.
        """
        if self._sync_deadlines.pop(self, None) is not None:
            self.expire()

    def expire(self) -> None:
        if not self._ended.done():
            self._ended.set_result(None)
