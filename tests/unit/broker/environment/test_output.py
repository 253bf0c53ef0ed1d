"""Writers never block on a standard output that is not read or cannot be written."""

from __future__ import annotations

import errno
import io
import json
import logging
import os
import re
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from broker.environment import logs, output
from broker.environment.output import WAITING_BYTES_MAX, NonBlockingOutput

LINE = "x" * 999


class Pipe:
    """Output is written to one end, and read from the other."""

    def __init__(self) -> None:
        reader, writer = os.pipe()
        self.reader = io.FileIO(reader, "rb")
        self.writer = io.FileIO(writer, "wb")
        self.said = NonBlockingOutput(writer)

    def read_until(self, is_enough: Callable[[str], object]) -> str:
        text = ""
        while not is_enough(text):
            text += self.reader.read(1 << 16).decode()
        return text

    def close(self) -> None:
        self.reader.close()  # first, because the thread may be waiting for a reader
        self.said.stop()
        self.writer.close()


@pytest.fixture
def pipe() -> Iterator[Pipe]:
    pipe = Pipe()
    yield pipe
    pipe.close()


def test_lines_are_whole_and_in_order_also_when_they_come_in_parts(pipe: Pipe) -> None:
    said = pipe.said
    for number in range(1000):
        print("line", number, file=said)
    said.write("the end, without a newline")
    said.drain()
    text = pipe.read_until(lambda text: text.endswith("newline"))
    assert text == "".join(f"line {number}\n" for number in range(1000)) + "the end, without a newline"


def test_writers_do_not_block_and_a_line_reports_dropped_output(pipe: Pipe) -> None:
    said = pipe.said
    count = 3 * WAITING_BYTES_MAX // len(LINE)
    for number in range(count):
        said.write(f"{number} {LINE}\n")
    text = pipe.read_until(lambda text: "missing" in text and text.endswith("\n"))
    *kept, gap = text.splitlines()
    assert [line.split()[0] for line in kept] == [str(number) for number in range(len(kept))]
    assert all(line.endswith(LINE) for line in kept)
    missing = re.match(r"\((\d+) lines are missing here", gap)
    assert missing is not None and int(missing[1]) == count - len(kept)
    assert len(text) <= WAITING_BYTES_MAX + 200_000  # plus the capacity of the pipe
    said.write("again\n")
    assert pipe.read_until(lambda text: text) == "again\n"


def test_a_line_longer_than_the_buffer_is_written(pipe: Pipe) -> None:
    said = pipe.said
    said.write("y" * (2 * WAITING_BYTES_MAX) + "\n")
    assert len(pipe.read_until(lambda text: text.endswith("\n"))) == 2 * WAITING_BYTES_MAX + 1


def test_stopping_does_not_wait_for_a_stalled_or_closed_reader(pipe: Pipe) -> None:
    said = pipe.said
    for _ in range(200):
        said.write(f"{LINE}\n")
    said.drain(0.1)
    pipe.reader.close()
    said.write("nobody hears this\n")
    said.drain(3600.0)


def test_a_full_disk_cuts_no_line(pipe: Pipe, monkeypatch: pytest.MonkeyPatch) -> None:
    """The output accepts part of a line, then nothing for a while."""
    real_write, room = os.write, [3, 0, 0, 1000]

    def write(fd: int, data: bytes) -> int:
        if fd != pipe.writer.fileno() or not room:
            return real_write(fd, data)
        size = room.pop(0)
        if not size:
            raise OSError(errno.ENOSPC, "No space left on device")
        return real_write(fd, data[:size])

    monkeypatch.setattr(output, "RETRY_S", 0.01)
    monkeypatch.setattr(os, "write", write)
    said = pipe.said
    said.write("first\nsecond\n")
    assert pipe.read_until(lambda text: text.endswith("second\n")) == "first\nsecond\n"


@pytest.mark.parametrize("as_json", [False, True])
def test_a_gap_in_a_log_is_reported_as_a_log_line(pipe: Pipe, as_json: bool) -> None:
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    said = pipe.said
    try:
        logs.configure({}, as_json=as_json, stream=said)
        for _ in range(2 * WAITING_BYTES_MAX // len(LINE)):
            root.warning(LINE)
        text = pipe.read_until(lambda text: "missing" in text and text.endswith("\n"))
    finally:
        root.handlers[:], root.level = handlers, level
    gap = text.splitlines()[-1]
    message = json.loads(gap)["message"] if as_json else gap
    assert re.search(r"\d+ line\(s\) of this log are missing here", message)
    assert ("WARNING" in gap) and (as_json or " node " in gap)


def test_a_stream_that_somebody_has_put_in_place_stays(monkeypatch: pytest.MonkeyPatch) -> None:
    theirs = io.StringIO()
    monkeypatch.setattr("sys.stdout", theirs)
    monkeypatch.setattr("sys.stderr", theirs)
    output.take_over()
    sys.stdout.write("to them\n")
    assert theirs.getvalue() == "to them\n"


def test_nothing_is_written_once_it_is_stopped(pipe: Pipe, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The number of a closed descriptor is reused for the next file."""
    monkeypatch.setattr(output, "RETRY_S", 0.001)
    pipe.reader.close()
    pipe.said.write("nobody hears this\n")
    pipe.said.drain(3600.0)
    number = pipe.writer.fileno()
    pipe.said.stop()
    pipe.writer.close()
    with open(tmp_path / "next", "wb") as following:
        os.dup2(following.fileno(), number)
        pipe.said.write("again\n")
        time.sleep(0.05)
        os.close(number)
    assert (tmp_path / "next").read_bytes() == b""
