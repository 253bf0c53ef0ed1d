"""Loads and saves the history of administrative changes on a background thread, for which no change waits.

Appends are not synced, and a node can be killed between a change and its entry. So the file counts as complete only if
it ends with a `Closing` entry, which a node writes when it stops. That entry has the end offset of the metadata log,
which grows in every run of a node. If the offset differs at the next start, the node has run in between without closing
the file: it has crashed, or has run another release, or the file has lost its end.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

import msgspec

from broker.environment.environment import Executor
from broker.security.audit import BEGAN
from broker.security.audit_history import AuditHistory
from protocol.extensions.audit_call import AuditEntry, Completeness
from protocol.extensions.files import AUDIT_HISTORY
from storage.disposable_file import DisposableFile
from storage.files import Files

logger = logging.getLogger(__name__)

VERSION: Final = 1
UNSAVED_MAX: Final = 1000
CLOSE_TIMEOUT_S: Final = 3.0
"""How long a file that hangs can delay the node's shutdown."""

LOADING: Final = "started, and has not read its earlier history yet"
DAMAGED: Final = "could not read all of its earlier history"
NOT_CLOSED: Final = "started after a crash, or after a run that did not save its history"


class Closing(msgspec.Struct, frozen=True, array_like=True, tag=1):
    metadata_end_offset: int
    complete: Completeness
    complete_with_routine: Completeness


def open_audit_file(files: Files, directory: str, cluster_id: str, node_id: int) -> DisposableFile:
    return DisposableFile(files, f"{directory}/{AUDIT_HISTORY}", f"barnabas audit {VERSION} {cluster_id} {node_id}")


class AuditPersister:
    def __init__(
        self,
        history: AuditHistory,
        file: DisposableFile,
        executor: Executor,
        has_room: Callable[[], bool],
        metadata_end_offset: int,
    ) -> None:
        """Starts to load `history` from `file`. `metadata_end_offset` is from before the node has joined the quorum.

        `executor` must have exactly one thread. While `has_room` returns False, nothing is written, so that the
        remaining disk space is left for the partitions' records.
        """
        self._history = history
        self._file = file
        self._executor = executor
        self._has_room = has_room
        self._unsaved: list[object] | None = []
        """The entries to append. None after too many, which makes the next write replace the file."""
        self._is_due = asyncio.Event()
        self._closing_offset: int | None = None
        self._has_failed = False
        started_ms = history.gap.since_ms
        history.gap = Completeness(started_ms, LOADING)
        self._task = asyncio.ensure_future(self._run(started_ms, metadata_end_offset))

    def save(self, data: msgspec.Raw) -> None:
        if self._unsaved is not None and len(self._unsaved) < UNSAVED_MAX:
            self._unsaved.append(data)
        else:
            self._unsaved = None
        self._is_due.set()

    async def close(self, metadata_end_offset: int | None) -> None:
        """Saves the history as complete, once the node makes no more changes. With None, it only stops."""
        if metadata_end_offset is not None:
            self._closing_offset = metadata_end_offset
            self._is_due.set()
            await asyncio.wait((self._task,), timeout=CLOSE_TIMEOUT_S)
        self._task.cancel()
        await asyncio.wait((self._task,))

    async def _run(self, started_ms: int, metadata_end_offset: int) -> None:
        earlier = AuditHistory()
        if reason := await self._load(earlier, metadata_end_offset):
            earlier.gap = Completeness(started_ms, reason)
        self._history.prepend(earlier)
        is_last = False
        while not is_last:
            await self._is_due.wait()
            self._is_due.clear()
            is_last = self._closing_offset is not None
            if self._has_room():
                await self._write()

    async def _load(self, earlier: AuditHistory, metadata_end_offset: int) -> str | None:
        """Reads the file into `earlier`. Returns why entries may be missing, or None if the file proves that the
        previous run has lost none.
        """
        batches, last = self._file.read_batches(), None
        decode = msgspec.msgpack.Decoder(AuditEntry | Closing).decode
        try:
            while (batch := await self._executor.run(next, batches, None)) is not None:
                for data in batch:
                    if isinstance(last := decode(data), AuditEntry):
                        earlier.add(msgspec.Raw(data), is_routine=last.is_routine)
        except (OSError, ValueError, msgspec.DecodeError) as error:
            logger.warning("the history of changes has a gap, because %s is unreadable: %s", self._file.path, error)
            self._unsaved = None
            return DAMAGED
        if last is None:
            return BEGAN
        if not isinstance(last, Closing) or last.metadata_end_offset != metadata_end_offset:
            return NOT_CLOSED
        earlier.note_gap(last.complete)
        earlier.note_gap(last.complete_with_routine, is_routine=True)
        return None

    async def _write(self) -> None:
        closing: list[object] = []
        if self._closing_offset is not None:
            find = self._history.find_completeness
            closing.append(Closing(self._closing_offset, find(with_routine=False), find(with_routine=True)))
        changed, self._unsaved = None if self._unsaved is None else self._unsaved + closing, []
        try:
            await self._executor.run(self._file.write, changed, [*self._history, *closing])
            self._has_failed = False
        except OSError as error:
            if not self._has_failed:
                logger.warning("%s cannot be written, so a restart would lose its changes: %s", self._file.path, error)
            self._has_failed = True
