"""The replica fetcher for one leader, with its own connection.

Each iteration truncates diverged logs, looks up offsets if needed, waits for required syncs, fetches and appends.
`state_machine.py` makes the decisions, and this module executes them. The leader's endpoint is looked up in the
metadata each time, so a leader that returns at another address is found.

A fetch may wait at the leader for half a second. If an election adds partitions to this fetcher meanwhile, they should
be fetched at once, because producers may be waiting for them. The fetcher has two ways to reduce the delay:

- It sends an empty fetch on the same connection as the waiting fetch. A Barnabas leader then answers both immediately.
  An Apache Kafka leader does not.
- It uses a short maximum wait right after partitions were added, because more tend to follow. The maximum wait grows
  again while no partitions are added.

While all partitions are in sync, `fast_path.py` runs the iterations in the socket's callback, instead of in the
fetcher's asyncio task.

Counterpart: ReplicaFetcherThread, RemoteLeaderEndPoint.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from typing import Any, Final

from broker.environment.time_slicing import TimeSlicer, group_by
from broker.metadata.registrations import Endpoint
from broker.replication.follower.copied_producers import CopiedProducers
from broker.replication.follower.fast_path import FastFetchLoop
from broker.replication.follower.host import FollowerHost
from broker.replication.follower.leader_connection import FetcherId, LeaderAccess, LeaderConnection
from broker.replication.follower.state_machine import (
    FetchAction,
    FetcherStateMachine,
    FetchState,
    Truncation,
    backoff_s,
)
from broker.replication.leader.fetch_sessions import INITIAL_EPOCH
from broker.replication.replica import Replica
from common.peer_errors import PeerErrorLog
from protocol.constants import EARLIEST, LATEST
from protocol.errors import ApiError, ErrorCode, StorageError, error_code
from protocol.extensions.tags import Tag, decode_tag
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.records.walk import NATIVE
from protocol.schema import UnsupportedVersionError
from storage.failures import DiskFullError, TransientStorageError
from storage.log import AppendInfo
from storage.validation import UnexpectedAppendOffsetError

logger = logging.getLogger(__name__)

GRACE_S: Final = 0.005
"""How long newly added partitions wait for the response to a running fetch, before the fetcher interrupts that
fetch.
"""
SHORTEST_WAIT_S: Final = 0.01
WAIT_GROWTH: Final = 0.1
"""How fast the `max_wait_ms` of fetches grows after partitions were added to the fetcher.

When partitions are added, more partitions often follow soon. A fetch that is waiting at the leader would delay them. So
`max_wait_ms` starts small: it is limited to this fraction of the time since partitions were last added. For example, it
is at most 200 ms if the last addition was two seconds ago.
"""
REMOTE_LOOKUPS_MAX: Final = 8
SYNC_WAIT_S: Final = 1.0
"""The longest time that a follower delays its next fetch to wait for the sync of appended records."""


class ReplicaFetcher:
    def __init__(self, manager: FollowerHost, fetchers: LeaderAccess, fetcher_id: FetcherId) -> None:
        self._fetchers = fetchers
        self._manager = manager
        self._clock = manager.clock
        self._settings = fetchers.settings
        self.leader_id = fetcher_id.leader_id
        self.id = fetcher_id
        self._quota = manager.quotas.follower
        self.machine = FetcherStateMachine(
            fetchers.sizes, self._settings.backoff_max_s, self._quota, is_for_backlogs=fetcher_id.is_for_backlogs
        )
        self._loop = asyncio.get_running_loop()
        self._connection: LeaderConnection | None = None
        self._endpoint: Endpoint | None = None
        self._failures = 0
        self._peer_errors = PeerErrorLog(logger, self._clock.monotonic)
        self._fetches = 0
        self._fast = FastFetchLoop(
            self.machine, self._clock, self._manager.timeouts, self._manager.slow_directories, self._quota
        )
        self._last_came_s = self._clock.monotonic()
        self._copied_producers = CopiedProducers(manager, fetchers.copy_progress)
        self._asking: FetchRequest | None = None
        self._is_interrupted = False
        self._is_closing = False
        self._has_copied_backlog = False
        self._idle: asyncio.Future[None] | None = None
        self._remote_lookups: dict[FetchState, asyncio.Task[None]] = {}
        """The running lookups in remote storage. They are separate tasks, so that a slow object store delays no other
        partition.
        """
        self._task = self._loop.create_task(self._run(), name=str(self))

    def __str__(self) -> str:
        return f"ReplicaFetcher-{self.id.label}-{self.leader_id}"

    @property
    def fetches(self) -> int:
        return self._fetches + self._fast.fetches

    # Which partitions.

    def add(self, replica: Replica) -> None:
        if self.machine.add(replica, replica.state.leader_epoch, is_in_sync=replica.state.is_follower_in_isr):
            self._on_added(replica)

    def adopt(self, state: FetchState) -> None:
        self.machine.adopt(state)
        self._on_added(_replica(state))

    def _on_added(self, replica: Replica) -> None:
        self._last_came_s = self._clock.monotonic()
        if replica.settings.is_synced:
            self._manager.request_sync(replica)
        self._wake()

    def remove(self, replica: Replica) -> None:
        self.machine.remove((replica.topic_id, replica.topic_partition.partition))
        self._fast.on_changed()

    def on_sync(self, replica: Replica) -> None:
        key = (replica.topic_id, replica.topic_partition.partition)
        if self.machine.synced(key):
            if not self._fast.on_synced():
                self._wake()
        elif self.machine.is_unsynced(key):
            self._manager.request_sync(replica)  # The sync began before the last append, or a segment was rolled.

    def on_start_stored(self, replica: Replica) -> None:
        if self.machine.start_moved((replica.topic_id, replica.topic_partition.partition)):
            self._wake()

    def _wake(self) -> None:
        self._fast.on_changed()
        if self._idle is not None and not self._idle.done():
            self._idle.set_result(None)
        elif self._asking is not None and not self._is_interrupted:
            self._is_interrupted = True
            self._loop.call_later(GRACE_S, self._interrupt, self._asking, GRACE_S)

    def _interrupt(self, asking: FetchRequest, waited_s: float) -> None:
        if asking is not self._asking or self._connection is None:
            return
        empty = FetchRequest(replica_state=asking.replica_state)
        if not self._connection.send_now(empty, lambda _: None):  # It is still connecting.
            self._loop.call_later(waited_s, self._interrupt, asking, 2 * waited_s)

    def close(self) -> asyncio.Task[None]:
        self._is_closing = True
        self._task.cancel()
        return self._task

    # The fetch loop.

    async def _run(self) -> None:
        try:
            await self._run_iteration()
        finally:
            for lookup in self._remote_lookups.values():
                lookup.cancel()
            if self._connection is not None:
                self._connection.close()

    async def _run_iteration(self) -> None:
        while not self._is_closing:
            try:
                await self._round()
                if self._failures:
                    self._failures = 0
                    self._peer_errors.resolve(self, "can be fetched from again")
                    self._manager.lost_leaders.on_response(self.leader_id)
            except (OSError, ApiError, UnsupportedVersionError) as error:
                self._log_failure(error)
                if isinstance(error, ConnectionError):
                    is_refused = isinstance(error, ConnectionRefusedError)
                    self._manager.lost_leaders.lost(self.leader_id, is_refused=is_refused)
                await self._pause(backoff_s(self._failures, self._settings.backoff_max_s))
                self._failures += 1
            except Exception:
                logger.exception("%s: a round of fetching failed", self)
                await self._pause(self._settings.backoff_max_s)

    def _log_failure(self, error: Exception) -> None:
        level = logging.INFO if self._failures == 0 else logging.DEBUG
        logger.log(level, "%s: broker %d cannot be fetched from: %s", self, self.leader_id, error or repr(error))
        if not isinstance(error, OSError):  # connection failures are logged elsewhere
            self._peer_errors.report(self, f"broker {self.leader_id}", f"cannot be fetched from: {error}")

    async def _round(self) -> None:
        machine, now_s = self.machine, self._clock.monotonic()
        for state in machine.cuts(now_s):
            await self._truncate(state)
        for state in machine.moved(now_s):
            if state not in self._remote_lookups and len(self._remote_lookups) < REMOTE_LOOKUPS_MAX:
                self._remote_lookups[state] = self._loop.create_task(self._look_up_remote(state))
        states = machine.look_ups(now_s)
        if states:
            await self._look_up(states)
            return
        self._hand_over_misplaced()
        await self._until_synced()
        request = machine.next_fetch(self._clock.monotonic())
        if request is None:
            await self._pause(None)
            return
        try:
            response = await self._fetch(request)
        except BaseException:
            machine.failed()
            raise
        if response is not None:
            await self._take(response, is_full=request.session_epoch == INITIAL_EPOCH)
        if self._copied_producers.due:
            await self._copied_producers.compare_with_leader(self._connect())

    def _hand_over_misplaced(self) -> None:
        for state in self.machine.misplaced():
            self._fetchers.hand_over(_replica(state), state)

    async def _pause(self, pause_s: float | None) -> None:
        """Waits until the fetcher is woken or `pause_s` has passed. If `pause_s` is None, waits at most until the
        earliest backoff of a partition ends.
        """
        due_s = self.machine.next_due_s()
        if pause_s is None and due_s is not None:
            pause_s = max(0.0, due_s - self._clock.monotonic())
        self._idle = self._loop.create_future()
        try:
            await asyncio.wait((self._idle,), timeout=pause_s)
        finally:
            self._idle = None

    async def _until_synced(self) -> None:
        """Delays the next fetch until the appended records are synced, for the partitions with flush.messages=1.

        All partitions of this fetcher share one fetch request, so the other partitions are delayed too. The delay is
        usually short, because the logs are synced together.
        """
        start_s = self._clock.monotonic()
        end_s = start_s + SYNC_WAIT_S
        for state in self.machine.unsynced:
            replica = _replica(state)
            if not replica.settings.is_synced:
                self.machine.synced(state.key)
            elif not replica.log.is_flushing:
                self._manager.request_sync(replica)
        while self.machine.awaits_sync and (left_s := end_s - self._clock.monotonic()) > 0:
            await self._pause(left_s)
        if self._has_copied_backlog:
            self._has_copied_backlog = False
            self._fetchers.sizes.on_backlog_synced(self._clock.monotonic() - start_s)

    # Requests to the leader.

    def _connect(self) -> LeaderConnection:
        endpoint = self._fetchers.endpoint_of(self.leader_id)
        if endpoint is None:
            raise ConnectionError("the metadata does not have its address")
        if self._connection is None or endpoint != self._endpoint:
            if self._connection is not None:
                self._connection.close()
            client_id = f"broker-{self._settings.broker_id}-fetcher-{self.id.label}"
            self._connection, self._endpoint = self._fetchers.connect(endpoint, client_id), endpoint
        return self._connection

    async def _fetch(self, request: FetchRequest) -> FetchResponse | None:
        """Sends the fetch request, and returns a response for the caller to handle.

        While all partitions are in sync, the fast path takes over and may send many more fetches before this returns.
        The result is None if the fast path has handled every response itself.
        """
        settings = self._settings
        request.replica_state = FetchRequest.ReplicaState(
            replica_id=settings.broker_id, replica_epoch=self._fetchers.broker_epoch()
        )
        request.max_wait_ms = self._wait_ms(self._clock.monotonic())
        request.min_bytes = settings.min_bytes
        request.max_bytes = settings.response_max_bytes
        link = self._connect()
        self._asking, self._is_interrupted = request, False
        self._fetches += 1
        try:
            is_ordinary = NATIVE and request.session_epoch != INITIAL_EPOCH and self.machine.is_steady
            if is_ordinary and (ended := self._fast.start(link, request)) is not None:
                return await ended
            response = await link.send(request)
        finally:
            self._asking = None
        assert isinstance(response, FetchResponse)
        return response

    def _wait_ms(self, now_s: float) -> int:
        """Returns `max_wait_ms` for the fetch request that has just been built.

        The result is 0 if this request leaves out some changes, such as a new partition or fetch offset. A second
        request must then send these changes at once. If a partition is backing off after an error, the wait ends in
        time for its retry.
        """
        if self.machine.has_news:
            return 0
        wait_s = max(SHORTEST_WAIT_S, (now_s - self._last_came_s) * WAIT_GROWTH)
        due_s = self.machine.next_due_s()
        if due_s is not None:
            wait_s = min(wait_s, max(0.0, due_s - now_s))
        return min(self._settings.wait_max_ms, round(wait_s * 1000))

    async def _look_up(self, states: Sequence[FetchState]) -> None:
        """Looks up the leader's log start and end offsets for the partitions whose fetch offset was out of range.

        This takes two requests: first for the end offsets, and then for the start offsets. The leader's offsets can
        grow between the requests. Keep this order, so that the start offsets are more up to date than the end offsets.
        """
        ends = await self._offsets(states, LATEST)
        starts = await self._offsets(states, EARLIEST)
        now_s = self._clock.monotonic()
        for state in states:
            start, end = starts[state], ends[state]
            code = ErrorCode(end.error_code or start.error_code)
            if code != ErrorCode.NONE:
                cause = f"does not send the offsets of partitions: {code.name}"
                self._report_partition_error(state, cause)
                self.machine.look_up_failed(state, code, now_s)
                continue
            self.machine.looked_up(state, start.offset, end.offset, now_s)
            logger.log(
                logging.INFO if state.failures == 0 else logging.DEBUG,
                "%s: offset %d is out of range at the leader, which has [%d, %d)",
                state.replica.topic_partition,
                state.replica.log.log_end_offset,
                start.offset,
                end.offset,
            )

    async def _look_up_remote(self, state: FetchState) -> None:
        replica, tier = _replica(state), self._manager.remote_tier
        assert tier is not None
        try:
            remote = await tier.remote_prefix(replica, self.leader_id, state.leader_epoch, replica.log)
        except Exception as error:
            code = error.code if isinstance(error, ApiError) else ErrorCode.UNKNOWN_SERVER_ERROR
            cause = f"has records in remote storage that this follower cannot start after: {code.name}"
            self._report_partition_error(state, cause, f" ({error!r})")
            self.machine.look_up_failed(state, code, self._clock.monotonic())
        else:
            self.machine.found_remote(state, remote, self._clock.monotonic())
        del self._remote_lookups[state]
        self._wake()

    async def _offsets(
        self, states: Sequence[FetchState], timestamp: int
    ) -> dict[FetchState, ListOffsetsResponse.ListOffsetsPartitionResponse]:
        topics = group_by(states, lambda state: state.replica.topic_partition.topic)
        request = ListOffsetsRequest(
            replica_id=self._settings.broker_id,
            topics=[
                ListOffsetsRequest.ListOffsetsTopic(
                    name=topic,
                    partitions=[
                        ListOffsetsRequest.ListOffsetsPartition(
                            partition_index=state.replica.topic_partition.partition,
                            current_leader_epoch=state.leader_epoch,
                            timestamp=timestamp,
                        )
                        for state in of_topic
                    ],
                )
                for topic, of_topic in topics.items()
            ],
        )
        response = await self._connect().send(request)
        assert isinstance(response, ListOffsetsResponse)
        found = {
            TopicPartition(topic.name, partition_response.partition_index): partition_response
            for topic in response.topics
            for partition_response in topic.partitions
        }
        missing = ListOffsetsResponse.ListOffsetsPartitionResponse(error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return {state: found.get(state.replica.topic_partition, missing) for state in states}

    # Handling responses.

    async def _take(self, response: FetchResponse, *, is_full: bool) -> None:
        """Handles the leader's response. `is_full` means that the request listed all partitions, like the first request
        of a fetch session.
        """
        code, partitions = self.machine.on_response(response)
        if code != ErrorCode.NONE:
            if is_full:
                raise ApiError(code)
            logger.info("%s: the fetch session has ended: %s", self, code.name)
            return
        slicer = TimeSlicer(self._clock)
        for state, data in partitions:
            now_s = self._clock.monotonic()
            action = self.machine.choose_action(state, data, now_s)
            if action is FetchAction.APPEND:
                await self._append(state, data)
            elif action is FetchAction.COMPARE:
                self._compare(state, data.records)
            elif data.error_code:
                self._log_partition_error(state, data.error_code)
            await slicer.pause()

    def _compare(self, state: FetchState, records: Any) -> None:
        replica, tail = _replica(state), state.unconfirmed
        assert tail is not None
        matches = tail.matches(records)
        if matches:
            replica.log.confirm_tail()
        elif matches is not None:
            message = "%s: the batches from offset %d on are fetched again, because a header may be damaged"
            logger.warning(message, replica.topic_partition, tail.previous_end)
        self.machine.compared(state, is_damaged=matches is False)

    def _log_partition_error(self, state: FetchState, code: int) -> None:
        partition, name = state.replica.topic_partition, error_code(code).name
        logger.debug("%s: broker %d responds with %s", partition, self.leader_id, name)
        if state.failures > 3:
            self._report_partition_error(state, f"rejects fetches of partitions: {name}")

    def _report_partition_error(self, state: FetchState, cause: str, detail: str = "") -> None:
        """Logs a partition's fetch error, once the partition has been failing for long enough. All partitions that fail
        for the same cause share one log line.
        """
        self._peer_errors.report(
            (self, cause),
            f"broker {self.leader_id}",
            cause,
            detail=f", {state.replica.topic_partition} among them{detail}",
            lasted_s=self._clock.monotonic() - state.failing_since_s if state.failures else 0.0,
        )

    async def _append(self, state: FetchState, data: FetchResponse.PartitionData) -> None:
        replica, machine = _replica(state), self.machine
        removed_end = decode_tag(data, Tag.REMOVED_TOMBSTONES, int)
        if removed_end is not None and not self._manager.removed_tombstones.admit_records(replica, removed_end):
            machine.mark_outdated(state, data.high_watermark)
            return
        if state.is_returning and not state.has_matched:
            self._fetchers.returned_followers[replica] = state.offset
        records: Any = data.records
        first_offset, is_cut_short = replica.log.log_end_offset, False
        try:
            if records:
                is_cut_short = not await self._append_records(state, records)
        except DiskFullError:
            # The replica has logged it. Retention and deleted records free space only as far as these offsets allow.
            if machine.is_current(state):
                replica.learn(data.high_watermark, data.log_start_offset)
            machine.disk_full(state, self._clock.monotonic())
            return
        except (ApiError, StorageError) as error:
            logger.error(
                "%s: the records of broker %d cannot be appended: %s", replica.topic_partition, self.leader_id, error
            )
            machine.pause(state, self._clock.monotonic())
            return
        except Exception:
            if not replica.is_stopped:
                raise
            return  # The failure has been reported, and the replica is offline.
        if machine.is_current(state):
            self._quota.record_of(replica.topic_partition, len(records or b""))
            replica.learn(data.high_watermark, data.log_start_offset)
            machine.appended(state, data.high_watermark, self._clock.monotonic(), is_cut_short=is_cut_short)
            if records and self.id.is_for_backlogs and state.has_backlog:
                self._has_copied_backlog = True
            self._copied_producers.on_append(replica, first_offset, data.high_watermark, state.leader_epoch)

    async def _append_records(self, state: FetchState, records: Any) -> bool:
        """Appends the fetched records. Returns False if nothing was appended."""
        replica, now_ms = _replica(state), self._clock.wall_ms()
        try:
            return await _size_of(replica.append_as_follower(records, state.leader_epoch, now_ms)) > 0
        except UnexpectedAppendOffsetError as error:
            # Retry now with these records: those before the leader's log start offset cannot be fetched again.
            self.machine.overlapped(state, error.first_offset)
        await self._truncate(state)
        try:
            return await _size_of(replica.append_as_follower(records, state.leader_epoch, now_ms)) > 0
        except UnexpectedAppendOffsetError as error:
            raise ApiError(ErrorCode.CORRUPT_MESSAGE, str(error)) from None

    # Truncating.

    async def _truncate(self, state: FetchState) -> None:
        replica, cut = _replica(state), state.cut
        assert cut is not None
        partition_log = replica.log
        if not cut.is_whole:
            # If the removed batch has a damaged offset, its records belong in the gap before it.
            cut = cut._replace(offset=partition_log.start_of_gap(cut.offset))
        if cut.is_whole or cut.offset < partition_log.log_end_offset:  # else both logs agree to the end
            logger.log(
                logging.WARNING if cut.offset < partition_log.high_watermark else logging.INFO,
                "%s: truncated %s %d, it ended at %d",
                replica.topic_partition,
                "fully, to go on at" if cut.is_whole else "to",
                cut.offset,
                partition_log.log_end_offset,
            )
        try:
            await replica.wait_until_idle()
            # Even an empty log needs a release to start over, because its new segment can take a deleted one's path.
            changes_files = cut.is_whole or cut.offset < replica.log.log_end_offset
            # The release comes first, because its checkpoints raise the recovery point.
            async with self._manager.journals.release([replica.topic_partition] if changes_files else []):
                await self._lower_checkpoint(replica, cut)
                if self.machine.is_current(state):
                    await replica.truncate_as_follower(
                        cut.offset, state.leader_epoch, is_whole=cut.is_whole, remote=cut.remote
                    )
            if not self.machine.is_current(state) and not replica.is_stopped:
                # It may lead now, with the records that the lowered checkpoint calls unsynced.
                self._manager.request_flush(replica)
        except (ApiError, StorageError) as error:
            if self._manager.failure_throttle.is_due(replica.topic_partition, self._clock.monotonic()):
                logger.error("%s cannot be truncated: %s", replica.topic_partition, error)
            self.machine.pause(state, self._clock.monotonic())
        else:
            self.machine.truncated(state)

    async def _lower_checkpoint(self, replica: Replica, cut: Truncation) -> None:
        """Lowers the log's checkpointed recovery point before a truncation.

        The checkpoint says that all records below the recovery point are synced. After a truncation to a lower offset,
        new records are appended below that point. With the old checkpoint, crash recovery would wrongly assume that
        these new records are synced.
        """
        await replica.wait_until_idle()
        manager, partition_log = self._manager, replica.log
        directory = manager.directories.of(partition_log)
        job = manager.directories.checkpoint_before_truncation(partition_log, cut.offset)
        while not replica.is_stopped:
            # Even without changes, an earlier write of the same data may be in progress, so wait for the lane.
            await manager.run_in_order(partition_log.log_dir, _nothing if job is None else job.run)
            if directory.is_checkpoint_due:
                raise TransientStorageError(partition_log.log_dir, "there is no disk space for its checkpoint")
            await replica.wait_until_idle()
            # A running sync may have finished meanwhile, and another checkpoint may have recorded it.
            job = manager.directories.checkpoint_before_truncation(partition_log, cut.offset)
            if job is None:
                return


def _replica(state: FetchState) -> Replica:
    assert isinstance(state.replica, Replica)
    return state.replica


async def _size_of(appended: AppendInfo | asyncio.Future[AppendInfo]) -> int:
    return (await appended if isinstance(appended, asyncio.Future) else appended).size


def _nothing() -> None:
    pass
