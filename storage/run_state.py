"""The content of a log directory's run state file. `broker/node/run_state.py` explains what it proves."""

from __future__ import annotations

import msgspec

from protocol.extensions.files import RUN_STATE
from protocol.ids import TopicPartition, Uuid
from storage.files import Files, ReadableFiles


class SyncedTopics(msgspec.Struct, frozen=True):
    """The set of topics that are synced to disk before each acknowledgement.

    If `by_default` is true, all topics are synced except those in `exceptions`. Otherwise only the topics in
    `exceptions` are synced.
    """

    by_default: bool = False
    exceptions: frozenset[str] = frozenset()

    def __contains__(self, topic: str) -> bool:
        return self.by_default != (topic in self.exceptions)


class PendingRegistration(msgspec.Struct, frozen=True):
    """Identifies a process that is about to register, and so does not know its broker epoch yet."""

    incarnation: Uuid
    page_cache_id: str | None


class JournalState(msgspec.Struct, frozen=True):
    """Names the log directory's journal, and the topics that are complete once it has been replayed."""

    id: Uuid
    synced: SyncedTopics


class RunState(msgspec.Struct, frozen=True, omit_defaults=True):
    """The content of the run state file, which a running broker keeps in each log directory. After an unclean shutdown,
    the next start uses it to tell which logs have lost no records."""

    broker_epoch: int
    page_cache_id: str | None
    synced: SyncedTopics
    """Empty while there is a journal, because a release that cannot replay it would take the topics for complete."""
    damaged: tuple[TopicPartition, ...] = ()
    """The logs in which an earlier startup of the broker found a loss of records.

    That startup also repaired these logs, and a repair can erase the signs of the loss. So the loss is remembered here.
    """
    pending: PendingRegistration | None = None
    crashes_ms: tuple[int, ...] = ()
    """The times of the broker's most recent restarts after a crash. A clean shutdown empties the list.

    These times are only reported. They do not affect which logs count as intact.
    """
    journal: JournalState | None = None

    def with_journal(self, journal_id: Uuid) -> RunState:
        return msgspec.structs.replace(self, synced=SyncedTopics(), journal=JournalState(journal_id, self.synced))

    def without_journal(self) -> RunState:
        """Returns the state for the time when the segments have all of the journal's records."""
        if self.journal is None:
            return self
        return msgspec.structs.replace(self, synced=self.journal.synced, journal=None)

    def encode(self) -> bytes:
        return msgspec.json.encode(self, order="deterministic")


def read_run_state(files: ReadableFiles, log_dir: str) -> RunState | None:
    """Returns a log directory's run state, or None if the file is missing or unreadable."""
    try:
        return msgspec.json.decode(files.read_bytes(f"{log_dir}/{RUN_STATE}"), type=RunState)
    except OSError, msgspec.DecodeError:
        return None


def write_run_state(files: Files, log_dir: str, state: RunState) -> None:
    files.write_atomically(f"{log_dir}/{RUN_STATE}", state.encode())
