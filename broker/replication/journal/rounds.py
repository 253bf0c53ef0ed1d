"""Writes the entries of one journal, syncs them, and tells their replicas.

A round takes all replicas that are waiting for a sync, so requests that arrive meanwhile share the next one (group
commit). Blocks are written one after the other, each before its sync starts. Several syncs may run at once, but their
results apply in the order of the blocks.

A block is written on the event loop, like an append. While the directory is slow, a thread writes it instead. Flushing
each log then would keep the disk so busy that the directory would stay slow.
"""

from __future__ import annotations

import asyncio
import os
from collections import deque
from collections.abc import Callable, Container
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final, Protocol

from broker.environment.counters import DurationHistogram
from broker.environment.environment import Clock, Executor, JournalOptions, ThreadExecutor
from broker.environment.sync_pool import HAS_SYNC_POOL, SyncPool
from broker.replication.directories.slow_directories import SlowDirectories
from broker.replication.journal.file import JournalFile, release_key
from protocol.errors import StorageError
from protocol.wire import Buffer
from storage.directory import LogDirectory
from storage.directory_names import NAME_BYTES_MAX, log_name
from storage.disk_timer import DiskTimer, unwrap_timed_file
from storage.failures import DISK_FULL, explain
from storage.files import File
from storage.journal.format import BLOCK_HEADER_BYTES, ENTRY_HEADER_BYTES, PRECEDING_BYTES, encode_block, encode_entry
from storage.log import LogEnd

if TYPE_CHECKING:
    from broker.replication.replica import Replica

ENTRY_BYTES_MAX: Final = 64 << 10
"""A log with more unsynced bytes is flushed, because writing them twice would cost more than syncing its own file. This
is four full batches of Java's producer.
"""
SMALL_ENTRY_BYTES_MAX: Final = 12 << 10
"""The limit for the second half of a file while the other one is not free. Otherwise one bulk producer could fill the
journal, and all small writes would be slow.
"""
ROUND_BYTES_MAX: Final = 1 << 20
_ENTRY_OVERHEAD_BYTES: Final = ENTRY_HEADER_BYTES + NAME_BYTES_MAX


@dataclass(slots=True)
class JournalStats:
    """The counters of all journals of a node."""

    rounds: int = 0
    entries: int = 0
    written_bytes: int = 0
    checkpoints: int = 0


class JournalHost(Protocol):
    """What the journals of a node share."""

    clock: Clock
    durations: DurationHistogram
    executor: Executor
    is_enabled: bool
    slow_directories: SlowDirectories
    stats: JournalStats

    @property
    def released(self) -> Container[str]: ...

    def flush_instead(self, replica: Replica) -> None: ...
    def storage_failed(self, failure: StorageError) -> None: ...


@dataclass(slots=True)
class _Round:
    file: JournalFile
    ends: list[tuple[Replica, LogEnd]]
    end_position: int
    descriptor: File
    started_s: float
    is_finished: bool = False


class JournalRounds:
    def __init__(
        self,
        host: JournalHost,
        directory: LogDirectory,
        options: JournalOptions,
        file: JournalFile,
        on_full: Callable[[], None],
    ) -> None:
        """Creates the writer, which begins with `file`. `on_full` asks for a call of `switch_to`."""
        self.file = file
        self.can_switch = True
        """Whether the other file is free, so that a switch to it would take only as long as the running syncs."""
        self._host = host
        self._directory = directory
        self._options = options
        self._on_full = on_full
        self._loop = asyncio.get_running_loop()
        self._waiting: dict[Replica, LogEnd | None] = {}
        """The replicas for the next round. One that an earlier round could not take has a recent end of its log."""
        self._rounds: deque[_Round] = deque()
        self._is_idle = asyncio.Event()
        self._is_scheduled = False
        self._is_writing = False
        self._is_switching = False
        self._is_stopped = False
        self._pool: SyncPool[_Round] | None = None
        self._timer: DiskTimer | None = None
        self._open_pool()

    def _open_pool(self) -> None:
        parts = unwrap_timed_file(self.file.writer)
        if HAS_SYNC_POOL and isinstance(self._host.executor, ThreadExecutor) and parts is not None:
            try:
                self._pool = SyncPool(self._options.rounds_max, self._on_native_sync)
            except OSError:
                return  # The executor's threads are only slower.
            _, self._timer = parts
            self._timer.native_sync_ages.append(self._pool.oldest_s)

    def request(self, replica: Replica) -> None:
        """Raises the log's `synced_end` to its end, with an entry or else with a flush, and then calls `on_sync`."""
        has_older_end = self._waiting.get(replica) is not None and not replica.is_writing
        self._waiting[replica] = replica.log.find_journal_end() if has_older_end else None
        self._schedule_round()

    async def switch_to(self, file: JournalFile) -> None:
        """Continues in the other file. The running rounds end first, so no entry depends on an unsynced one in the
        previous file, and all entries of that file have been acknowledged.
        """
        self._is_switching = True
        await self._wait_until_idle()
        self.file = file
        self._is_switching = self.can_switch = False
        self._schedule_round()

    def stop(self) -> None:
        """Writes no more entries. The waiting replicas are flushed."""
        self._is_stopped = True
        waiting, self._waiting = self._waiting, {}
        for replica in waiting:
            self._host.flush_instead(replica)

    async def close(self) -> None:
        """Waits for the running rounds. Call `stop` first."""
        await self._wait_until_idle()
        if self._pool is not None and self._timer is not None:
            self._timer.native_sync_ages.remove(self._pool.oldest_s)
            self._pool.close()
            self._pool = None

    async def _wait_until_idle(self) -> None:
        while self._rounds:
            self._is_idle.clear()
            await self._is_idle.wait()

    # Choosing the entries.

    def _schedule_round(self) -> None:
        if self._waiting and not self._is_scheduled and len(self._rounds) < self._options.rounds_max:
            self._is_scheduled = True
            self._loop.call_soon(self._begin_round)

    def _begin_round(self) -> None:
        self._is_scheduled = False
        if self._is_writing or self._is_switching or (self.file.is_full and self.can_switch):
            return  # The end of that write or switch schedules a round.
        waiting, self._waiting = self._waiting, {}
        file, host = self.file, self._host
        is_open = host.is_enabled and not (self._is_stopped or file.is_full or self._directory.space.is_low)
        room = min(self._options.file_bytes - file.position, ROUND_BYTES_MAX) - BLOCK_HEADER_BYTES
        entry_bytes_max = self._choose_entry_limit()
        parts: list[Buffer] = []
        ends: list[tuple[Replica, LogEnd]] = []
        for replica, end in waiting.items():
            if not (is_open and self._may_have_entry(replica)):
                host.flush_instead(replica)
                continue
            log = replica.log
            if not replica.is_writing:
                if log.synced_end == log.log_end_offset:
                    continue
                end = log.find_journal_end()
            elif end is None or not end.is_part_of(log):
                replica.when_idle(partial(self._request_up_to_end, replica))
                continue
            if end is None:
                host.flush_instead(replica)
                continue
            start = file.find_entry_start(end)
            size = end.position - start
            if size <= 0:
                continue  # An earlier round has these bytes.
            if size > entry_bytes_max:
                host.flush_instead(replica)
            elif size + _ENTRY_OVERHEAD_BYTES > room:
                self._waiting[replica] = end
            elif (entry := _read_entry(end, start)) is None:
                host.flush_instead(replica)
            else:
                room -= size + _ENTRY_OVERHEAD_BYTES
                parts += entry
                ends.append((replica, end))
        if ends:
            self._write_block(parts, ends)
        elif self._waiting:
            self._mark_full()
        self._schedule_round()

    def _choose_entry_limit(self) -> int:
        file_bytes = self._options.file_bytes
        is_short_of_space = not self.can_switch and self.file.position > file_bytes // 2
        return min(SMALL_ENTRY_BYTES_MAX if is_short_of_space else ENTRY_BYTES_MAX, file_bytes // 4)

    def _may_have_entry(self, replica: Replica) -> bool:
        if replica.is_stopped or replica.log.log_dir != self._directory.path or replica.is_catching_up:
            return False
        released = self._host.released
        return not (released and release_key(replica.topic_partition) in released)

    def _request_up_to_end(self, replica: Replica) -> None:
        """Adds a replica to the next round, at a moment when no thread is changing its log.

        On a slow disk, a thread writes to a busy log nearly all the time. So the round needs the end from this moment.
        """
        end = replica.log.find_journal_end()
        if end is None or self._is_stopped:
            self._host.flush_instead(replica)
        else:
            self._waiting[replica] = end
            self._schedule_round()

    def _mark_full(self) -> None:
        self.file.is_full = True
        self._on_full()

    # Writing and syncing.

    def _write_block(self, parts: list[Buffer], ends: list[tuple[Replica, LogEnd]]) -> None:
        file, host, log_dir = self.file, self._host, self._directory.path
        for replica, end in ends:
            file.add_entry(replica, end)
        block = encode_block(file.salt, file.position, file.synced_position, parts)
        write = partial(file.writer.pwritev, [block], file.position)
        file.position += len(block)
        assert file.position <= self._options.file_bytes, "the journal's files never grow"
        now_s = host.clock.monotonic()
        file.unerased_end = max(file.unerased_end, file.position)
        if file.unerased_since_s is None:
            file.unerased_since_s = now_s
        started = _Round(file, ends, file.position, file.idle_descriptors.pop(), now_s)
        self._rounds.append(started)
        if host.slow_directories.slow and host.slow_directories.is_slow(log_dir):
            self._is_writing = True
            future = host.executor.lane(f"{log_dir}:journal-write").run(self._write_on_thread, write)
            future.add_done_callback(partial(self._on_thread_write, started))
            return
        try:
            host.slow_directories.time_write(log_dir, write)
        except OSError as error:
            self._on_write_failed(started, error)
        else:
            self._start_sync(started)

    def _write_on_thread(self, write: Callable[[], int]) -> int:
        return write() if self._timer is None else self._timer.time_write(write)

    def _on_thread_write(self, started: _Round, future: asyncio.Future[int]) -> None:
        if future.cancelled():
            return
        self._is_writing = False
        if (error := future.exception()) is None:
            self._start_sync(started)
        else:
            self._on_write_failed(started, error)
        self._schedule_round()

    def _on_write_failed(self, started: _Round, error: BaseException) -> None:
        if not (isinstance(error, OSError) and error.errno in DISK_FULL):
            self._finish(started, error)
            return
        # A copy-on-write file system needs space even to overwrite. The file ends with this torn block.
        self._rounds.pop()
        started.file.idle_descriptors.append(started.descriptor)
        self._mark_full()
        for replica, _ in started.ends:
            self._host.flush_instead(replica)
        if not self._rounds:
            self._is_idle.set()

    def _start_sync(self, started: _Round) -> None:
        if self._pool is not None:
            self._pool.start(started.descriptor.fileno(), started)
            return
        lane = self._host.executor.lane(f"{self._directory.path}:journal-sync", self._options.rounds_max)
        lane.run(started.descriptor.sync).add_done_callback(partial(self._on_thread_sync, started))

    def _on_native_sync(self, started: _Round, code: int, duration_s: float) -> None:
        if self._timer is not None and not code:
            self._timer.add_sync(self._host.clock.monotonic(), duration_s)
        self._finish(started, OSError(code, os.strerror(code)) if code else None)

    def _on_thread_sync(self, started: _Round, future: asyncio.Future[None]) -> None:
        if not future.cancelled():
            self._finish(started, future.exception())

    def _finish(self, finished: _Round, error: BaseException | None) -> None:
        host, log_dir = self._host, self._directory.path
        if error is not None:
            cause = explain(error, log_dir) if isinstance(error, OSError) else repr(error)
            host.storage_failed(StorageError(log_dir, f"syncing the journal: {cause}"))
            assert not self._directory.is_online
        finished.is_finished = True
        finished.file.idle_descriptors.append(finished.descriptor)
        while self._rounds and self._rounds[0].is_finished:
            oldest = self._rounds.popleft()
            if self._directory.is_online:
                self._acknowledge(oldest)
        if not self._rounds:
            self._is_idle.set()
        self._schedule_round()

    def _acknowledge(self, synced: _Round) -> None:
        host, stats = self._host, self._host.stats
        stats.rounds += 1
        stats.entries += len(synced.ends)
        stats.written_bytes += synced.end_position - synced.file.synced_position
        synced.file.synced_position = synced.end_position
        host.durations.add(host.clock.monotonic() - synced.started_s)
        for replica, end in synced.ends:
            replica.when_idle(partial(_raise_synced_end, replica, end))


def _read_entry(end: LogEnd, start: int) -> tuple[Buffer, ...] | None:
    """Returns the parts of the entry for a segment's bytes from `start` on. Returns None unless they are cached."""
    if start < PRECEDING_BYTES:
        return None  # The replay could not tell this segment from another file with its name.
    size = PRECEDING_BYTES + end.position - start
    try:
        data = end.file.pread_nowait(size, start - PRECEDING_BYTES)
    except OSError:
        return None  # The flush reports it.
    if data is None or len(data) != size:
        return None
    folder = log_name(end.log.topic_partition).encode()
    return encode_entry(folder, end.segment.base_offset, start, data[:PRECEDING_BYTES], data[PRECEDING_BYTES:])


def _raise_synced_end(replica: Replica, end: LogEnd) -> None:
    end.log.journal_done(end)
    if not replica.is_stopped:
        replica.on_sync()
