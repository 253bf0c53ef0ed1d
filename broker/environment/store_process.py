"""The child process that runs a node's jobs on object stores. `store_clients.py` starts it.

The main thread receives the jobs. Each kind of job (lane) has its own threads to run them. The node limits the number
of concurrent jobs. When the node dies, the process reads end of file and exits at once.
"""

from __future__ import annotations

import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any, Final

from broker.environment.child_priority import lower_priority
from common.channel import receive_from_node, send_to_node
from storage.files import DiskFile
from storage.remote.errors import StoreError
from storage.remote.idle_connections import MONITOR
from storage.remote.jobs import StoreJob, run_job
from storage.remote.location import StoreLocation
from storage.remote.object_store import ObjectStore
from storage.remote.opening import open_store
from storage.remote.upload_pacer import PACER

UPLOAD_NICENESS: Final = 10
"""The nice value of upload threads, so that they yield the CPU to the node. Download threads keep their priority,
because consumers wait for the downloads.
"""
_UPLOAD_LANES: Final = ("copy", "backup")
_MAX_THREADS_PER_LANE: Final = 64


def main() -> int:
    lower_priority(0)
    PACER.is_enabled = MONITOR.is_enabled = True
    runner = _JobRunner()
    while True:
        try:
            message, descriptors = receive_from_node()
        except EOFError, OSError:
            os._exit(0)
        except Exception as error:
            os.write(2, f"The I/O process cannot receive a job: {error!r}\n".encode())
            os._exit(1)
        if isinstance(message, int):
            runner.cancel(message)
        else:
            job_id, lane, location, job = message
            runner.start(job_id, lane, location, job, [DiskFile(f"descriptor {each}", each) for each in descriptors])


def _lower_thread_priority() -> None:
    # Only on Linux does a thread have its own nice value.
    if sys.platform == "linux":
        with suppress(OSError):
            os.nice(UPLOAD_NICENESS)


class _JobRunner:
    def __init__(self) -> None:
        self._lanes: dict[str, ThreadPoolExecutor] = {}
        self._stores: dict[StoreLocation, ObjectStore] = {}
        self._stores_lock = threading.Lock()
        self._files: dict[int, list[DiskFile]] = {}
        self._files_lock = threading.Lock()

    def start(self, job_id: int, lane: str, location: StoreLocation, job: StoreJob[Any], files: list[DiskFile]) -> None:
        if lane not in self._lanes:
            initializer = _lower_thread_priority if lane in _UPLOAD_LANES else None
            self._lanes[lane] = ThreadPoolExecutor(_MAX_THREADS_PER_LANE, lane, initializer)
        self._files[job_id] = files
        self._lanes[lane].submit(self._run, job_id, location, job)

    def cancel(self, job_id: int) -> None:
        """Cancels a job, by making its next file operation fail.

        The job cannot be stopped directly, because a thread cannot be interrupted.
        """
        with self._files_lock:
            for file in self._files.get(job_id, ()):
                file.revoke()

    def _run(self, job_id: int, location: StoreLocation, job: StoreJob[Any]) -> None:
        try:
            outcome = run_job(job, self._store(location), self._files[job_id])
        except StoreError as error:
            outcome = error
        except BaseException as error:  # A panic in the store's library is no Exception.
            outcome = StoreError(f"{type(job).__name__} failed: {error!r}")
        with self._files_lock:
            for file in self._files.pop(job_id):
                file.close()
        try:
            send_to_node((job_id, outcome))
        except OSError:
            os._exit(0)
        except Exception as error:
            send_to_node((job_id, StoreError(f"the result of {type(job).__name__} cannot be sent: {error!r}")))

    def _store(self, location: StoreLocation) -> ObjectStore:
        with self._stores_lock:
            if location not in self._stores:
                self._stores[location] = open_store(location)
            return self._stores[location]
