"""An object store in memory, with the faults of a real one, and the client that stands in for a node's I/O process.

One `SimulatedStore` serves all machines of a world and outlives their processes: pass its `new_client` to each
`Environment`. A job waits for a random latency and then runs in one step. Each of its requests may fail:

    throttled    a 503; the request has no effect
    lost         the request takes effect, but its response is lost
    late         a write times out, and takes effect up to `LATE_S` later, even if its process has died
    killed       the I/O process dies before this request, and all of its jobs fail
    outage       every request fails, for one host or for all
    refused      every request of one kind fails, as without a permission
    full         a write fails if the objects would exceed `capacity_bytes`
    archived     the reads of certain objects fail

Listings come in random order. Objects can be damaged or lost (`tamper`, `loses_writes`) until `restore_objects`.
`swap` puts another store in the place of a prefix, as the unmounting or mounting of a volume does.
"""

from __future__ import annotations

import asyncio
import pickle
import random
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final
from unittest.mock import patch

from broker.environment.environment import Environment
from broker.environment.store_clients import Lane, closed_error, lane_slots
from protocol.wire import Buffer
from storage.files import File
from storage.remote.errors import (
    CorruptObjectError,
    ObjectArchivedError,
    ObjectExistsError,
    ObjectNotFoundError,
    StoreAccessError,
    StoreError,
    StoreFullError,
    StoreProcessError,
    StoreUnavailableError,
)
from storage.remote.jobs import StoreJob, run_job
from storage.remote.location import StoreLocation
from storage.remote.object_store import ObjectInfo
from tests.faults.simulation.loop import WALL_START_MS, VirtualLoop

LATE_S: Final = 8.0
_KILLED: Final = "the I/O process was killed by SIGKILL"


def _run_on_one_thread(*arguments):
    """Each request draws its faults, so a seed needs them in a fixed order."""
    with patch("storage.backup.chain.POINTS_AT_ONCE", 1):
        return run_job(*arguments)


@dataclass
class StoreFaults:
    """The probability of each fault per request."""

    throttled: float = 0.0
    lost: float = 0.0
    late: float = 0.0
    killed: float = 0.0
    latency_s: float = 0.02
    """The longest time before a job, and again after it."""

    @classmethod
    def choose(cls, rng: random.Random) -> StoreFaults:
        rates = [rng.choice((0.0, 0.01, 0.05)) for _ in range(3)]
        return cls(*rates, killed=rng.choice((0.0, 0.01)), latency_s=rng.choice((0.005, 0.05, 0.7)))


class SimulatedStore:
    def __init__(self, loop: VirtualLoop, rng: random.Random, counts: Counter[str] | None = None) -> None:
        self.objects: dict[str, bytes] = {}
        """By "BUCKET/PREFIXKEY". Checks may read it."""
        self.modified_ms: dict[str, int] = {}
        self.faults = StoreFaults()
        self.counts: Counter[str] = Counter() if counts is None else counts
        """Requests as "store put" and so on, and faults as "store lost" and so on."""
        self.on_change: list[Callable[[str, bytes | None], None]] = []
        """Called with the name and the new content before an object changes; None for a deletion."""
        self.late_writes = 0
        """The number of writes that have yet to land."""
        self.loses_writes = False
        """Whether objects vanish as soon as they are written."""
        self.was_readable: set[str] = set()
        """The objects that a node could read at some time, and that no node has deleted."""
        self.refused_verb: str | None = None
        self.damaged: dict[str, tuple[bytes, float]] = {}
        """The true content of the damaged and lost objects, and since when they are so."""
        self.damage_times: list[float] = []
        self.lasting_prefix: str | None = None
        """`restore_objects` leaves the damage below it."""
        self.capacity_bytes: int | None = None
        self.archived: set[str] = set()
        self.swapped: dict[str, str] = {}
        """The prefixes whose requests go to another one."""
        self.loop = loop
        self.rng = rng
        self._clients: dict[str, SimulatedStoreClient] = {}
        self._outage_ends: dict[str | None, float] = {}

    def new_client(self, environment: Environment, host: str = "") -> SimulatedStoreClient:
        client = self._clients[host] = SimulatedStoreClient(self, environment, host)
        return client

    def begin_outage(self, seconds: float, host: str | None = None) -> None:
        self._outage_ends[host] = self.loop.now + seconds

    def is_down_for(self, host: str) -> bool:
        return any(self.loop.now < self._outage_ends.get(each, -1.0) for each in (None, host))

    def kill_process(self, host: str) -> None:
        """Kills the I/O process of a host."""
        if host in self._clients:
            self._clients[host].kills += 1

    def end_faults(self) -> None:
        """Late writes still land."""
        self.faults = StoreFaults()
        self._outage_ends.clear()
        self.capacity_bytes = None
        self.swapped.clear()
        self.refuse(None)
        self.restore_objects()

    def swap(self, prefix: str, other: str | None) -> None:
        """With None, the original is back."""
        self.swapped[prefix] = other or prefix

    def used_bytes(self) -> int:
        return sum(map(len, self.objects.values()))

    def refuse(self, verb: str | None) -> None:
        """Refuses all requests of one kind from now on; with None, no more."""
        self.refused_verb = verb
        self._note_readable(self.objects)

    def tamper(self, name: str, data: bytes | None) -> None:
        """Replaces an object's content, or removes the object with None, without a request and unseen by listeners."""
        self.damaged.setdefault(name, (self.objects[name], self.loop.now))
        self.damage_times.append(self.loop.now)
        if data is None:
            del self.objects[name]
        else:
            self.objects[name] = data

    def restore_objects(self) -> None:
        """Brings back the damaged and lost objects, except those that a node has deleted or replaced since."""
        self.loses_writes = False
        for name in list(self.damaged):
            if self.lasting_prefix is None or not name.startswith(self.lasting_prefix):
                self.objects[name], _ = self.damaged.pop(name)
        self._note_readable(self.objects)

    def _note_readable(self, names: Iterable[str]) -> None:
        if self.refused_verb != "get":
            self.was_readable.update(name for name in names if name not in self.damaged)

    def view(self, location: StoreLocation) -> _Requests:
        """Returns an ObjectStore without faults, for checks and commands."""
        return _Requests(self, location, None)

    def change(self, name: str, data: bytes | None) -> None:
        for listener in self.on_change:
            listener(name, data)
        self.damaged.pop(name, None)
        self.archived.discard(name)
        if data is None:
            self.was_readable.discard(name)
            self.objects.pop(name, None)
            self.modified_ms.pop(name, None)
        else:
            self.objects[name] = data
            self.modified_ms[name] = WALL_START_MS + int(self.loop.now * 1000)
            if self.loses_writes:
                self.tamper(name, None)
            self._note_readable([name])

    def land_later(self, write: Callable[[], object]) -> None:
        def land() -> None:
            self.late_writes -= 1
            try:
                write()
            except ObjectExistsError, ObjectNotFoundError:
                self.counts["store late write refused"] += 1

        self.late_writes += 1
        self.loop.at(self.loop.now + self.rng.uniform(0, LATE_S), land)


class SimulatedStoreClient:
    def __init__(self, store: SimulatedStore, environment: Environment, host: str) -> None:
        self.host = host
        self.kills = 0
        self._store = store
        self._executor = environment.executor
        self._slots = lane_slots()
        self._is_closed = False

    async def run[T](self, location: StoreLocation, job: StoreJob[T], lane: Lane, files: Sequence[File] = ()) -> T:
        store = self._store
        async with self._slots[lane]:
            kills = self.kills
            await self._pause(kills)
            # Pickled as for the real process, so that a job shares no state with its caller.
            copy = pickle.loads(pickle.dumps(job))
            try:
                result = await self._executor.lane("store", 4).run(
                    _run_on_one_thread, copy, _Requests(store, location, self), files
                )
            except StoreError:
                await self._pause(kills)
                raise
            await self._pause(kills)
            return pickle.loads(pickle.dumps(result))

    async def _pause(self, kills: int) -> None:
        await asyncio.sleep(self._store.rng.uniform(0, self._store.faults.latency_s))
        if self._is_closed:
            raise closed_error()
        if self.kills != kills:
            raise StoreProcessError(_KILLED)

    async def close(self) -> None:
        self._is_closed = True


class _Requests:
    """The ObjectStore of one job. Without a client it has no faults."""

    def __init__(self, store: SimulatedStore, location: StoreLocation, client: SimulatedStoreClient | None) -> None:
        self._store = store
        root = f"{location.bucket}/{location.prefix}"
        self._root = store.swapped.get(root, root)
        self._client = client

    def put(self, key: str, parts: Iterable[Buffer]) -> int:
        data = b"".join(parts)
        self._check_room(len(data))
        self._request("put", lambda: self._store.change(self._root + key, data), is_write=True)
        return len(data)

    def create(self, key: str, data: Buffer) -> None:
        def create() -> None:
            if self._root + key in self._store.objects:
                raise ObjectExistsError(f"{key} already exists")
            self._store.change(self._root + key, content)

        content = bytes(data)
        self._check_room(len(content))
        self._request("create", create, is_write=True)

    def get(self, key: str) -> bytes:
        return self._request("get", lambda: self._content(key))

    def get_range(self, key: str, position: int, size: int) -> Buffer:
        data = self.get_at_most(key, position, size)
        if len(data) < size:
            raise CorruptObjectError(f"{key} ends before byte {position + size}")
        return data

    def get_at_most(self, key: str, position: int, size: int) -> Buffer:
        return self.get(key)[position : position + size]

    def list(self, prefix: str = "", start_after: str = "") -> Iterator[ObjectInfo]:
        store, root = self._store, self._root
        self._request("list", lambda: None)
        found = [
            ObjectInfo(name[len(root) :], len(data), store.modified_ms[name])
            for name, data in store.objects.items()
            if name.startswith(root + prefix) and name > root + start_after
        ]
        if self._client is not None:
            store.rng.shuffle(found)
        return iter(found)

    def delete(self, keys: Iterable[str]) -> None:
        for key in keys:
            self._request("delete", lambda key=key: self._store.change(self._root + key, None), is_write=True)

    def copy(self, source: str, target: str) -> None:
        self._request("copy", lambda: self._store.change(self._root + target, self._content(source)), is_write=True)

    def _check_room(self, size: int) -> None:
        store = self._store
        if store.capacity_bytes is not None and store.used_bytes() + size > store.capacity_bytes:
            store.counts["store full"] += 1
            raise StoreFullError("the simulated store is full")

    def _content(self, key: str) -> bytes:
        if self._root + key in self._store.archived:
            raise ObjectArchivedError(f"cannot read {key}: it is archived")
        data = self._store.objects.get(self._root + key)
        if data is None:
            raise ObjectNotFoundError(f"{self._root}{key} does not exist")
        return data

    def _request[T](self, verb: str, effect: Callable[[], T], *, is_write: bool = False) -> T:
        store, client = self._store, self._client
        if client is None:
            return effect()
        store.counts[f"store {verb}"] += 1
        if verb == store.refused_verb:
            store.counts["store refused"] += 1
            raise StoreAccessError(f"the simulated store refuses every {verb}")
        fault = self._draw_fault(client, is_write)
        if fault is None:
            return effect()
        store.counts[f"store {fault}"] += 1
        if fault == "killed":
            client.kills += 1
            raise StoreProcessError(_KILLED)
        if fault == "lost":
            try:
                effect()
            except StoreError:
                store.counts["store lost error"] += 1
        elif fault == "late":
            store.land_later(effect)
        raise StoreUnavailableError(f"the simulated store fails a {verb}: {fault}")

    def _draw_fault(self, client: SimulatedStoreClient, is_write: bool) -> str | None:
        if self._store.is_down_for(client.host):
            return "outage"
        draw = self._store.rng.random()
        for fault in ("throttled", "lost", "killed", *(("late",) if is_write else ())):
            draw -= getattr(self._store.faults, fault)
            if draw < 0:
                return fault
        return None
