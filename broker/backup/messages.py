"""The calls that brokers make to each other for the backup. They are sent as MessagePack through the private API
(`protocol/extensions/private_api.py`).

Brokers of different releases exchange these calls during an upgrade, so existing fields must stay as they are. New
fields must come last and have defaults.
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
    """A partition's log offsets at the time of a backup point, as the partition's leader reports them."""

    key: PartitionKey
    leader_epoch: int
    log_start_offset: int
    end_offset: int
    tiered_end_offset: int = -1
    """The offset up to which the log has been copied to tiered storage; -1 if the log is not tiered."""
    clean_offset: int = -1
    """The offset up to which this broker has compacted the log; -1 if the log is not compacted."""
    compacted_bytes: int = 0
    """The log's size in bytes. Only set for a compacted log."""
    committed_bytes: int = -1
    """The size of a compacted log's batches between its first local offset and `end_offset`; -1 if unknown."""
    local_start_offset: int = -1
    """The first offset that a tiered log still has on the local disk. It is -1 if the log is not tiered."""

    @property
    def is_compacted(self) -> bool:
        return self.clean_offset >= 0


class Span(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A range of a partition's offsets to upload."""

    start_offset: int
    end_offset: int
    is_divisible: bool = False
    """Whether the upload is kept even if it covers only part of this offset range. The uploaded part must begin at the
    start of the range."""
    needs_all_records: bool = False
    """Whether the upload must be discarded if compaction has removed a record from this offset range."""
    is_optional: bool = False
    """Whether this offset range is a re-upload. The backup already has these offsets, so it does no harm if the upload
    fails.
    """
    size: int = -1
    """The expected size of this offset range in bytes, or -1 for any size. The upload is discarded if its size
    differs.
    """
    is_repair: bool = False
    """Whether this offset range is uploaded to replace a damaged copy in the backup. The upload is then kept even if it
    has gaps."""


class Task(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The offset ranges (spans) to upload for one partition.

    `last_offset` and `last_epoch` identify the last record in the partition's backup. The spans are uploaded only if
    the log has the same leader epoch at that offset. Equal epochs show that the log and the backup have not diverged. A
    `last_offset` of -1 skips this check.
    """

    key: PartitionKey
    spans: tuple[Span, ...]
    last_offset: int = -1
    last_epoch: int = -1


class Outcome(enum.IntEnum):
    DONE = 0
    UNFINISHED = 1
    COMPACTED = 2
    """The upload is unusable, because compaction has removed records from the requested offset range.

    This outcome occurs in only two cases:

    - `Span.needs_all_records` is set.
    - The offset range now holds fewer bytes than expected (`Span.size`).
    """


class SpanResult(msgspec.Struct, array_like=True):
    outcome: Outcome = Outcome.UNFINISHED
    ranges: list[Range] = []
    """The offset ranges that were uploaded. They are consecutive, and the first begins at the start of the requested
    range (the span).
    """
    gaps: list[Gap] = []


class TaskResult(msgspec.Struct, array_like=True):
    key: PartitionKey
    spans: list[SpanResult]
    diverges_at: int = -1
    """An offset from which the log differs from the backup, or -1 if no difference was found. If there is a difference,
    nothing was uploaded.
    """


class Uploaded(msgspec.Struct):
    tasks: list[TaskResult] = []
    object_sizes: dict[str, int] = {}
    error: str = ""
    """The reason why the upload ended early, or an empty string. The results for the data uploaded before the error are
    still valid.
    """
    problem: str = ""
    """Why a log could not be read. Usually a segment was deleted during the upload, and the next attempt succeeds."""
    is_store_full: bool = False

    def raise_error(self, prefix: str = "") -> None:
        if self.error:
            raise (StoreFullError if self.is_store_full else BackupError)(prefix + self.error)


class GetStatus(msgspec.Struct, frozen=True, tag=True):
    """Asks the backup coordinator for the backup's status."""


class GetMetadataBatch(msgspec.Struct, frozen=True, tag=True):
    """Asks for the epoch and timestamp of a batch in the broker's metadata log."""

    offset: int
    incarnation: Uuid
    """The caller's incarnation id."""


class Poll(msgspec.Struct, frozen=True, tag=True):
    """Asks a broker for a digest of its log positions.

    If no broker's digest has changed, the cluster is idle, and the backup coordinator need not collect the positions.
    """

    url: str
    """The backup URL that the backup coordinator uses, followed by the id of the encryption secret if there is one."""


class Pause(msgspec.Struct, frozen=True, tag=True):
    """Asks the broker to record its log positions for a backup point.

    The broker also stops its high watermarks from advancing, for at most `limit_ms`.
    """

    cut: Uuid
    limit_ms: int


class Resume(msgspec.Struct, frozen=True, tag=True):
    """Asks the broker to let its high watermarks advance again.

    The broker also reports the log positions that it recorded at `Pause`.
    """

    cut: Uuid
    known_digest: bytes = b""
    """The digest of the last position report that the caller received from this broker. It lets the broker reply with
    only the changes since that report.
    """


class Upload(msgspec.Struct, frozen=True, tag=True):
    """Asks the broker to upload its records for a backup point.

    The broker replies after a short wait even if the upload is still running. The caller then polls for the result by
    repeating the call with an empty list of tasks.
    """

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
    """Whether the broker's high watermarks were still paused when `Resume` arrived. False means that they may have
    advanced since `Pause`.
    """
    positions: list[Position] = []
    uploaded: Uploaded | None = None
    metadata_batch: tuple[int, int] | None = None
    settings: dict[str, str | None] | None = None
    """This broker's values for settings such as retention, which should be equal on all nodes. The backup stores the
    values in order to configure restored nodes.

    This field is set only in the reply to `Poll`.
    """
    has_only_changes: bool = False
    """Whether `positions` and `removed` hold only the changes since the earlier report that `Resume.known_digest`
    identifies.
    """
    removed: list[PartitionKey] = []
    choices: Choices = ()
    """The partitions whose replicas have diverged, each with the replica that was chosen to be kept (choices.py). Set
    in the replies to `Poll` and `Resume`.
    """
