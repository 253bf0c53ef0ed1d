"""Reads standard input, and treats SIGINT or SIGTERM like the end of the file.

Lines that were read before the signal are still delivered. The signal does nothing but wake a blocked read, so it never
interrupts the program between reading a line and using it.
"""

from __future__ import annotations

import os
import select
import signal
from typing import Final

CHUNK_BYTES: Final = 1 << 16


class StoppableInput:
    """Reads a file descriptor until its end, or until the first SIGINT or SIGTERM. A second signal terminates the
    process.
    """

    def __init__(self, descriptor: int) -> None:
        self.signal: int | None = None
        """The signal that ended the input."""
        self.count = 0
        """The number of bytes read. A reader that uses `descriptor` itself keeps it up to date."""
        self.descriptor = descriptor
        self._read = bytearray()
        self._is_at_end = False
        self._woken, wake = os.pipe()
        os.set_blocking(wake, False)
        signal.set_wakeup_fd(wake)
        for number in (signal.SIGINT, signal.SIGTERM):
            if signal.getsignal(number) is not signal.SIG_IGN:
                signal.signal(number, self._on_signal)

    def readline(self, size: int, /) -> bytes:
        """Returns the next line, including its terminator, but no more than `size` bytes. At the end of the input, the
        result is empty.
        """
        return self.until(b"\n", size)

    def until(self, end: bytes, size: int, /) -> bytes:
        """Reads up to and including the next delimiter `end`, but at most `size` bytes.

        At the end of the input, the result may lack the delimiter.
        """
        searched = 0  # This many bytes contain neither `end` nor its start.
        while (found := self._read.find(end, searched)) < 0 and len(self._read) < size:
            searched = max(0, len(self._read) - len(end) + 1)
            if not self._read_more():
                # A piece that a signal has cut off is not a record.
                return self._take(len(self._read)) if self._is_at_end else b""
        return self._take(size if found < 0 else min(size, found + len(end)))

    def exactly(self, size: int, /) -> bytes:
        """Returns the requested number of bytes, or fewer if the input ends first."""
        while len(self._read) < size and self._read_more():
            pass
        return self._take(min(size, len(self._read)))

    def buffered(self) -> bytes:
        """Returns the bytes that were read ahead, without consuming them."""
        return bytes(self._read)

    def peek(self, size: int, /) -> bytes:
        """Returns up to `size` bytes without consuming them. Waits for input only if no byte is available yet."""
        if not self._read:
            self._read_more()
        return bytes(self._read[:size])

    def peek_line(self, size: int, /) -> bytes:
        """Like `peek`, but waits for `size` bytes or the end of a line."""
        while len(self._read) < size and b"\n" not in self._read and self._read_more():
            pass
        return bytes(self._read[:size])

    def _read_more(self) -> bool:
        """Reads more input, and returns whether there was any."""
        if self._is_at_end:
            return False
        select.select([self.descriptor, self._woken], [], [])
        if self.signal is not None:
            return False
        data = os.read(self.descriptor, CHUNK_BYTES)
        self._read += data
        self.count += len(data)
        self._is_at_end = not data
        return not self._is_at_end

    def _take(self, count: int) -> bytes:
        line = bytes(self._read[:count])
        del self._read[:count]
        return line

    def _on_signal(self, number: int, _: object) -> None:
        self.signal = number
        for each in (signal.SIGINT, signal.SIGTERM):
            signal.signal(each, signal.SIG_DFL)
