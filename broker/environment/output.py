"""What this process says, on its standard output and standard error: written by a thread that nobody waits for.

Whoever reads it may stop to: Ctrl-S in a terminal, `| less`, a log collector that hangs, a full disk, a reader that is
gone. A node that waited for them would stand still for all its clients. So lines wait here, in bounded memory; those
that find no room are left out, and a line in their place says how many. What is written is whole and in order.

Like processes.py this belongs to the command, not to the node, and has no part in simulations: its thread is its own.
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
PIECE_BYTES: Final = 1 << 16
RETRY_S: Final = 1.0
PATIENCE_S: Final = 2.0
"""How long a process that ends waits for a reader that takes nothing."""


class NonBlockingOutput(io.TextIOBase):
    """A text stream whose `write` never waits. A line is written once it has ended."""

    def __init__(self, fd: int) -> None:
        self.tell_gap: Callable[[int], str] = _format_gap
        """Makes the line that stands for so many that were left out."""
        self._fd = fd
        self._changed = threading.Condition()
        self._unfinished = ""
        self._lines: deque[bytes] = deque()
        self._waiting_bytes = 0
        """How many bytes `_lines` has, and the lines that are being written."""
        self._left_out = 0
        self._written_bytes = 0
        self._is_refused = False
        """Whether the last write failed, so that there is nobody to wait for."""
        self._is_stopped = False
        self._thread = threading.Thread(target=self._run, name="output", daemon=True)
        self._thread.start()

    # For whoever speaks.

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

    def drain(self, patience_s: float = PATIENCE_S) -> None:
        """Waits until all is written, as long as somebody takes it."""
        with self._changed:
            if self._unfinished:
                self._add(self._unfinished.encode(errors="backslashreplace"))
                self._unfinished = ""
            written_bytes = -1
            while self._waiting_bytes and not self._is_refused and written_bytes != self._written_bytes:
                written_bytes = self._written_bytes
                self._changed.wait_for(lambda: not self._waiting_bytes or self._is_refused, patience_s)

    def stop(self) -> None:
        """Ends the thread, whatever is still unwritten.

        Whoever closes the descriptor must call this first: the thread would go on writing to the number, and so to the
        next file that gets it."""
        with self._changed:
            self._is_stopped = True
            self._changed.notify_all()
        self._thread.join()

    def _add(self, lines: bytes) -> None:
        # A gap ends only when everything before it is written, so that there are few of them.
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
                piece = self._lines.popleft()
                while self._lines and len(piece) + len(self._lines[0]) <= PIECE_BYTES:
                    piece += self._lines.popleft()
            self._write_out(piece)
            with self._changed:
                self._waiting_bytes -= len(piece)
                if self._left_out and not self._lines:
                    count, self._left_out = self._left_out, 0
                    self._add(self.tell_gap(count).encode(errors="backslashreplace"))
                self._changed.notify_all()

    def _write_out(self, piece: bytes) -> None:
        done = 0
        while done < len(piece) and not self._is_stopped:
            try:
                count = os.write(self._fd, piece[done:])
            except BlockingIOError:
                # Another process that shares the terminal has made it one that does not wait.
                select.select((), (self._fd,), (), RETRY_S)
                continue
            except OSError as error:
                self._set_refused(True)
                if error.errno == errno.EPIPE:
                    # Nobody has the beginning of this line any more.
                    done = piece.rfind(b"\n", 0, done) + 1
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
    """Replaces `sys.stdout` and `sys.stderr` with streams that never wait.

    A stream that somebody else has put in their place stays."""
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


def drain(patience_s: float = PATIENCE_S) -> None:
    """Waits for all output, where a process leaves without the interpreter's end."""
    for output in _outputs:
        output.drain(patience_s)


def _open_standard_descriptors() -> None:
    """Opens those of the three standard descriptors that are closed.

    Else the next file that is opened, a segment perhaps, would get the number, and what the process says would be
    written there."""
    while (fd := os.open(os.devnull, os.O_RDWR)) <= 2:
        os.set_inheritable(fd, True)
    os.close(fd)
