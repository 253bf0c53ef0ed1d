"""Runs jobs on object stores (`storage/remote/jobs.py`) in the node's I/O process.

An object store's client library needs threads and buffers. TLS, compression and encryption also take CPU time. So all
of that runs in a child process (`store_process.py`), which starts with the first job and is stopped when idle. The node
may rename or delete files while a job runs. So a job gets open file descriptors instead of paths. No record passes
through the node's event loop. The node sends a job as `(id, lane, location, job)` and cancels it with its id. The
process responds with `(id, result or StoreError)`.

With simulated files and time, `local_store_client.py` runs the same jobs in the node's own process.
"""

from __future__ import annotations

import asyncio
import enum
import itertools
import logging
import signal
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final, Protocol, cast

from broker.environment.child_process import ChildProcess, start_child_process
from common.backoff import exponential_delay
from common.shielding import shield
from storage.remote.errors import LocalFileError, StoreError, StoreProcessError

if TYPE_CHECKING:
    from broker.environment.environment import Environment
    from storage.files import File
    from storage.remote.jobs import StoreJob
    from storage.remote.location import StoreLocation


COMMAND: Final = "store-for-node"
"""The internal command that starts the child process for object store I/O."""
IDLE_S: Final = 300.0
RESTART_PAUSE_S: Final = 0.25
RESTART_PAUSE_MAX_S: Final = 10.0
"""The longest pause before the child process for object store I/O is restarted. The first restart is immediate. If the
process keeps dying, the pause doubles each time.
"""
_ENVIRONMENT: Final = {"MALLOC_ARENA_MAX": "1"}
"""The environment variables of the child process for object store I/O. They limit glibc to one malloc arena, so that
threads share freed buffers."""

logger: Final = logging.getLogger(__name__)


class Lane(enum.Enum):
    """A kind of object store job. Each kind has its own concurrency limit, so that slow jobs of one kind do not delay
    the other kinds."""

    READ = "read"
    COPY = "copy"
    BACKUP = "backup"
    CONTROL = "control"
    """Small requests: deletions, listings and checks."""
    BACKUP_CONTROL = "backup-control"
    """Small requests to the backup's object store.

    Tiered storage sends its small requests through the lane CONTROL, possibly to a different store. With a separate
    lane, the backup's requests are not delayed if the tiered store hangs.
    """


CONCURRENCY: Final = {Lane.READ: 64, Lane.COPY: 2, Lane.BACKUP: 2, Lane.CONTROL: 4, Lane.BACKUP_CONTROL: 4}
"""The maximum number of concurrent object store jobs of each kind.

These limits bound the memory of the child process that runs the jobs: a multipart upload buffers up to three parts, and
a read buffers one chunk. remote.log.reader.threads limits the reads further.
"""


class StoreClient(Protocol):
    async def run[T](self, location: StoreLocation, job: StoreJob[T], lane: Lane, files: Sequence[File] = ()) -> T:
        """Runs a job on an object store, without retries, and returns its result. The job first waits if too many jobs
        of the same kind (`lane`) are running. Raises StoreError.

        The caller must limit how many of its jobs are waiting, and is responsible for retries. A failed or cancelled
        job may still write to the store later.
        """
        ...

    async def close(self) -> None:
        """Fails the running jobs and all later ones."""
        ...


def lane_slots() -> dict[Lane, asyncio.Semaphore]:
    return {lane: asyncio.Semaphore(limit) for lane, limit in CONCURRENCY.items()}


def closed_error() -> StoreProcessError:
    return StoreProcessError("the node is stopping")


class ProcessStoreClient:
    def __init__(self, environment: Environment, idle_s: float = IDLE_S) -> None:
        # Its own thread, so that busy disks do not delay the start of the process.
        self._executor = environment.executor.lane("store-process")
        self._idle_s = idle_s
        self._slots = lane_slots()
        self._taken_slots = 0
        self._job_ids = itertools.count()
        self._results: dict[int, asyncio.Future[Any]] = {}
        self._child: ChildProcess | None = None
        self._starting: asyncio.Task[None] | None = None
        self._stopping: set[asyncio.Task[None]] = set()
        self._idle_timer: asyncio.TimerHandle | None = None
        self._is_closed = False
        self._deaths = 0
        """How many times the child process for object store I/O has died since a job last finished."""
        self._next_start_s = 0.0

    @property
    def pid(self) -> int | None:
        return None if self._child is None else self._child.process.pid

    async def run[T](self, location: StoreLocation, job: StoreJob[T], lane: Lane, files: Sequence[File] = ()) -> T:
        slots, job_id = self._slots[lane], next(self._job_ids)
        await slots.acquire()
        self._taken_slots += 1
        try:
            child = await self._connect()
            try:
                child.send((job_id, lane.value, location, job), files)
            except OSError as error:
                raise LocalFileError(f"cannot pass a file to the I/O process: {error.strerror}") from None
        except BaseException:
            self._release(slots)
            raise
        result = self._results[job_id] = asyncio.get_running_loop().create_future()
        # The slot stays taken until the job ends, even if its caller is cancelled.
        result.add_done_callback(lambda _: self._release(slots))
        await self._wait(child, job_id, result)
        outcome = result.result()
        if isinstance(outcome, StoreError):
            raise outcome
        return cast(T, outcome)

    async def _wait(self, child: ChildProcess, job_id: int, result: asyncio.Future[Any]) -> None:
        try:
            await shield(result)
        except asyncio.CancelledError:
            if child is self._child and not result.done():
                child.send(job_id)
            raise

    async def _connect(self) -> ChildProcess:
        if self._child is None and not self._is_closed:
            if self._starting is None:
                self._starting = asyncio.create_task(self._start())
                self._starting.add_done_callback(self._started)
            await shield(self._starting)
        if self._is_closed:
            raise closed_error()
        if self._child is None:
            raise StoreProcessError("the I/O process exited at its start; see its standard error")
        return self._child

    async def _start(self) -> None:
        if (pause_s := self._next_start_s - asyncio.get_running_loop().time()) > 0:
            raise StoreProcessError(f"the I/O process keeps dying, and is started again in {pause_s:.1f} s")
        try:
            self._child = await start_child_process(self._executor, COMMAND, defaults=_ENVIRONMENT)
        except OSError as error:
            raise StoreProcessError(f"the I/O process cannot be started: {error}") from None
        self._child.on_message, self._child.on_broken = self._receive, self._stop
        self._restart_idle_timer()

    def _started(self, task: asyncio.Task[None]) -> None:
        self._starting = None
        if not task.cancelled():
            task.exception()  # All callers may have been cancelled.

    def _receive(self, response: tuple[int, object]) -> None:
        job_id, outcome = response
        self._deaths = 0
        self._results.pop(job_id).set_result(outcome)

    def _release(self, slots: asyncio.Semaphore) -> None:
        slots.release()
        self._taken_slots -= 1
        if self._child is not None and not self._taken_slots:
            self._restart_idle_timer()

    def _restart_idle_timer(self) -> None:
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        self._idle_timer = asyncio.get_running_loop().call_later(self._idle_s, self._stop_if_idle)

    def _stop_if_idle(self) -> None:
        if not self._taken_slots:
            self._stop()

    def _stop(self) -> None:
        """Stops the child process for object store I/O, and fails its running jobs. The next job starts a new
        process."""
        if self._child is None:
            return
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        if self._results:
            self._deaths += 1
            pause_s = exponential_delay(RESTART_PAUSE_S, RESTART_PAUSE_MAX_S, self._deaths - 2)
            self._next_start_s = asyncio.get_running_loop().time() + (pause_s if self._deaths > 1 else 0)
        self._child.close()
        task = asyncio.create_task(self._reap(self._child, list(self._results.values())))
        self._stopping.add(task)
        task.add_done_callback(self._stopping.discard)
        self._child, self._results = None, {}

    async def _reap(self, child: ChildProcess, results: list[asyncio.Future[Any]]) -> None:
        # The jobs fail only once the process is gone, so that it no longer writes to their files.
        code = await child.kill()
        if results and not self._is_closed:
            logger.warning("%s during %d jobs", _describe_exit(code), len(results))
        for result in results:
            result.set_result(closed_error() if self._is_closed else StoreProcessError(_describe_exit(code)))

    async def close(self) -> None:
        self._is_closed = True
        if self._starting is not None:
            await asyncio.wait([self._starting])
        self._stop()
        if self._stopping:
            await asyncio.wait(self._stopping)


def _describe_exit(code: int) -> str:
    if code >= 0:
        return f"the I/O process exited with {code}"
    return f"the I/O process was killed by {signal.Signals(-code).name}"
