"""The state of one of a journal's two files: where the next block goes, and whose entries are live."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from protocol.ids import TopicPartition
from storage.directory_names import log_name
from storage.files import File
from storage.journal.format import FIRST_BLOCK
from storage.journal.live_paths import LivePaths
from storage.log import Log, LogEnd
from storage.segment import LOG, Segment, file_name

if TYPE_CHECKING:
    from broker.replication.replica import Replica


def release_key(name: TopicPartition) -> str:
    """Returns the name by which a partition is released. Most Macs ignore the letter case of folders."""
    return log_name(name).lower()


@dataclass(slots=True)
class JournaledLog:
    replica: Replica
    end: LogEnd
    """The end of the log's last entry. This keeps its segment's file open; a flush has synced all earlier segments."""


class JournalFile:
    def __init__(self, log_dir: str, descriptors: list[File], salt: bytes, live_paths: LivePaths) -> None:
        self.writer, *self.idle_descriptors = descriptors
        """Each running sync has a descriptor of its own, because Linux reports a write error once to each."""
        self.salt = salt
        self.position = FIRST_BLOCK
        self.synced_position = FIRST_BLOCK
        self.is_full = False
        self.logs: dict[Log, JournaledLog] = {}
        self.release_keys: set[str] = set()
        self.unerased_end = FIRST_BLOCK
        """The end of the blocks that have been written since the file was last filled with zeros."""
        self.unerased_since_s: float | None = None
        self._log_dir = log_dir
        self._live_paths = live_paths
        self._segments: list[tuple[Segment, str]] = []

    def add_entry(self, replica: Replica, end: LogEnd) -> None:
        """Notes an entry that ends at `end`. Call this before the entry is written."""
        log = end.log
        journaled = self.logs.get(log)
        if journaled is None or journaled.end.segment is not end.segment:
            path = f"{self._log_dir}/{log_name(log.topic_partition)}/{file_name(end.segment.base_offset, LOG)}"
            self._segments.append((end.segment, path))
            self._live_paths.add(path)
            end.segment.journal_files += 1
        if journaled is None:
            self.logs[log] = JournaledLog(replica, end)
            self.release_keys.add(release_key(log.topic_partition))
        else:
            journaled.replica, journaled.end = replica, end

    def find_entry_start(self, end: LogEnd) -> int:
        """Returns the position in the segment at which a log's next entry begins.

        An entry may continue one that is not synced yet, because both are in this file: the later sync covers the
        earlier block too, and a replay applies no block after a torn one.
        """
        journaled = self.logs.get(end.log)
        if journaled is None or journaled.end.segment is not end.segment:
            return end.synced_position
        return max(end.synced_position, journaled.end.position)

    def on_voided(self, new_salt: bytes) -> None:
        for segment, path in self._segments:
            self._live_paths.remove(path)
            segment.journal_files -= 1
        self._segments, self.logs, self.release_keys = [], {}, set()
        self.salt = new_salt
        self.position = self.synced_position = FIRST_BLOCK
        self.is_full = False
