"""A few unreadable blocks are damage, and many are a failing disk."""

import errno
import os

import pytest

from storage.damage.batch_chain import BatchChain
from storage.damage.holes import Defect, Evidence
from storage.damage.unreadable import UNREADABLE_BLOCKS_MAX, read_range
from storage.files import BLOCK_BYTES, DiskFiles
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.logs import batch


@pytest.mark.parametrize("first_size", range(4000, 4040, 3))
@pytest.mark.parametrize("block", [0, 1, 2])
def test_the_hole_has_exactly_the_batches_that_touch_the_block(first_size, block):
    """The records are zeros, and the second header lies across the end of the first block."""
    batches = [batch(offset=offset, value=bytes(size)) for offset, size in enumerate((first_size, 9000, 10))]
    files = MemoryFiles()
    files.write_bytes("/file", b"".join(batches))
    files.make_unreadable("/file", block * BLOCK_BYTES)
    found = BatchChain(files.open("/file"), files.file_size("/file"), 0, 3).with_holes()
    start = 0 if block * BLOCK_BYTES < len(batches[0]) else 1
    end = 1 if (block + 1) * BLOCK_BYTES <= len(batches[0]) else 2
    assert [each[:3] for each in found if isinstance(each, Defect)] == [(Evidence.UNREADABLE, start, end)]


def test_too_many_unreadable_blocks_raise_the_error():
    files = MemoryFiles()
    size = 1 << 20
    files.write_bytes("/file", bytes(size))
    for block in range(UNREADABLE_BLOCKS_MAX):
        files.make_unreadable("/file", block * BLOCK_BYTES)
    assert read_range(files.open("/file"), size, 0).count(0) == size - UNREADABLE_BLOCKS_MAX * BLOCK_BYTES
    files.make_unreadable("/file", size - 1)
    with pytest.raises(OSError, match="Input/output"):
        read_range(files.open("/file"), size, 0)


def test_the_neighbours_of_a_bad_sector_are_read_past_the_page_cache(tmp_path, monkeypatch):
    data = bytes(range(251)) * 50
    path = tmp_path / "file"
    path.write_bytes(data)
    try:
        os.close(os.open(path, os.O_DIRECT))
    except AttributeError, OSError:
        pytest.skip("this file system has no uncached reads")

    def fail(*_):
        raise OSError(errno.EIO, "a neighbour is unreadable")

    file = DiskFiles().open(str(path))
    file._read_cached = fail
    monkeypatch.setattr(os, "pread", fail)
    assert file.pread(20_000, 5) == data[5:]
