"""Counts the written and the failed records of `produce`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from client.advice import command
from client.errors import with_remedy
from commands.connecting.librdkafka import why_not_written
from commands.terminal.rows import Column, Row
from common.escaping import escape
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

COLUMNS: Final = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("records", is_number=True),
    Column("first_offset", is_number=True),
    Column("last_offset", is_number=True),
)
_UNCERTAIN_CODES: Final = (
    ErrorCode.REQUEST_TIMED_OUT,
    ErrorCode.NETWORK_EXCEPTION,
    ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.KAFKA_STORAGE_ERROR,
)
"""The errors that a broker can return after it has appended the record."""


@dataclass(slots=True)
class _Written:
    records: int = 0
    first_offset: int | None = None
    last_offset: int | None = None
    are_all_expired: bool = True


class DeliveryReport:
    """The delivery results, by partition."""

    def __init__(self, oldest_kept_ms: Mapping[str, float] | None = None, *, has_acks: bool = True) -> None:
        """`oldest_kept_ms` has the oldest timestamp within the retention of each topic, and may be filled later."""
        self._oldest_kept_ms = {} if oldest_kept_ms is None else oldest_kept_ms
        self._has_acks = has_acks
        self.failed = 0
        self._unknown = 0
        """How many of the failed records a broker may have written nevertheless."""
        self.cause = ""
        """The reason why the first failed record was not written."""
        self._written: defaultdict[tuple[str, int], _Written] = defaultdict(_Written)

    def count(self, error: Any, message: Any) -> None:
        """Counts one written or failed record. This is librdkafka's delivery callback."""
        if error is not None:
            self.failed += 1
            if not _is_rejection(error):
                self._unknown += 1
            self.cause = self.cause or _cause(error, message)
            return
        where, offset = (message.topic(), message.partition()), message.offset()
        written = self._written[where]
        written.records += 1
        if written.are_all_expired:
            written.are_all_expired = 0 < message.timestamp()[1] < self._oldest_kept_ms.get(where[0], 0)
        if offset is not None and offset >= 0:  # With acks=0 the offset is unknown.
            if written.first_offset is None or offset < written.first_offset:
                written.first_offset = offset
            if written.last_offset is None or offset > written.last_offset:
                written.last_offset = offset

    def rows(self) -> Iterator[Row]:
        for (topic, partition), written in sorted(self._written.items()):
            yield {
                "topic": topic,
                "partition": partition,
                "records": written.records,
                "first_offset": written.first_offset,
                "last_offset": written.last_offset,
            }

    def find_expired(self) -> list[TopicPartition]:
        """Returns the partitions in which even the newest written record has already expired."""
        return [TopicPartition(*where) for where, written in self._written.items() if written.are_all_expired]

    def describe_failure(self) -> str:
        verb = "acknowledged" if self._unknown else "written"
        return f"{_records_were(self.failed)} not {verb}: {escape(self.cause)}"

    def describe_progress(self, pending: int) -> str | None:
        """Says what a command that stops halfway has done, or returns None if it cannot have written anything.

        `pending` is the number of records without a delivery result.
        """
        sent = sum(each.records for each in self._written.values())
        acknowledged = sent if self._has_acks else 0
        unknown = self._unknown + pending + sent - acknowledged
        if not (acknowledged or unknown):
            return None
        return (
            f"{_records_were(acknowledged)} acknowledged, and {unknown} {'has' if unknown == 1 else 'have'} an "
            "unknown outcome. Writing the same input again can duplicate them."
        )


def _records_were(count: int) -> str:
    return "1 record was" if count == 1 else f"{count} records were"


def _is_rejection(error: Any) -> bool:
    """Whether a failed record is certain not to be in the log. After a timeout or an interruption, it may be."""
    code = error.code()
    if code > 0:  # a broker's error
        return code not in _UNCERTAIN_CODES
    return code in (error._AUTHENTICATION, error._UNKNOWN_TOPIC, error._UNKNOWN_PARTITION)


def _cause(error: Any, message: Any) -> str:
    cause = with_remedy(why_not_written(error, message))
    # librdkafka hides the errors of the broker that it retried.
    return (
        f"{cause}; `{command('doctor')}` can help to find the cause" if error.code() == error._MSG_TIMED_OUT else cause
    )
