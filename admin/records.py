"""Records as the commands produce and print them."""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec


class ProducerRecord(msgspec.Struct, frozen=True, gc=False):
    """A record to write.

    A field that is None may be filled in later, with a command-line option, the partitioner's choice or the current
    time. As a `Struct`, it is several times faster to create and read than a named tuple.
    """

    value: bytes | None
    key: bytes | None = None
    headers: list[tuple[str, bytes | None]] = []
    topic: str | None = None
    partition: int | None = None
    timestamp: int | None = None
    line: int | None = None
    """The record's line number in the input, for error messages.

    If None, error messages give the record's position among the records instead.
    """

    def count_bytes(self) -> int:
        """Returns the size of the key, the value and the headers, without the overhead of their encoding."""
        size = len(self.value or b"") + len(self.key or b"")
        for name, value in self.headers:
            size += len(name) + len(value or b"")
        return size

    def place(self, number: int) -> str:
        return f"Line {self.line}" if self.line else f"Record {number}"


CREATE_TIME: Final = 1
LOG_APPEND_TIME: Final = 2


class ConsumerRecord(NamedTuple):
    partition: int
    offset: int
    timestamp_type: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]
    topic: str = ""
    deliveries: int | None = None
