"""The loop that polls records and writes them to the output.

Output is flushed as soon as no more records are available. A group's offsets are stored only for records that were
written. A record written to a pipe counts as written, even if the program at the other end never uses it, as with
`| head`.
"""

from __future__ import annotations

import select
import signal
import time
from typing import BinaryIO, Final, Self

from admin.columns import Records
from client.errors import ClientError
from commands.connecting.librdkafka import warn_of_error
from commands.records.record_source import EndOfPartition, FailureKind, ReadFailure, ReadRefusedError, RecordSource
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

SLICE_S: Final = 0.2
"""The time limit for one blocking call into librdkafka. Python's signal handlers cannot run during such a call."""
PENDING_BYTES_MAX: Final = 1 << 16
KEPT_BYTES: Final = 48 << 20


class ReadLoop[Source: RecordSource]:
    """The base class of the loops that poll and print records.

    A loop runs until a signal arrives or a limit is reached. Subclasses add more stop conditions. Use a loop in a
    `with` statement, which closes its source: a thread of librdkafka that outlives Python can hang the process.
    """

    def __init__(self, source: Source, maximum: int | None = None, timeout_s: float | None = None) -> None:
        """`maximum` limits the number of records, and `timeout_s` limits the idle time."""
        self.count = 0
        self.stopped_by: int | None = None
        """The signal that has ended the reading."""
        self._source = source
        self._maximum = maximum
        self._timeout_s = timeout_s
        self._pending: list[bytes] = []
        self._pending_bytes = 0
        self._has_caught_up = False
        """Whether the latest poll found no backlog of fetched records."""
        self._seen: dict[TopicPartition, int] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *details: object) -> None:
        self._source.close()

    @property
    def is_cut_short(self) -> bool:
        """Whether a signal or the maximum number of records has ended the reading."""
        return self.stopped_by is not None or (self._maximum is not None and self.count >= self._maximum)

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
        while not self.is_cut_short and not self.is_over():
            found = self._source.poll(0)
            self._has_caught_up = found is None
            if found is None:
                self._write_out(output)
                found = self._source.poll(SLICE_S if self._timeout_s is None else min(SLICE_S, self._timeout_s))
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
            elif isinstance(found, EndOfPartition):
                self.on_end(found)
            elif self.ends_with(found):
                break

    def wanted(self, records: Records) -> Records:
        """Returns the subset of `records` to print. Subclasses override this to apply limits such as end offsets."""
        return records

    def text_of(self, records: Records) -> bytes:
        """Formats records. Raises ClientError if one cannot be printed."""
        raise NotImplementedError

    def is_over(self) -> bool:
        """Whether the loop should stop reading. Subclasses override this to add their stop conditions."""
        return False

    def on_end(self, end: EndOfPartition) -> None:
        """Called when a partition has no more records for now."""

    def ends_with(self, failure: ReadFailure) -> bool:
        """Reports a failure, and returns whether reading must stop.

        Reading stops at a corrupt record, as in Kafka. Raises ClientError if a topic may not be read.
        """
        if failure.kind is FailureKind.DENIED:
            raise ReadRefusedError(
                ErrorCode.TOPIC_AUTHORIZATION_FAILED, failure.text, "read", topic=failure.partition.topic
            )
        warn_of_error(failure.text)
        return failure.kind is FailureKind.CORRUPT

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
        self._source.store_offsets(self._seen)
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
