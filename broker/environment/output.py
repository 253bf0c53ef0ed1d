"""Non-blocking standard output and standard error, written by a background thread.

The program that reads the output may stall: Ctrl-S in a terminal, `| less`, a hung log collector, a full disk. A node
that waited for it would stall all its clients. So lines are queued in a bounded buffer. On overflow they are dropped,
and a notice says how many. Written lines are complete and in order.

Like `broker/process/processes.py`, this module is used by the command that runs a node, and is not part of the node
itself. It is not simulated and has its own thread.
"""

from __future__ import annotations

import atexit
import errno
import io
import os
import select
import sys
import threading
from collections import deque
from collections.abc import Callable
from typing import Final

WAITING_BYTES_MAX: Final = 1 << 20
CHUNK_BYTES: Final = 1 << 16
RETRY_S: Final = 1.0
DRAIN_TIMEOUT_S: Final = 2.0
"""How long an exiting process waits to flush its output, if the program that reads the output has stalled."""


class NonBlockingOutput(io.TextIOBase):
    """A text stream whose `write` never blocks. A background thread writes each line once it is complete."""

    def __init__(self, fd: int) -> None:
        self.format_gap: Callable[[int], str] = _format_gap
        """A function that takes the number of dropped output lines, and returns the notice to write instead."""
        self._fd = fd
        self._changed = threading.Condition()
        self._unfinished = ""
        self._lines: deque[bytes] = deque()
        self._waiting_bytes = 0
        """The number of bytes that are queued or being written."""
        self._left_out = 0
        self._written_bytes = 0
        self._is_refused = False
        """Whether the last write to the file descriptor failed. If so, `drain` does not wait for the queued output."""
        self._is_stopped = False
        self._thread = threading.Thread(target=self._run, name="output", daemon=True)
        self._thread.start()

    # The TextIO interface.

    @property
    def encoding(self) -> str:  # type: ignore[override]
        return "utf-8"

    def fileno(self) -> int:
        return self._fd

    def isatty(self) -> bool:
        return os.isatty(self._fd)

    def writable(self) -> bool:
        return True

    def write(self, text: str) -> int:
        with self._changed:
            whole, newline, self._unfinished = (self._unfinished + text).rpartition("\n")
            if newline:
                self._add((whole + newline).encode(errors="backslashreplace"))
        return len(text)

    def drain(self, timeout_s: float = DRAIN_TIMEOUT_S) -> None:
        """Waits until all queued output is written. Gives up if nothing could be written for `timeout_s`."""
        with self._changed:
            if self._unfinished:
                self._add(self._unfinished.encode(errors="backslashreplace"))
                self._unfinished = ""
            written_bytes = -1
            while self._waiting_bytes and not self._is_refused and written_bytes != self._written_bytes:
                written_bytes = self._written_bytes
                self._changed.wait_for(lambda: not self._waiting_bytes or self._is_refused, timeout_s)

    def stop(self) -> None:
        """Stops the thread and discards unwritten lines.

        Call this before closing the file descriptor. Otherwise the thread could write to another file that gets the
        same descriptor number.
        """
        with self._changed:
            self._is_stopped = True
            self._changed.notify_all()
        self._thread.join()

    def _add(self, lines: bytes) -> None:
        # Keep dropping until the buffer is empty, so that there are few gaps.
        if self._left_out or self._waiting_bytes + len(lines) > max(WAITING_BYTES_MAX, len(lines)):
            self._left_out += lines.count(b"\n")
            return
        self._lines.append(lines)
        self._waiting_bytes += len(lines)
        self._changed.notify_all()

    # The thread.

    def _run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._lines or self._is_stopped)
                if self._is_stopped:
                    return
                chunk = self._lines.popleft()
                while self._lines and len(chunk) + len(self._lines[0]) <= CHUNK_BYTES:
                    chunk += self._lines.popleft()
            self._write_out(chunk)
            with self._changed:
                self._waiting_bytes -= len(chunk)
                if self._left_out and not self._lines:
                    count, self._left_out = self._left_out, 0
                    self._add(self.format_gap(count).encode(errors="backslashreplace"))
                self._changed.notify_all()

    def _write_out(self, chunk: bytes) -> None:
        done = 0
        while done < len(chunk) and not self._is_stopped:
            try:
                count = os.write(self._fd, chunk[done:])
            except BlockingIOError:
                # Another process that shares the terminal has made it non-blocking.
                select.select((), (self._fd,), (), RETRY_S)
                continue
            except OSError as error:
                self._set_refused(True)
                if error.errno == errno.EPIPE:
                    # The beginning of this line is lost.
                    done = chunk.rfind(b"\n", 0, done) + 1
                with self._changed:
                    self._changed.wait_for(lambda: self._is_stopped, RETRY_S)
                continue
            done += count
            self._written_bytes += count
            self._set_refused(False)

    def _set_refused(self, is_refused: bool) -> None:
        if is_refused is not self._is_refused:
            with self._changed:
                self._is_refused = is_refused
                self._changed.notify_all()


def _format_gap(count: int) -> str:
    return f"({count} lines are missing here: they could not be written in time)\n"


_outputs: list[NonBlockingOutput] = []


def take_over() -> None:
    """Replaces `sys.stdout` and `sys.stderr` with non-blocking streams, unless they have been replaced already."""
    _open_standard_descriptors()
    for name, fd in (("stdout", 1), ("stderr", 2)):
        stream = getattr(sys, name)
        if stream is not getattr(sys, f"__{name}__") or isinstance(stream, NonBlockingOutput):
            continue
        if stream is not None:
            stream.flush()
        # Where both are the same file, one Output keeps the lines in order.
        output = next(
            (each for each in _outputs if os.path.sameopenfile(each.fileno(), fd)), None
        ) or NonBlockingOutput(fd)
        if output not in _outputs:
            _outputs.append(output)
            atexit.register(output.drain)
        setattr(sys, name, output)


def drain(timeout_s: float = DRAIN_TIMEOUT_S) -> None:
    """Flushes all output, for a process that exits without interpreter shutdown."""
    for output in _outputs:
        output.drain(timeout_s)


def _open_standard_descriptors() -> None:
    """Makes sure that the file descriptors of stdin, stdout and stderr are open.

    Otherwise, the next file to be opened would get a closed descriptor's number. Log output would then be written into
    that file, which could be a segment.
    """
    while (fd := os.open(os.devnull, os.O_RDWR)) <= 2:
        os.set_inheritable(fd, True)
    os.close(fd)
