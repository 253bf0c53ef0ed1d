"""Makes a follower's log start offset durable before it is reported to the leader.

DeleteRecords completes once all replicas have reported the new log start offset. If a follower then crashed and forgot
the offset, the deleted records would reappear. So if the new offset is in the middle of a segment, the follower first
writes it to the checkpoint file. Until that is done, the follower reports the old offset. The leader likewise
checkpoints its own offset before it responds to DeleteRecords.

Apache Kafka's followers report immediately and checkpoint within a minute
(log.flush.start.offset.checkpoint.interval.ms).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from broker.replication.replica import Replica
from storage.directory import LogDirectories
from storage.log import Log

DISK_FULL_RETRY_S: Final = 1.0


class FollowerStartOffsets:
    def __init__(
        self,
        directories: LogDirectories,
        write_checkpoint: Callable[[str, list[Log]], asyncio.Future[None]],
        on_stored: Callable[[Replica], None],
    ) -> None:
        self._directories = directories
        self._write_checkpoint = write_checkpoint
        self._on_stored = on_stored
        self._reported: dict[Replica, int] = {}
        """The log start offset to report to the leader, for each replica whose new log start offset is not checkpointed
        yet. The value is the replica's previous log start offset."""

    def reported_offset(self, replica: Replica) -> int:
        start_offset = replica.log.log_start_offset
        return min(self._reported.get(replica, start_offset), start_offset)

    def moved(self, replica: Replica, before: int) -> None:
        """Called when a follower's log start offset has advanced from `before`.

        If the new offset is in the middle of a segment, this method writes the offset to the checkpoint file. Until the
        write is done, the follower keeps reporting `before` to its leader.
        """
        if replica.log.log_start_offset > replica.log.segments[0].base_offset:
            self._reported.setdefault(replica, before)
            self._write(replica)

    def _write(self, replica: Replica) -> None:
        offset = replica.log.log_start_offset
        written = self._write_checkpoint(replica.log.log_dir, [replica.log])
        written.add_done_callback(lambda _: self._on_written(replica, offset))

    def _on_written(self, replica: Replica, offset: int) -> None:
        log = replica.log
        if replica.is_stopped or log.failure is not None:
            self._reported.pop(replica, None)
        elif log.log_start_offset != offset:
            return  # The offset has advanced again, and that write is in progress.
        elif self._directories.of(log).is_checkpoint_due:
            asyncio.get_running_loop().call_later(DISK_FULL_RETRY_S, self._write, replica)
        elif self._reported.pop(replica, None) is not None:
            self._on_stored(replica)
