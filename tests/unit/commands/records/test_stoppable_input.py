"""Lines of a pipe, and a signal that ends them."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator

import pytest

from commands.records.stoppable_input import StoppableInput


@pytest.fixture
def pipe() -> Iterator[tuple[int, int]]:
    """Restores the signal handlers of the process."""
    before = [(number, signal.getsignal(number)) for number in (signal.SIGINT, signal.SIGTERM)]
    ends = os.pipe()
    yield ends
    signal.set_wakeup_fd(-1)
    for number, handler in before:
        signal.signal(number, handler)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_ends_the_input_behind_the_last_line_that_was_read(pipe: tuple[int, int], number: int) -> None:
    reader, writer = pipe
    source = StoppableInput(reader)
    os.write(writer, b"one\ntwo\nthr")
    assert source.readline(100) == b"one\n"
    signal.raise_signal(number)
    assert source.readline(100) == b"two\n"
    assert source.readline(100) == b"" and source.signal == number


def test_lines_come_whole_or_as_long_as_allowed(pipe: tuple[int, int]) -> None:
    reader, writer = pipe
    source = StoppableInput(reader)
    os.write(writer, b"\n12345678\nlast")
    os.close(writer)
    assert [source.readline(5) for _ in range(5)] == [b"\n", b"12345", b"678\n", b"last", b""]
    assert source.signal is None


def test_texts_end_where_they_are_said_to(pipe: tuple[int, int]) -> None:
    reader, writer = pipe
    source = StoppableInput(reader)
    os.write(writer, b"\xef\xbb\xbfa--b-")
    assert source.peek_line(3) == source.exactly(3) == b"\xef\xbb\xbf"
    assert source.until(b"--", 100) == b"a--"
    os.write(writer, b"-cd")
    os.close(writer)
    assert [source.until(b"--", 100), source.exactly(1), source.exactly(5)] == [b"b--", b"c", b"d"]
    assert source.peek_line(3) == source.until(b"--", 100) == b""
    assert source.count == 11


def test_peeking_waits_for_a_mark_in_pieces_but_not_beyond_a_line(pipe: tuple[int, int], monkeypatch) -> None:
    monkeypatch.setattr("commands.records.stoppable_input.CHUNK_BYTES", 1)
    reader, writer = pipe
    os.write(writer, b"\xef\xbb\xbfa\n")
    assert StoppableInput(reader).peek_line(8) == b"\xef\xbb\xbfa\n"
