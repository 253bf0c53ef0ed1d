"""The C extension that sends a file to a socket, in isolation."""

from __future__ import annotations

import ctypes
import mmap
import os
import resource
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from broker.environment.file_range import FileRange, send_cached
from storage.files import DiskFiles, resident_reader
from tests.support.needs import forget_cached, needs_linux

CONTENT = bytes(range(256)) * 20_000


@pytest.fixture
def pair() -> Iterator[tuple[socket.socket, socket.socket]]:
    ours, theirs = socket.socketpair()
    ours.setblocking(False)
    with ours, theirs:
        yield ours, theirs


@pytest.fixture
def file(tmp_path: Path) -> Iterator[int]:
    needs_linux("other systems send no files past the transport")
    (tmp_path / "a").write_bytes(CONTENT)
    descriptor = os.open(tmp_path / "a", os.O_RDWR)
    yield descriptor
    os.close(descriptor)


def send(ours: socket.socket, head: bytes, file: int, offset: int, size: int, tail: bytes = b"") -> int:
    assert send_cached is not None, "the C extension is missing"
    return send_cached(ours.fileno(), head, file, offset, size, tail)


@pytest.mark.parametrize(("offset", "size"), [(0, 10), (0, 0), (4095, 2), (4096, 4096), (5000, 60_000)])
def test_header_and_file_range_are_sent(
    pair: tuple[socket.socket, socket.socket], file: int, offset: int, size: int
) -> None:
    ours, theirs = pair
    assert send(ours, b"head", file, offset, size, b"tail") == 4 + size + 4
    ours.close()
    with theirs.makefile("rb") as received:
        assert received.read() == b"head" + CONTENT[offset : offset + size] + b"tail"


def test_a_full_socket_takes_a_part_and_then_nothing(pair: tuple[socket.socket, socket.socket], file: int) -> None:
    ours, theirs = pair
    taken = send(ours, b"", file, 0, len(CONTENT))
    assert 0 < taken < len(CONTENT)
    assert send(ours, b"head", file, 0, 10) == 0
    ours.close()
    with theirs.makefile("rb") as received:
        assert received.read() == CONTENT[:taken]


def test_nothing_behind_the_end_of_the_file(pair: tuple[socket.socket, socket.socket], file: int) -> None:
    ours, _ = pair
    assert send(ours, b"", file, len(CONTENT) + 5000, 10) == 0
    assert send(ours, b"head", file, len(CONTENT) - 3, 10_000, b"tail") == 4 + 3


def is_cached(file: int) -> bool:
    """Whether the kernel has cached the file's first page. The check does not cause a read."""
    libc = ctypes.CDLL(None, use_errno=True)
    state = ctypes.create_string_buffer(1)
    with mmap.mmap(file, mmap.PAGESIZE) as mapped:
        start = ctypes.c_char.from_buffer(mapped)
        failed = libc.mincore(ctypes.c_void_p(ctypes.addressof(start)), ctypes.c_size_t(1), state)
        del start  # the mapping cannot be closed before
    assert not failed, os.strerror(ctypes.get_errno())
    return bool(state.raw[0] & 1)


def test_uncached_data_is_not_sent(pair: tuple[socket.socket, socket.socket], file: int) -> None:
    ours, theirs = pair
    assert is_cached(file)
    assert send_cached(ours.fileno(), b"", file, 0, 10, b"") == 10
    assert theirs.recv(10) == CONTENT[:10]
    forget_cached(file)
    is_left = not is_cached(file)  # a file system that has everything in memory drops nothing, a busy kernel not always
    assert send_cached(ours.fileno(), b"head", file, 0, 10, b"tail") == (4 if is_left else 18)


def measure_mappings(path):
    """Returns the address space that the mappings of files below the path take."""
    lines = [each for each in Path("/proc/self/maps").read_text().splitlines() if str(path) in each]
    return sum(int(end, 16) - int(start, 16) for start, end in (each.split()[0].split("-") for each in lines))


def test_sending_keeps_no_mapping(pair, file, tmp_path):
    ours, theirs = pair
    opened = DiskFiles().open(str(tmp_path / "a"))
    assert FileRange(opened, 1, 2).send_cached(ours.fileno(), b"", 0, 2, b"") == 2
    assert theirs.recv(2) == CONTENT[1:3]
    assert not measure_mappings(tmp_path)


def test_reads_without_rwf_nowait_keep_little_address_space(file, tmp_path):
    readers = [resident_reader() for _ in range(2000)]
    assert readers[0](file, len(CONTENT), 0) == CONTENT
    assert not measure_mappings(tmp_path)
    for number, read in enumerate(readers):
        assert read(file, 10, 1000 * number) == CONTENT[1000 * number : 1000 * number + 10]
    assert 0 < measure_mappings(tmp_path) <= 128 << 20
    readers.clear()
    assert not measure_mappings(tmp_path)


def test_they_keep_none_under_a_limit_on_it(file, tmp_path):
    read, before = resident_reader(), resource.getrlimit(resource.RLIMIT_AS)
    resource.setrlimit(resource.RLIMIT_AS, (1 << 46, before[1]))
    try:
        assert read(file, 10, 5) == CONTENT[5:15]
    finally:
        resource.setrlimit(resource.RLIMIT_AS, before)
    assert not measure_mappings(tmp_path)


@pytest.mark.parametrize("release", ["close", "revoke"])
def test_a_released_file_keeps_no_mapping(file, tmp_path, release):
    opened = DiskFiles().open(str(tmp_path / "a"))
    opened._read_cached = resident_reader()
    assert opened.pread_nowait(2, 1) == CONTENT[1:3] and measure_mappings(tmp_path)
    getattr(opened, release)()
    assert not measure_mappings(tmp_path)


def test_a_peer_that_is_gone_takes_nothing(pair: tuple[socket.socket, socket.socket], file: int) -> None:
    ours, theirs = pair
    theirs.close()
    assert send(ours, b"head", file, 0, 10) == 0
    assert send(ours, b"", file, 0, 10) == 0


def test_invalid_arguments(pair: tuple[socket.socket, socket.socket], file: int) -> None:
    ours, _ = pair
    with pytest.raises(ValueError, match="negative"):
        send(ours, b"", file, -1, 10)
    with pytest.raises(ValueError, match="negative"):
        send(ours, b"", file, 0, -1)
    assert send(ours, b"", 1_000_000, 0, 10) == 0
