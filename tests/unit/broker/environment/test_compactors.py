"""The compaction process of a node: its work, and how it reports failures to the node."""

from __future__ import annotations

import asyncio
import resource
import signal
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import psutil
import pytest

from broker.environment.compactors import (
    CompactionError,
    CompactorDiedError,
    CompactorProcess,
    CompactorUnavailableError,
)
from broker.environment.environment import real_environment
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.compaction.job import CompactionJob, CompactionResult, Replacement
from storage.files import DiskFiles
from storage.log import Log
from storage.log_config import LogConfig
from tests.support.needs import needs_linux
from tests.support.waiting import until
from tests.unit.storage.compaction.passes import job_of
from tests.unit.storage.logs import FAR, NOW, TP, append

UNLIMITED = float("inf")
CONFIG = LogConfig(segment_bytes=20_000, is_compacted=True)


@pytest.fixture
async def compactor() -> AsyncIterator[CompactorProcess]:
    environment = real_environment(2)
    made = CompactorProcess(environment)
    yield made
    await made.end()
    environment.executor.close()


def filled_log(directory: Path, batches: int = 100, records: int = 10, keys: int = 50) -> Log:
    log = Log.open(DiskFiles(), str(directory / "t-0"), TP, CONFIG, now_ms=NOW)
    for number in range(batches):
        first = number * records
        found = [Record(each, NOW, b"%d" % ((first + each) % keys), b"x" * 50) for each in range(records)]
        append(log, build_batch(found, base_offset=0))
    log.update_high_watermark(FAR)
    log.flush(NOW)
    return log


async def do(compactor: CompactorProcess, job: CompactionJob) -> tuple[list[Replacement], CompactionResult]:
    """Runs a whole pass."""
    await compactor.begin(job)
    replacements = []
    while isinstance(report := await compactor.report(), Replacement):
        replacements.append(report)
    return replacements, report


def process_of(compactor: CompactorProcess) -> psutil.Process:
    assert compactor._child is not None
    return psutil.Process(compactor._child.process.pid)


async def test_the_compactor_runs_passes_one_at_a_time(tmp_path: Path, compactor: CompactorProcess) -> None:
    for name in ("one", "two"):
        log = filled_log(tmp_path / name)
        replacements, result = await do(compactor, job_of(log))
        assert [base for each in replacements for base in each.replaced] == [
            each.base_offset for each in log.segments[:-1]
        ]
        assert result.next_dirty_offset == log.active.base_offset
        assert result.stats.records_written == 50 < result.stats.records_read
        assert all(Path(f"{log.segments[0].path()}.cleaned").exists() for _ in replacements)
    process = process_of(compactor)
    assert process.nice() > psutil.Process().nice()
    if sys.platform == "linux":
        session = Path(f"/proc/{process.pid}/autogroup")
        assert not session.exists() or int(session.read_text().split()[-1]) > 0
        assert int(Path(f"/proc/{process.pid}/oom_score_adj").read_text()) >= 500
    await compactor.end()
    assert not process.is_running()


async def test_the_compactor_stays_within_its_memory_limit(tmp_path: Path, compactor: CompactorProcess) -> None:
    """The limit covers the keys. The interpreter and the buffers need additional memory."""
    needs_linux("it tells how much memory a process has had at most")
    log = filled_log(tmp_path, batches=400, records=100, keys=1 << 30)
    await do(compactor, job_of(log, map_bytes=1000, io_buffer_bytes=16384))
    before = process_of(compactor).memory_info().rss
    job = job_of(log, map_bytes=1 << 19, io_buffer_bytes=16384)
    _, result = await do(compactor, job)
    assert 0 < result.next_dirty_offset < log.active.base_offset, "there were more keys than room"
    assert result.stats.map_utilization == pytest.approx(0.9, abs=0.01)
    high_water = next(
        int(line.split()[1]) * 1024
        for line in Path(f"/proc/{process_of(compactor).pid}/status").read_text().splitlines()
        if line.startswith("VmHWM")
    )
    assert high_water - before < (1 << 19) + (1 << 20)


async def test_the_compactor_is_killed(tmp_path: Path, compactor: CompactorProcess) -> None:
    await do(compactor, job_of(filled_log(tmp_path / "one")))
    await compactor.begin(job_of(filled_log(tmp_path / "two"), max_bytes_per_second=1000))
    process_of(compactor).send_signal(signal.SIGTERM)  # meant for the node
    assert not compactor.is_gone
    process_of(compactor).kill()
    with pytest.raises(CompactorDiedError, match=r"SIGKILL, possibly by the OOM killer"):
        await compactor.report()
    assert compactor.is_gone


async def test_a_damaged_batch(tmp_path: Path, compactor: CompactorProcess) -> None:
    log = filled_log(tmp_path / "bad")
    path = Path(log.segments[1].path())
    data = bytearray(path.read_bytes())
    data[300] ^= 1
    path.write_bytes(data)
    with pytest.raises(CompactionError, match=f"{path} at position 0: the checksum of the batch is wrong") as raised:
        await do(compactor, job_of(log))
    assert not isinstance(raised.value, CompactorDiedError | CompactorUnavailableError)
    assert not list(path.parent.glob("*.cleaned"))
    replacements, _ = await do(compactor, job_of(filled_log(tmp_path / "good")))
    assert replacements, "the process goes on"


async def test_the_compactor_runs_out_of_disk_space(tmp_path: Path, compactor: CompactorProcess) -> None:
    """Only the reported results of the pass remain, and the next pass uses the space that is free by then."""
    if sys.platform != "linux":
        pytest.skip("only Linux limits the files of another process")
    await do(compactor, job_of(filled_log(tmp_path / "one")))
    log = filled_log(tmp_path / "two")
    _, most = resource.prlimit(process_of(compactor).pid, resource.RLIMIT_FSIZE)
    resource.prlimit(process_of(compactor).pid, resource.RLIMIT_FSIZE, (1000, most))
    await compactor.begin(job_of(log))
    reported = set()
    with pytest.raises(CompactionError, match="File too large"):
        while isinstance(report := await compactor.report(), Replacement):
            reported.add(f"{report.base_offset:020d}.log.cleaned")
    assert {path.name for path in Path(log.directory).glob("*.log.cleaned")} == reported
    resource.prlimit(process_of(compactor).pid, resource.RLIMIT_FSIZE, (most, most))
    replacements, _ = await do(compactor, job_of(log))
    assert replacements


async def test_the_rate_can_be_changed_during_a_pass(tmp_path: Path, compactor: CompactorProcess) -> None:
    compactor.limit(5.0)  # Nobody is there yet.
    await do(compactor, job_of(filled_log(tmp_path / "one")))
    await compactor.begin(job_of(filled_log(tmp_path / "two"), max_bytes_per_second=1))
    report = asyncio.ensure_future(compactor.report())
    done, _ = await asyncio.wait((report,), timeout=0.5)
    assert not done, "a hundred kilobytes take a day"
    compactor.limit(UNLIMITED)
    assert isinstance(await report, Replacement)


async def test_the_compactor_exits_when_the_node_is_gone(tmp_path: Path, compactor: CompactorProcess) -> None:
    await compactor.begin(job_of(filled_log(tmp_path), max_bytes_per_second=1000))
    child = compactor._child
    assert child is not None
    await until(lambda: not child._outgoing)
    child.close()
    process = child.process
    await until(lambda: process.poll() is not None)
    assert process.returncode == 0


async def test_the_compactor_cannot_be_started(
    tmp_path: Path, compactor: CompactorProcess, monkeypatch: pytest.MonkeyPatch
) -> None:
    job = job_of(filled_log(tmp_path))
    monkeypatch.setattr(sys, "executable", str(tmp_path / "nothing"))
    with pytest.raises(CompactorUnavailableError, match="cannot be started"):
        await compactor.begin(job)
    monkeypatch.setattr(sys, "executable", "/bin/false")
    with pytest.raises(CompactorUnavailableError, match="exited with 1"):
        await do(compactor, job)
