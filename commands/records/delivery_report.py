"""Counts the written and the failed records of `produce`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from typing import Any, Final

from client.advice import command
from client.errors import with_remedy
from commands.connecting.librdkafka import why_not_written
from commands.terminal.rows import Column, Row

COLUMNS: Final = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("records", is_number=True),
    Column("first_offset", is_number=True),
    Column("last_offset", is_number=True),
)


@dataclass(slots=True)
class _Written:
    records: int = 0
    first_offset: int | None = None
    last_offset: int | None = None


class DeliveryReport:
    """The delivery results, by partition."""

    def __init__(self) -> None:
        self.failed = 0
        self.cause = ""
        """The reason why the first failed record was not written."""
        self._written: defaultdict[tuple[str, int], _Written] = defaultdict(_Written)

    def count(self, error: Any, message: Any) -> None:
        """Counts one written or failed record. This is librdkafka's delivery callback."""
        if error is not None:
            self.failed += 1
            self.cause = self.cause or _cause(error, message)
            return
        where, offset = (message.topic(), message.partition()), message.offset()
        written = self._written[where]
        written.records += 1
        if offset is not None and offset >= 0:  # With acks=0 the offset is unknown.
            if written.first_offset is None or offset < written.first_offset:
                written.first_offset = offset
            if written.last_offset is None or offset > written.last_offset:
                written.last_offset = offset

    def rows(self) -> Iterator[Row]:
        for topic, partition in sorted(self._written):
            yield {"topic": topic, "partition": partition, **asdict(self._written[topic, partition])}


def _cause(error: Any, message: Any) -> str:
    cause = with_remedy(why_not_written(error, message))
    # librdkafka hides the errors of the broker that it retried.
    return (
        f"{cause}; `{command('doctor')}` can help to find the cause" if error.code() == error._MSG_TIMED_OUT else cause
    )
