"""The loop that polls records and writes them to the output.

Output is flushed as soon as no more records are available. A group's offsets are stored only for records that were
written. A record written to a pipe counts as written, even if the program at the other end never uses it, as with
`| head`.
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
from commands.connecting.librdkafka import as_client_errors, is_refusal, library, text_of, warn
from commands.records.standalone_consumer import ReadRefusedError, StandaloneConsumer
from common.escaping import escape
from protocol.ids import TopicPartition

SLICE_S: Final = 0.2
"""The time limit for one blocking call into librdkafka. Python's signal handlers cannot run during such a call."""
PENDING_BYTES_MAX: Final = 1 << 16
KEPT_BYTES: Final = 48 << 20


class ReadLoop:
    """The base class of the loops that poll and print records.

    A loop runs until a signal arrives or a limit is reached. Subclasses add more stop conditions.
    """

    def __init__(
        self,
        settings: dict[str, Any],
        maximum: int | None = None,
        timeout_s: float | None = None,
        client: Client | None = None,
    ) -> None:
        """Opens the consumer. `maximum` limits the number of records, and `timeout_s` limits the idle time.

        If `client` is given, the loop uses it to read the partitions without a consumer group, and closes it at the
        end.
        """
        self.count = 0
        self.stopped_by: int | None = None
        """The signal that has ended the reading."""
        self._library = library()
        self._maximum = maximum
        self._timeout_s = timeout_s
        self._pending: list[bytes] = []
        self._pending_bytes = 0
        self._has_caught_up = False
        """Whether the latest poll found no backlog of fetched records."""
        self._seen: dict[TopicPartition, int] = {}
        self._client = client
        self._refusal: ReadRefusedError | None = None
        """The authentication or authorization failure, if any."""
        self._group: str | None = settings.get("group.id")
        self._consumer: Any
        self._poll: Callable[[float], Records | Any | None]
        """The function that polls the consumer.

        It returns the next records, or None if there are none. For an error, it returns an object with the methods of a
        librdkafka message.
        """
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
        """Makes the given signals stop the read loop gracefully: the loop writes pending records and leaves the group.
        A second signal terminates the process.
        """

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
            self._has_caught_up = found is None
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
        """Returns the subset of `records` to print. Subclasses override this to apply limits such as end offsets."""
        return records

    def text_of(self, records: Records) -> bytes:
        """Formats records. Raises ClientError if one cannot be printed."""
        raise NotImplementedError

    def is_over(self) -> bool:
        """Whether the loop should stop reading. Subclasses override this to add their stop conditions."""
        return False

    def ends_with(self, message: Any) -> bool:
        """Prints the error in a librdkafka message, and returns whether reading must stop.

        Reading stops at a corrupt record, as in Kafka. Raises ClientError for a permanent error.
        """
        error = message.error()
        if is_refusal(error):
            raise self.refusal(error, message.topic())
        if error.fatal():
            raise ClientError(escape(error.str()))
        warn(error)
        return bool(error.code() == self._library.KafkaError._BAD_MSG)

    def refusal(self, error: Any, topic: str | None = None) -> ReadRefusedError:
        """Converts a librdkafka error into a ReadRefusedError. If a permission is missing, the error's message names
        that permission.
        """
        return ReadRefusedError(error.code(), escape(text_of(error)), "read", topic=topic, group=self._group)

    def _on_error(self, error: Any) -> None:
        """librdkafka's callback for connection errors."""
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
            for index in range(len(records)):  # Print the records before the bad one.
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
        """Gives the consumer the offsets that it may commit. They cover only records already written to the output."""
        for where, offset in self._seen.items():
            # If the partition has been reassigned, its new owner reads the records again.
            with suppress(self._library.KafkaException):
                self._consumer.store_offsets(offsets=[self._library.TopicPartition(*where, offset)])
        self._seen.clear()


def _keep_freed_memory() -> None:
    """Makes glibc reuse freed memory instead of returning it to the kernel.

    Otherwise the kernel zeroes new pages for every fetch response, which costs a third of the CPU time.

    glibc adapts to the program: after it has freed a large block, it keeps up to twice the block's size in free memory.
    So this function allocates and frees one large block, without writing to it.
    """
    bytes(KEPT_BYTES // 2)


def _is_pipe_closed(output: BinaryIO) -> bool:
    """Whether the reader of the output pipe has closed it, as `| head` does.

    Without this check, the command would notice only when it writes the next record.
    """
    try:
        looked = select.poll()
        looked.register(output, select.POLLOUT)  # macOS reports only the requested events.
    except OSError:  # It has no file descriptor.
        return False
    return any(event & (select.POLLERR | select.POLLHUP) for _, event in looked.poll(0))


MESSAGES_MAX: Final = 1000


class GroupPoller:
    def __init__(self, consumer: Any) -> None:
        self._consumer = consumer
        self._found: deque[Records | Any] = deque()

    def poll(self, timeout_s: float) -> Records | Any | None:
        """Returns the next records, or a librdkafka message that carries an error.

        Returns None if nothing arrives in time.
        """
        if not self._found:
            # librdkafka waits until it has the requested number of messages.
            messages = self._consumer.consume(MESSAGES_MAX if timeout_s == 0 else 1, timeout_s)
            for (is_record, topic, partition, timestamp_type), those in groupby(messages, _kind):
                if is_record:
                    self._found.append(MessageRecords(TopicPartition(topic, partition), timestamp_type, list(those)))
                else:
                    self._found.extend(those)
        return self._found.popleft() if self._found else None


def _kind(message: Any) -> tuple[bool, str, int, int]:
    return message.error() is None, message.topic(), message.partition(), message.timestamp()[0]
