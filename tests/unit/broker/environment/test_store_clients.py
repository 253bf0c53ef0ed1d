"""The node's I/O process: passing files, lanes, cancellation, and crashes."""

import asyncio
import os
import signal
import sys

import psutil
import pytest

from broker.environment.environment import real_environment
from broker.environment.store_clients import CONCURRENCY, Lane, ProcessStoreClient
from storage.files import DiskFiles
from storage.remote.errors import LocalFileError, ObjectNotFoundError, StoreError, StoreProcessError
from storage.remote.jobs import GetObject
from storage.remote.location import parse_url
from tests.support.waiting import until
from tests.unit.broker.environment.store_test_jobs import Bug, ReadFiles, UnpicklableResult, WaitForByte


class Setup:
    def __init__(self, folder):
        self.folder = folder
        self.environment = real_environment(1)
        self.client = ProcessStoreClient(self.environment)

    def file(self, content=b""):
        """Returns a file that no longer has a name."""
        path = self.folder / "file"
        path.write_bytes(content)
        file = DiskFiles().open(str(path))
        path.unlink()
        return file

    def run(self, job, lane=Lane.READ, files=()):
        return asyncio.ensure_future(self.client.run(parse_url(self.folder.as_uri()), job, lane, files))

    async def started(self, key, lane, file):
        task = self.run(WaitForByte(key), lane, [file])
        await until((self.folder / key).exists)
        return task


@pytest.fixture
async def setup(tmp_path):
    made = Setup(tmp_path)
    yield made
    await made.client.close()
    made.environment.executor.close()


async def test_jobs_get_their_files_and_failures_affect_no_other_job(setup):
    assert setup.client.pid is None
    contents, padding = [b"%d" % number for number in range(300)], os.urandom(1 << 20)
    files = [setup.file(each) for each in contents]
    results = await asyncio.gather(
        *(setup.run(ReadFiles(padding), lane, files[::step]) for lane, step in zip(Lane, (1, -1), strict=False))
    )
    pid = setup.client.pid
    assert results == [(pid, contents, padding), (pid, contents[::-1], padding)]
    assert psutil.Process(pid).num_fds() < 20

    with pytest.raises(ObjectNotFoundError):
        await setup.run(GetObject("missing"))
    with pytest.raises(StoreError, match=r"Bug failed: KeyError\('missing'\) at .*store_test_jobs.py"):
        await setup.run(Bug())
    with pytest.raises(StoreError, match="cannot be sent"):
        await setup.run(UnpicklableResult())
    files[0].close()
    with pytest.raises(LocalFileError):
        await setup.run(ReadFiles(), files=files[:1])
    files[1].revoke()
    with pytest.raises(LocalFileError):
        await setup.run(ReadFiles(), files=files[1:2])
    assert (await setup.run(ReadFiles()))[0] == pid


async def test_a_full_lane_delays_only_its_own_jobs_until_one_is_cancelled(setup):
    gate = setup.file()
    copies = [await setup.started(f"copy{number}", Lane.COPY, gate) for number in range(CONCURRENCY[Lane.COPY])]
    waiting = setup.run(ReadFiles(), Lane.COPY)
    await setup.run(ReadFiles(), Lane.READ)
    assert not waiting.done()
    copies.pop().cancel()
    await waiting
    gate.pwritev([b"x"], 0)
    assert await copies[0] == "copy0"


async def test_the_death_of_the_process_fails_its_jobs_and_the_next_job_starts_another(setup):
    jobs = [await setup.started(lane.value, lane, setup.file()) for lane in Lane]
    first = setup.client.pid
    os.kill(first, signal.SIGKILL)
    for job in jobs:
        with pytest.raises(StoreProcessError, match="killed by SIGKILL"):
            await job
    second = (await setup.run(ReadFiles()))[0]
    assert second != first

    job = await setup.started("last", Lane.READ, setup.file())
    await setup.client.close()
    assert not psutil.pid_exists(second)
    for each in (job, setup.run(ReadFiles())):
        with pytest.raises(StoreProcessError, match="stopping"):
            await each


async def test_an_idle_process_ends_but_a_busy_one_does_not(setup):
    setup.client = ProcessStoreClient(setup.environment, idle_s=0)
    gate = setup.file()
    job = await setup.started("busy", Lane.READ, gate)
    pid = setup.client.pid
    gate.pwritev([b"x"], 0)
    assert await job == "busy"
    await until(lambda: not psutil.pid_exists(pid))


async def test_a_process_that_cannot_be_started(setup, monkeypatch):
    monkeypatch.setattr(sys, "executable", str(setup.folder / "missing"))
    for _ in range(CONCURRENCY[Lane.READ] + 1):
        with pytest.raises(StoreProcessError, match="cannot be started"):
            await setup.run(ReadFiles())


async def test_a_process_that_keeps_dying_is_started_again_after_a_pause(setup, monkeypatch):
    monkeypatch.setattr("broker.environment.store_clients.RESTART_PAUSE_S", 1000)
    monkeypatch.setattr("broker.environment.store_clients.RESTART_PAUSE_MAX_S", 1000)
    for number in range(2):
        job = await setup.started(f"job{number}", Lane.READ, setup.file())
        os.kill(setup.client.pid, signal.SIGKILL)
        with pytest.raises(StoreProcessError, match="killed by SIGKILL"):
            await job
    with pytest.raises(StoreProcessError, match="keeps dying"):
        await setup.run(ReadFiles())
    setup.client._next_start_s = 0
    assert (await setup.run(ReadFiles()))[0] == setup.client.pid
