"""Counts the written and the failed records of `produce`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from client.advice import command
from client.errors import with_remedy
from commands.connecting.librdkafka import why_not_written
from commands.terminal.rows import Column, Row
from protocol.ids import TopicPartition

COLUMNS: Final = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("records", is_number=True),
    Column("first_offset", is_number=True),
    Column("last_offset", is_number=True),
)


class DeliveryReport:
    """The delivery results, by partition."""

    def __init__(self) -> None:
        self.failed = 0
        self.cause = ""
        """The reason why the first failed record was not written."""
        self._written: dict[TopicPartition, tuple[int, int | None, int | None]] = {}

    def count(self, error: Any, message: Any) -> None:
        """Counts one written or failed record. This is librdkafka's delivery callback."""
        if error is not None:
            self.failed += 1
            self.cause = self.cause or _cause(error, message)
            return
        where = TopicPartition(message.topic(), message.partition())
        offset = message.offset()
        at = offset if offset is not None and offset >= 0 else None  # With acks=0 the offset is unknown.
        records, first, last = self._written.get(where, (0, at, at))
        known = [each for each in (first, last, at) if each is not None]
        self._written[where] = (records + 1, min(known, default=None), max(known, default=None))

    def rows(self) -> Iterator[Row]:
        for where in sorted(self._written):
            records, first, last = self._written[where]
            yield {**where._asdict(), "records": records, "first_offset": first, "last_offset": last}


def _cause(error: Any, message: Any) -> str:
    cause = with_remedy(why_not_written(error, message))
    # librdkafka hides the errors of the broker that it retried.
    return (
        f"{cause}; `{command('doctor')}` can help to find the cause" if error.code() == error._MSG_TIMED_OUT else cause
    )
