"""Runs object store jobs in the node's own process. Used by nodes with simulated or in-memory files and time."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from broker.environment.store_clients import CONCURRENCY, Lane, closed_error, lane_slots
from storage.files import File
from storage.remote.jobs import StoreJob, run_job
from storage.remote.location import StoreLocation
from storage.remote.object_store import ObjectStore
from storage.remote.opening import open_store

if TYPE_CHECKING:
    from broker.environment.environment import Environment


class LocalStoreClient:
    """Runs object store jobs on the node's executor. By default, an object store that is a local folder is accessed
    through the node's file system interface."""

    def __init__(self, environment: Environment, opener: Callable[[StoreLocation], ObjectStore] | None = None) -> None:
        self._executor = environment.executor
        self._open = opener or (lambda location: open_store(location, environment.files))
        self._stores: dict[StoreLocation, ObjectStore] = {}
        self._slots = lane_slots()
        self._is_closed = False

    async def run[T](self, location: StoreLocation, job: StoreJob[T], lane: Lane, files: Sequence[File] = ()) -> T:
        async with self._slots[lane]:
            if self._is_closed:
                raise closed_error()
            if location not in self._stores:
                self._stores[location] = self._open(location)
            executor = self._executor.lane(f"store-{lane.value}", CONCURRENCY[lane])
            return await executor.run(run_job, job, self._stores[location], files)

    async def close(self) -> None:
        self._is_closed = True
