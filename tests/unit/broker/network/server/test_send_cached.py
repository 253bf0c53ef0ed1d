"""The C extension that sends a file to a socket, in isolation."""

from __future__ import annotations

import ctypes
import mmap
import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from broker.environment.file_range import FileRange, send_cached
from protocol.native import native
from storage.files import DiskFiles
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
    return send_cached(ours.fileno(), head, native.new_window(), file, offset, size, tail)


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
    window = native.new_window()
    assert is_cached(file)
    assert send_cached(ours.fileno(), b"", window, file, 0, 10, b"") == 10
    assert theirs.recv(10) == CONTENT[:10]
    forget_cached(file)
    is_left = not is_cached(file)  # a file system that has everything in memory drops nothing, a busy kernel not always
    assert send_cached(ours.fileno(), b"head", window, file, 0, 10, b"tail") == (4 if is_left else 18)


def count_mappings(path):
    return Path("/proc/self/maps").read_text().count(str(path))


@pytest.mark.parametrize("release", ["close", "revoke"])
def test_a_limited_number_of_files_stay_mapped_until_they_are_released(pair, file, tmp_path, release):
    ours, theirs = pair
    files = [DiskFiles().open(str(tmp_path / "a")) for _ in range(300)]
    for each in files:
        assert FileRange(each, 1, 2).send_cached(ours.fileno(), b"", 0, 2, b"") == 2
        assert theirs.recv(2) == CONTENT[1:3]
    assert count_mappings(tmp_path) <= 256
    for each in files:
        getattr(each, release)()
    assert count_mappings(tmp_path) == 0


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
