"""Replaces a follower's log with a fresh copy from the leader. The copy is built next to the old log, and then the two
logs are swapped.

There are two kinds of copy:

- `LogRecopy` is for a follower that has missed tombstones or transaction markers, which the leader has since removed.
  This happens after a follower's disk was restored from an old snapshot. If that follower simply caught up, it would
  keep deleted keys and open transactions forever. `broker/replication/removed_tombstones.py` finds such followers. The
  follower is out of sync during the copy.
- `DifferentLogRecopy` is for a follower whose records differ from the leader's, after the operator has chosen to keep
  the leader's records. The follower stays in sync during the copy.

An election may still need the old log. So the swap waits until the copy is synced and has reached the leader's high
watermark. After the swap, the old log is kept as a stray log if its records differ from another replica's. Otherwise
the old log is deleted.

The copy's folder is named like the folder of a deleted log, so the next start of Barnabas or Apache Kafka removes an
unfinished copy.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import closing
from typing import Final

from broker.repair.peers import FETCH_BYTES, NoSourceError, Peers, records_of
from broker.replication.directories.kept_folders import report_kept_folders
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from common.shielding import shield
from protocol.extensions.tags import Tag, decode_tag
from protocol.messages.fetch import FetchResponse
from storage.damage.segment_copy import check_space_for_copy
from storage.log import Log

logger = logging.getLogger(__name__)

PAUSE_S: Final = 0.2
JOIN_WAIT_S: Final = 10.0
"""How long `DifferentLogRecopy` waits before it replaces a follower's old log with a shorter copy.

The wait begins when the copy has reached the leader's high watermark, but is still shorter than the old log. The old
log's extra records may be valid, and just not committed yet. In that case the follower joins the ISR within this time,
and the copying continues until the copy has those records too. If the follower is in neither the ISR nor the ELR after
the wait, the shorter copy replaces the old log.
"""

ReplaceLog = Callable[[Replica, Log, Callable[[], bool]], Awaitable[bool]]
"""The type of `ReplicaPublisher.replace_log`, which swaps a replica's log for a copy."""


class LogRecopy:
    """One attempt to copy a log from its leader. The attempt is abandoned if the leader epoch changes."""

    def __init__(self, manager: ReplicaManager, replica: Replica, replace_log: ReplaceLog) -> None:
        self._manager = manager
        self._replica = replica
        self._replace_log = replace_log
        self._old = replica.log
        self._leader_id = replica.state.leader_id
        self._leader_epoch = replica.state.leader_epoch
        self._lane = manager.executor.lane(f"{replica.log.log_dir}:recopy")
        self._removed_end = 0
        self.copied_bytes = 0

    def _is_wanted(self) -> bool:
        return not self._replica.is_stopped and self._replica.state.leader_epoch == self._leader_epoch

    async def run(self) -> bool:
        """Copies the log, and returns whether the copy has replaced the old log. If this raises NoSourceError,
        ApiError, StorageError or OSError, the old log is unchanged.
        """
        manager = self._manager
        await self._lane.run(check_space_for_copy, self._old.space, self._old.size_bytes)
        copy = await self._lane.run(manager.directories.begin_copy(self._old, manager.clock.wall_ms()))
        try:
            with closing(Peers(manager, self._replica)) as peers:
                await self._fill(copy, peers)
            await self._lane.run(copy.flush, manager.clock.wall_ms())
            is_replaced = await self._replace(copy)
        except Exception:
            manager.directories.discard_copy(copy, manager.clock.wall_ms())
            raise
        if is_replaced:
            logger.info("%s: the new copy has replaced the old log", self._replica.topic_partition)
        else:
            manager.directories.discard_copy(copy, manager.clock.wall_ms())
        return is_replaced

    async def _find_start(self, copy: Log, peers: Peers) -> int:
        return await peers.find_log_start(self._leader_id, self._old.log_end_offset, self._leader_epoch)

    async def _fill(self, copy: Log, peers: Peers) -> None:
        start_offset = await self._find_start(copy, peers)
        max_bytes = min(FETCH_BYTES, copy.config.segment_bytes)
        while self._is_wanted():
            offset = max(start_offset, copy.log_end_offset)
            data = await peers.fetch_partition(self._leader_id, offset, max_bytes, self._leader_epoch)
            removed_end = decode_tag(data, Tag.REMOVED_TOMBSTONES, int) or 0
            if offset == start_offset:
                self._removed_end = removed_end
            elif removed_end > self._removed_end:
                raise NoSourceError("the leader has removed further tombstones during the copy")
            await self._lane.run(self._append, copy, data, offset, self._manager.clock.wall_ms())
            self.copied_bytes = copy.size_bytes
            if self._is_complete(copy, data.high_watermark):
                return
            if copy.log_end_offset == offset:
                await asyncio.sleep(PAUSE_S)

    def _is_complete(self, copy: Log, high_watermark: int) -> bool:
        """Whether the copy may replace the old log.

        Reaching the leader's high watermark is not enough, because a leader that has just started can report a high
        watermark that is too low. So the copy must also reach the end of the old log. `DifferentLogRecopy` overrides
        this rule, and can accept a shorter copy.
        """
        return copy.log_end_offset >= max(high_watermark, self._removed_end, self._old.log_end_offset)

    def _append(self, copy: Log, data: FetchResponse.PartitionData, offset: int, now_ms: int) -> None:
        records = records_of(data)
        check_space_for_copy(copy.space, len(records))
        if copy.log_end_offset < offset:
            # The leader's log may start in the middle of a batch.
            base_offset = min(offset, int.from_bytes(records[:8])) if records else offset
            copy.truncate_fully_and_start_at(base_offset, now_ms, offset)
        if records:
            copy.append_as_follower(records, leader_epoch=self._leader_epoch, now_ms=now_ms)
        copy.update_high_watermark(copy.log_end_offset)
        if (up_to := copy.flush_due(now_ms)) is not None:
            copy.flush(now_ms, up_to)

    async def _replace(self, copy: Log) -> bool:
        replacing = asyncio.ensure_future(self._replace_and_record(copy))
        try:
            return await shield(replacing)
        except asyncio.CancelledError:
            await asyncio.gather(replacing, return_exceptions=True)  # A node must not stop between the two logs.
            raise

    async def _replace_and_record(self, copy: Log) -> bool:
        manager, keeps_old_log = self._manager, self._keeps_old_log()
        is_replaced = await self._replace_log(self._replica, copy, lambda: self._may_replace(copy))
        if is_replaced:
            if keeps_old_log:
                report_kept_folders(manager.directories, manager.safeguards)
            else:
                manager.directories.delete_stray(self._old, manager.clock.wall_ms())
            manager.removed_tombstones.record_copy(self._replica, self._removed_end)
            await self._lane.run(copy.files.sync_dir, copy.directory)  # It may have taken over a user's files.
        return is_replaced

    def _may_replace(self, copy: Log) -> bool:
        return self._is_wanted()

    def _keeps_old_log(self) -> bool:
        return self._manager.has_difference(self._replica.topic_partition, self._replica.topic_id)


class DifferentLogRecopy(LogRecopy):
    """Copies the leader's log to replace a follower's log that has different records. The follower keeps fetching into
    its old log meanwhile, so the ISR does not shrink, and writes with acks=all continue.

    The copy can fetch only committed records. But the follower may already have acknowledged later records, and the
    leader relies on the follower to keep those records. So at the end the follower pauses fetching, and appends those
    later records from its old log to the copy.

    Only records that arrived after the copying began are taken from the old log. They came from the current leader in
    the current epoch, so they cannot differ from the leader's records.
    """

    def __init__(self, manager: ReplicaManager, replica: Replica, replace_log: ReplaceLog, known_offset: int) -> None:
        super().__init__(manager, replica, replace_log)
        self._known_offset = known_offset
        self._doubtful_end = self._old.log_end_offset
        """The old log's end offset when the copying began, lowered if that log is later truncated. Below this offset,
        the old log's records may differ from the leader's.
        """
        self._waiting_since_s: float | None = None

    async def _find_start(self, copy: Log, peers: Peers) -> int:
        tier = self._manager.remote_tier
        if tier is not None and copy.config.is_tiered:
            remote = await tier.remote_prefix(self._replica, self._leader_id, self._leader_epoch, copy)
            if remote is not None:
                await self._lane.run(copy.restart_after_remote, remote, self._manager.clock.wall_ms())
                return remote.end_offset
        try:
            return await peers.find_log_start(self._leader_id, self._known_offset, self._leader_epoch)
        except NoSourceError:  # The leader's retention may have passed the difference.
            return await peers.find_log_start(self._leader_id, self._old.high_watermark, self._leader_epoch)

    def _is_complete(self, copy: Log, high_watermark: int) -> bool:
        if copy.log_end_offset < max(high_watermark, self._removed_end):
            return False
        self._doubtful_end = min(self._doubtful_end, self._old.log_end_offset)
        if copy.log_end_offset >= self._doubtful_end:
            return True
        # A log from another history can be longer than the leader's, and then never gets in sync.
        now_s = self._manager.clock.monotonic()
        if self._waiting_since_s is None:
            self._waiting_since_s = now_s
        return not self._is_counted_on() and now_s - self._waiting_since_s >= JOIN_WAIT_S

    def _is_counted_on(self) -> bool:
        known = self._manager.registration(self._replica)
        return known is not None and self._replica.state.local_id in (*known.isr, *known.elr)

    def _may_replace(self, copy: Log) -> bool:
        return self._is_wanted() and (copy.log_end_offset >= self._old.log_end_offset or not self._needs_tail(copy))

    def _needs_tail(self, copy: Log) -> bool:
        return copy.log_end_offset >= self._doubtful_end or self._is_counted_on()

    async def _replace(self, copy: Log) -> bool:
        fetchers, replica = self._manager.fetchers, self._replica
        try:
            while self._is_wanted():
                fetchers.stop(replica)
                while replica.is_writing:
                    await replica.change_log(lambda: None)
                if copy.log_end_offset >= self._doubtful_end:
                    await self._lane.run(self._append_tail, copy, self._manager.clock.wall_ms())
                end_offset = self._old.log_end_offset
                if await super()._replace(copy):
                    return True
                if self._old.log_end_offset == end_offset:
                    break  # Otherwise a change of the metadata has resumed the fetching.
            return False
        finally:
            if not replica.is_stopped:
                fetchers.follow(replica)

    def _append_tail(self, copy: Log, now_ms: int) -> None:
        old, end_offset = self._old, self._old.log_end_offset
        while (offset := copy.log_end_offset) < end_offset:
            found = old.read(offset, min(FETCH_BYTES, copy.config.segment_bytes), max_offset=end_offset)
            records = found.read()
            if not records or found.first_offset < offset:
                raise NoSourceError(f"the old log has no batch that begins at offset {offset}")
            old.check_batches(found, records)
            copy.append_as_follower(records, leader_epoch=self._leader_epoch, now_ms=now_ms)
        copy.flush(now_ms)

    def _keeps_old_log(self) -> bool:
        return True
