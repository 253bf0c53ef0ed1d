"""Recovery writes the unsynced end again, so that a failed sync loses nothing."""

import errno

import pytest

from protocol.errors import StorageError
from storage import recovery, rewrite
from storage.files import BytesReader
from storage.log_config import LogConfig
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.logs import NOW, append, batch, log_bytes, open_log

CONFIG = LogConfig(segment_bytes=3 * recovery.CHUNK_BYTES)
LARGE = batch(value=b"x" * 400_000)


@pytest.mark.parametrize("synced", [0, 1, 4, 7])
def test_exactly_the_unsynced_batches_are_written_again(synced):
    files = MemoryFiles()
    log = open_log(files, CONFIG)
    for number in range(10):
        if number == synced:
            log.flush(NOW)
        append(log, LARGE)
    files.fail("sync", path=log.segments[synced // 7].path())
    with pytest.raises(StorageError):
        log.flush(NOW)
    expected = log_bytes(files, log)
    files.kill()
    written = []
    write = files.write

    def count(inode, path, offset, data):
        written.append(len(data) if path.endswith(".log") else 0)
        write(inode, path, offset, data)

    files.write = count
    open_log(files, CONFIG, recovery_point=synced).flush(NOW)
    files.sync_dir("/")
    files.power_cut()
    assert log_bytes(files, log) == expected
    assert sum(written) == (10 - synced) * len(LARGE)


@pytest.mark.parametrize(
    ("error", "has_sync_failed", "is_accepted"),
    [(errno.ENOSPC, False, True), (errno.ENOSPC, True, False), (errno.EIO, False, False)],
)
def test_a_full_copy_on_write_disk_has_to_show_that_it_has_the_data(error, has_sync_failed, is_accepted, monkeypatch):
    files = MemoryFiles()
    files.write_bytes("/file", b"data")
    files.sync_dir("/")
    monkeypatch.setattr(rewrite, "open_uncached", lambda _, path: BytesReader(files.durable_bytes(path)))
    if has_sync_failed:
        files.fail("sync")
        with pytest.raises(OSError, match="Input/output"):
            files.sync_file("/file")
    files.fail("write", error)
    if is_accepted:
        rewrite.rewrite_range(files, "/file", 0, b"data")
        assert files.durable_bytes("/file") == b"data"
    else:
        with pytest.raises(OSError, match=f"Errno {error}"):
            rewrite.rewrite_range(files, "/file", 0, b"data")
