"""The calls between brokers, which travel as MessagePack in the private API (`protocol/extensions/backup_api.py`).

Brokers of different releases exchange them during an upgrade, so fields may only be added, last and with defaults.
"""

from __future__ import annotations

import enum

import msgspec

from broker.backup.status import BackupError, BackupStatus
from broker.repair.history import Choices
from protocol.ids import Uuid
from storage.backup.points import Gap, PartitionKey, Range
from storage.remote.errors import StoreFullError


class Position(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A partition at the cut, as its leader reports it."""

    key: PartitionKey
    leader_epoch: int
    log_start_offset: int
    end_offset: int
    tiered_end_offset: int = -1
    """-1 unless the log is tiered."""
    clean_offset: int = -1
    """-1 unless the log is compacted. Otherwise this broker has compacted it up to here."""
    compacted_bytes: int = 0
    """The size of a compacted log."""
    committed_bytes: int = -1
    """The size of its batches between the offsets; -1 if that is unknown."""
    local_start_offset: int = -1
    """The first offset on the disk of a tiered log; -1 for other logs, and from an earlier release."""

    @property
    def is_compacted(self) -> bool:
        return self.clean_offset >= 0


class Span(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Offsets to upload."""

    start_offset: int
    end_offset: int
    is_divisible: bool = False
    """Whether a first part is of use without the rest."""
    needs_all_records: bool = False
    """Whether it is of no use if compaction has removed a record from it."""
    is_optional: bool = False
    """Whether the backup has these offsets already."""
    size: int = -1
    """Unless -1, it is of no use with another size."""
    is_repair: bool = False
    """Whether the backup's copy is damaged, so that even one with gaps is better."""


class Task(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The upload of one partition. It is done only if the log has `last_epoch` at `last_offset`, unless that is -1."""

    key: PartitionKey
    spans: tuple[Span, ...]
    last_offset: int = -1
    last_epoch: int = -1


class Outcome(enum.IntEnum):
    DONE = 0
    UNFINISHED = 1
    COMPACTED = 2
    """A span that needs all records lacks some, or one has another size than it must."""


class SpanResult(msgspec.Struct, array_like=True):
    outcome: Outcome = Outcome.UNFINISHED
    ranges: list[Range] = []
    """Consecutive ranges from the start of the span."""
    gaps: list[Gap] = []


class TaskResult(msgspec.Struct, array_like=True):
    key: PartitionKey
    spans: list[SpanResult]
    diverges_at: int = -1
    """Unless -1, the log differs from the backup, from this offset on at the latest, and nothing was uploaded."""


class Uploaded(msgspec.Struct):
    tasks: list[TaskResult] = []
    object_sizes: dict[str, int] = {}
    error: str = ""
    """The reason why the upload ended early. The results until then are valid."""
    problem: str = ""
    """The reason why a log could not be read. Usually a segment was deleted, and the next cut has no such problem."""
    is_store_full: bool = False

    def raise_error(self, prefix: str = "") -> None:
        if self.error:
            raise (StoreFullError if self.is_store_full else BackupError)(prefix + self.error)


class GetStatus(msgspec.Struct, frozen=True, tag=True):
    """Asks the coordinator for its status."""


class GetMetadataBatch(msgspec.Struct, frozen=True, tag=True):
    """Asks for the epoch and timestamp of a batch in the broker's metadata log."""

    offset: int
    incarnation: Uuid
    """That of the caller."""


class Poll(msgspec.Struct, frozen=True, tag=True):
    """Asks for a digest of the broker's positions. An idle cluster gets no further."""

    url: str
    """With the id of the secret, if there is one."""


class Pause(msgspec.Struct, frozen=True, tag=True):
    """Makes the broker record its positions, and keep its high watermarks there for at most `limit_ms`."""

    cut: Uuid
    limit_ms: int


class Resume(msgspec.Struct, frozen=True, tag=True):
    """Ends the pause, and asks for the positions."""

    cut: Uuid
    known_digest: bytes = b""
    """That of the broker's positions which the caller has."""


class Upload(msgspec.Struct, frozen=True, tag=True):
    """Starts the upload for a cut and waits for it a while. It is repeated without tasks until the result is there."""

    cut: Uuid
    number: int
    backup_id: Uuid
    tasks: list[Task] = []


Call = GetStatus | GetMetadataBatch | Poll | Pause | Resume | Upload


class Reply(msgspec.Struct, frozen=True, omit_defaults=True):
    error: str = ""
    is_race: bool = False
    status: BackupStatus | None = None
    digest: bytes = b""
    was_paused: bool = False
    """Whether the pause lasted until `Resume`."""
    positions: list[Position] = []
    uploaded: Uploaded | None = None
    metadata_batch: tuple[int, int] | None = None
    settings: dict[str, str | None] | None = None
    """In the reply to `Poll`: the broker's settings that belong to the cluster. None from an earlier release."""
    has_only_changes: bool = False
    """Whether `positions` and `removed` are the changes since `Resume.known_digest`. Earlier releases send all."""
    removed: list[PartitionKey] = []
    choices: Choices = ()
    """In the replies to `Poll` and `Resume`."""
