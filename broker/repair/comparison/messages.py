"""The messages with which one broker asks another for digests and record hashes, in the private API (`private_api.py`).

Brokers of different releases exchange them during an upgrade. So new fields may only be added at the end of a message,
and need defaults. That also holds for the result types defined in `storage/damage/`, and the way their hashes are
computed must never change.
"""

from __future__ import annotations

from enum import IntEnum, StrEnum
from typing import Annotated, Final

import msgspec

from protocol.ids import Uuid
from storage.damage.digests import LogDigests
from storage.damage.range_reader import RangeDigest, RangeRecords, UnreadableRange

QUERIES_MAX: Final = 200

type _Offset = Annotated[int, msgspec.Meta(ge=0, le=2**63 - 1)]


class QueryKind(IntEnum):
    KEPT_DIGESTS = 0
    """Asks for the log's digests, as computed by the broker's last scrub. Answering needs no disk read."""
    DIGEST = 1
    RECORDS = 2
    DIFFERENT_RECORD = 3
    """Asks for the record at an offset where the caller has found that replicas differ. The query also prompts the
    receiver to compare its own record at that offset with the other replicas' records."""


class Query(msgspec.Struct, frozen=True, array_like=True, gc=False):
    topic_id: Uuid
    partition: int
    leader_epoch: int
    kind: QueryKind
    start_offset: _Offset
    end_offset: _Offset
    """The end of the requested range. The caller knows that the records before it are committed."""


class CompareReplicas(msgspec.Struct, frozen=True, tag=True, omit_defaults=True):
    queries: Annotated[list[Query], msgspec.Meta(max_length=QUERIES_MAX)]
    max_age_s: float = 0.0
    """How old the scrubber's digests may be for the caller to accept them."""
    scrub_rate: int | None = None
    """The rate of the caller's scrub, in bytes per second, if a user requested that scrub. None for a scheduled scrub.

    One command may start scrubs on all brokers, with the same rate. If the receiver is running a scrub with this rate,
    it assumes that both scrubs come from the same command. The receiver then does not return digests from an earlier
    scrub. It answers `TryLater` until its running scrub has computed new digests.
    """


class Omission(StrEnum):
    """The reasons why some offsets could not be compared. Each value is shown to users, as "broker N: VALUE"."""

    UNSUPPORTED = "it is Apache Kafka"
    UNREACHABLE = "it does not respond"
    REFUSED = "it refuses the request"
    NOT_IN_SYNC = "a replica is not in sync"
    NO_DIGESTS = "its own pass has not read them yet"
    DELETED = "a replica no longer has them locally"
    COMPACTED = "compaction has changed them"
    DAMAGED = "a replica is damaged"
    DIFFERENT = "the replicas differ"


TEMPORARY_OMISSIONS: Final = frozenset({Omission.UNREACHABLE, Omission.NOT_IN_SYNC})


class NotInSync(msgspec.Struct, frozen=True, array_like=True, tag="not in sync", gc=False):
    """The answer to a comparison query if the replica cannot be compared.

    The replica does not exist, is in another leader epoch, or might have to truncate its log to match the leader's log.
    A read that overlaps with a truncation gets this answer too.
    """


class TryLater(msgspec.Struct, frozen=True, array_like=True, tag="later", gc=False):
    """The answer that tells the caller to repeat its comparison query later. Either the broker has read as many bytes
    as one call allows, or a running scrub will soon have the requested digests."""


class Bounds(msgspec.Struct, frozen=True, array_like=True, tag="bounds", gc=False):
    """The range of offsets in which a replica can be compared with other replicas.

    A broker answers with these bounds if a query starts outside them.
    """

    start_offset: int
    end_offset: int
    log_end_offset: int


class RemovedRecord(msgspec.Struct, frozen=True, array_like=True, tag="removed", gc=False):
    """The answer to a comparison query if retention or compaction has removed the requested record.

    This answer is given only if the record was known to differ from another replica's record.
    """


class KeptDigests(msgspec.Struct, frozen=True, array_like=True, tag="kept", gc=False):
    start_offset: int
    clean_offset: int
    """The offset up to which the log has been compacted, or 0 if it has not been compacted."""
    digests: LogDigests | None


type Result = NotInSync | TryLater | Bounds | RemovedRecord | KeptDigests | RangeDigest | RangeRecords | UnreadableRange
"""The result of one comparison query. A reply is a list with one result per query."""
