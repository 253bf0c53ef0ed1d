"""Reads records by the client library and writes them out, from the first to the last.

What is printed goes out at once when no more records are at hand. Offsets of a group are stored only for records that
were written out, so that a reader who goes away (`| head`) loses nothing.
"""

from __future__ import annotations

import select
import signal
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from itertools import groupby
from typing import Any, BinaryIO, Final

from admin.columns import MessageRecords, Records
from client.client import Client
from client.errors import ClientError
from client.escaping import escape
from commands.kafka.librdkafka import as_client_errors, is_refusal, library, text_of, warn
from commands.records.standalone_consumer import ReadRefusedError, StandaloneConsumer
from protocol.ids import TopicPartition

SLICE_S: Final = 0.2
"""A wait in the library lets signals through after so long."""
PENDING_BYTES_MAX: Final = 1 << 16
KEPT_BYTES: Final = 48 << 20


class ReadLoop:
    """Reads until it is stopped, or one of its limits is reached. What else ends it is for subclasses to say."""

    def __init__(
        self,
        settings: dict[str, Any],
        maximum: int | None = None,
        timeout_s: float | None = None,
        client: Client | None = None,
    ) -> None:
        """`maximum` is a number of records, `timeout_s` how long none may come. With a client, partitions are read
        without a group; it is closed in the end."""
        self.count = 0
        self.stopped_by: int | None = None
        """The signal that has ended the reading."""
        self._library = library()
        self._maximum = maximum
        self._timeout_s = timeout_s
        self._pending: list[bytes] = []
        self._pending_bytes = 0
        self._seen: dict[TopicPartition, int] = {}
        self._client = client
        self._refusal: ReadRefusedError | None = None
        """Why a node does not let the client in."""
        self._group: str | None = settings.get("group.id")
        self._consumer: Any
        self._poll: Callable[[float], Records | Any | None]
        """Returns records, or an error with the methods that the library's messages have."""
        self._open(settings, client)

    def _open(self, settings: dict[str, Any], client: Client | None) -> None:
        if client is not None:
            self._consumer = StandaloneConsumer(client, settings)
            self._poll = self._consumer.poll
        else:
            own = {"enable.auto.offset.store": False, "error_cb": self._on_error}
            with as_client_errors():
                self._consumer = self._library.Consumer({**settings, **own})
            self._poll = GroupPoller(self._consumer).poll

    def stop_at(self, *numbers: signal.Signals) -> None:
        """Has signals end the reading. What is at hand is still written, and the group is left. A second signal ends
        the process."""

        def stop(number: int, _: object) -> None:
            self.stopped_by = number
            signal.signal(number, signal.SIG_DFL)

        for each in numbers:
            signal.signal(each, stop)

    def run(self, output: BinaryIO) -> None:
        _keep_freed_memory()
        try:
            self._read(output)
        except ClientError:
            self._write_out(output)
            raise
        self._write_out(output)

    def _read(self, output: BinaryIO) -> None:
        last_s = time.monotonic()
        while self.stopped_by is None and (self._maximum is None or self.count < self._maximum) and not self.is_over():
            found = self._poll(0)
            if found is None:
                self._write_out(output)
                found = self._poll(SLICE_S if self._timeout_s is None else min(SLICE_S, self._timeout_s))
            if self._refusal is not None:
                raise self._refusal
            if found is None:
                if _is_pipe_closed(output):
                    raise BrokenPipeError
                if self._timeout_s is not None and time.monotonic() - last_s > self._timeout_s:
                    break
            elif isinstance(found, Records):
                last_s = time.monotonic()
                self._take(self.wanted(found))
                if self._pending_bytes > PENDING_BYTES_MAX:
                    self._write_out(output)
            elif self.ends_with(found):
                break

    def close(self) -> None:
        self._consumer.close()
        if self._client is not None:
            self._client.close()

    def wanted(self, records: Records) -> Records:
        """Returns the first of the records, as far as they are to be read."""
        return records

    def text_of(self, records: Records) -> bytes:
        """Returns what is printed for records. Raises ClientError if one cannot be printed."""
        raise NotImplementedError

    def is_over(self) -> bool:
        """Tells whether enough has been read."""
        return False

    def ends_with(self, message: Any) -> bool:
        """Prints an error. Returns whether nothing more is to be read: as in Kafka, nobody reads past a damaged
        record. Raises ClientError for what does not pass."""
        error = message.error()
        if is_refusal(error):
            raise self.refusal(error, message.topic())
        if error.fatal():
            raise ClientError(escape(error.str()))
        warn(error)
        return bool(error.code() == self._library.KafkaError._BAD_MSG)

    def refusal(self, error: Any, topic: str | None = None) -> ReadRefusedError:
        """Returns what an error says, and the right that is missing if it is that."""
        return ReadRefusedError(error.code(), escape(text_of(error)), "read", topic=topic, group=self._group)

    def _on_error(self, error: Any) -> None:
        """Takes in what went wrong with a connection. It is a callback of the library."""
        if is_refusal(error):
            self._refusal = self.refusal(error)
        else:
            warn(error)

    def _take(self, records: Records) -> None:
        if self._maximum is not None:
            records = records.part(0, self._maximum - self.count)
        if not records:
            return
        try:
            text = self.text_of(records)
        except ClientError:
            if len(records) == 1:
                self.count += 1
                raise
            for index in range(len(records)):  # Those before the bad one are printed.
                self._take(records.part(index, index + 1))
            return
        self.count += len(records)
        if text:
            self._pending.append(text)
            self._pending_bytes += len(text)
        self._seen[records.partition] = records.next_offset

    def _write_out(self, output: BinaryIO) -> None:
        if self._pending:
            output.write(b"".join(self._pending))
            output.flush()
            self._pending.clear()
            self._pending_bytes = 0
        self._store()

    def _store(self) -> None:
        """Tells the group about the records that are written out."""
        for where, offset in self._seen.items():
            # A partition that another member has by now is that member's to read again.
            with suppress(self._library.KafkaException):
                self._consumer.store_offsets(offsets=[self._library.TopicPartition(*where, offset)])
        self._seen.clear()


def _keep_freed_memory() -> None:
    """Keeps glibc from giving the memory of each answer back to the system, which would clear it for the next one.
    That costs a third of the processor time. glibc keeps twice the largest block that was freed; this one is never
    touched."""
    bytes(KEPT_BYTES // 2)


def _is_pipe_closed(output: BinaryIO) -> bool:
    """Tells whether the reader of the output has gone (`| head`), which a write would only find out with the next
    record."""
    try:
        looked = select.poll()
        looked.register(output, select.POLLOUT)  # macOS looks at nothing that it is not asked for.
    except OSError:  # It is no file of the system.
        return False
    return any(event & (select.POLLERR | select.POLLHUP) for _, event in looked.poll(0))


MESSAGES_MAX: Final = 1000


class GroupPoller:
    def __init__(self, consumer: Any) -> None:
        self._consumer = consumer
        self._found: deque[Records | Any] = deque()

    def poll(self, timeout_s: float) -> Records | Any | None:
        """Returns the next records, or a message with an error, if any come in time."""
        if not self._found:
            # The library waits until it has as many messages as were asked for.
            messages = self._consumer.consume(MESSAGES_MAX if timeout_s == 0 else 1, timeout_s)
            for (is_record, topic, partition, timestamp_type), those in groupby(messages, _kind):
                if is_record:
                    self._found.append(MessageRecords(TopicPartition(topic, partition), timestamp_type, list(those)))
                else:
                    self._found.extend(those)
        return self._found.popleft() if self._found else None


def _kind(message: Any) -> tuple[bool, str, int, int]:
    return message.error() is None, message.topic(), message.partition(), message.timestamp()[0]
