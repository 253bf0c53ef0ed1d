"""A machine of a simulation: a disk in memory, a clock that drifts, and at most one process, which is a whole node.

Several may share a host, as the nodes of one real machine do.
"""

from __future__ import annotations

import asyncio
import posixpath
import random
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from broker.environment.environment import Environment, JournalOptions
from broker.environment.errors import StartupError
from broker.node.formatting import FormatOptions, format_directories
from broker.node.node import Node
from config.properties import load_node_config
from protocol.errors import StorageError
from protocol.ids import Uuid
from storage.checkpoints import META_PROPERTIES, decode_meta_properties, encode_meta_properties
from tests.faults.simulation.loop import WALL_START_MS, Life, LifeClock, VirtualLoop
from tests.faults.simulation.network import Network
from tests.faults.simulation.object_store import SimulatedStore
from tests.support.loop_executor import LoopExecutor, Slowness
from tests.support.node_in_memory import Disk

BUGS: Final = (AssertionError, AttributeError, KeyError, IndexError, TypeError)
"""The exceptions of a node that no disk or network fault can cause."""


TINY_JOURNAL: Final = JournalOptions(file_bytes=128 << 10, rounds_max=4, checkpoint_interval_s=3.0, erase_after_s=20.0)
"""Its files fill up under load, and yet entries stay live long enough to meet faults."""


class MachineRandom:
    """A node's Random; its sequence continues across the lives of a machine."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng

    def uuid(self) -> Uuid:
        raw = bytearray(self._rng.randbytes(16))
        raw[0] = raw[0] & 0x7F | 0x01
        raw[6] = raw[6] & 0x0F | 0x40
        raw[8] = raw[8] & 0x3F | 0x80
        return Uuid(bytes(raw))

    def randrange(self, start: int, stop: int) -> int:
        return self._rng.randrange(start, stop)

    def random(self) -> float:
        return self._rng.random()


class Machine:
    def __init__(
        self,
        loop: VirtualLoop,
        network: Network,
        node_id: int,
        properties: Mapping[str, str],
        rng: random.Random,
        on_bug: Callable[[str], None],
        *,
        host: str | None = None,
    ) -> None:
        """`on_bug` is called with exceptions that no fault explains."""
        self.id = node_id
        self.properties: dict[str, str] = {}
        self.reconfigure(properties)
        self.host = host or f"10.0.0.{node_id}"
        self.disk = Disk(seed=rng.randrange(1 << 30))
        self.directories = properties["log.dirs"].split(",")
        """Its log directories; the first has the metadata."""
        for directory in self.directories:
            self._mount(directory)
        self.life: Life | None = None
        self.node: Node | None = None
        self.is_started = False
        """The node of this life serves."""
        self.is_damaged = False
        """A fault has damaged one of its files, and nobody has repaired it yet."""
        self.slowness = Slowness(0.002)
        self.journal = TINY_JOURNAL
        self.rate = 1.0
        self.store: SimulatedStore | None = None
        self.lives = 0
        self._loop = loop
        self._network = network
        self._rng = rng
        self._random = MachineRandom(rng)
        self._on_bug = on_bug
        self._stopping: asyncio.Event | None = None
        self.start_failures: list[str] = []
        self.lost_writes = 0
        """Power cuts that came before something was synced."""

    def __repr__(self) -> str:
        return f"node {self.id}"

    def reconfigure(self, changes: Mapping[str, str]) -> None:
        """The changes apply from the next start on."""
        self.properties.update(changes)
        self._config = load_node_config(overrides=[f"{key}={value}" for key, value in self.properties.items()]).config

    def add_replication_listener(self, port: int) -> None:
        self.reconfigure(
            {
                "listeners": f"{self.properties['listeners']},NODES://{self.host}:{port}",
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,NODES:PLAINTEXT,CONTROLLER:PLAINTEXT",
                "inter.broker.listener.name": "NODES",
            }
        )

    @property
    def is_alive(self) -> bool:
        return self.life is not None and not self.life.is_dead

    def format(
        self,
        cluster_id: str,
        levels: Mapping[str, int],
        initial_controllers: str | None,
        *,
        is_left_out: bool = False,
    ) -> None:
        options = FormatOptions(
            cluster_id=cluster_id,
            features=[f"{name}={level}" for name, level in levels.items()],
            initial_controllers=initial_controllers,
            no_initial_controllers=is_left_out,
        )
        self._format_options = options
        format_directories(self._config, options, self.disk, self._random, WALL_START_MS)

    def format_again(self, directory: str) -> None:
        """Writes a new meta.properties into a directory that has lost it."""
        if self.disk.exists(path := f"{directory}/{META_PROPERTIES}"):
            self.disk.remove(path)
        options = self._format_options._replace(ignore_formatted=True)
        format_directories(self._config, options, self.disk, self._random, WALL_START_MS)

    def correct_cluster_id(self, directory: str) -> bool:
        """Returns whether meta.properties had another cluster's id."""
        path = f"{directory}/{META_PROPERTIES}"
        found, cluster_id = decode_meta_properties(self.disk.read_bytes(path)), self._format_options.cluster_id
        if found.cluster_id == cluster_id:
            return False
        self.disk.write_atomically(path, encode_meta_properties(found._replace(cluster_id=cluster_id)))
        return True

    def replace_disk(self) -> None:
        """Gives the stopped machine an empty disk, formatted with new directory ids."""
        self.erase_disk()
        format_directories(self._config, self._format_options, self.disk, self._random, WALL_START_MS)

    def erase_disk(self) -> None:
        assert not self.is_alive
        self.disk = Disk(seed=self._rng.randrange(1 << 30))
        for directory in self.directories:
            self._mount(directory)

    @property
    def directory_id(self) -> Uuid:
        """Returns the id of the metadata directory."""
        properties = decode_meta_properties(self.disk.read_bytes(f"{self.directories[0]}/{META_PROPERTIES}"))
        assert properties.directory_id is not None
        return properties.directory_id

    def _mount(self, directory: str) -> None:
        """The directory is there for good, as a mount point is."""
        self.disk.make_dirs(directory)
        while directory != "/":
            directory = posixpath.dirname(directory)
            self.disk.sync_dir(directory)

    def scrub(self) -> None:
        """Starts a pass at full speed."""

        async def start() -> None:
            self.node.broker.scrubber.start(0)

        self._loop.live(self.life, start())

    # Lives.

    def start(self) -> None:
        """Begins a life; the node comes up by itself."""
        assert not self.is_alive
        self.lives += 1
        self._network.host(self.host).is_up = True
        life = self.life = Life(f"node-{self.id}.{self.lives}", self.host, self.rate, self._rng.randrange(-2000, 2000))
        self.disk.on_death = lambda: self._died(with_power=True)
        self.disk.keeps_any_pages = self.properties.get("log.flush.interval.messages") == "1" and self.lives % 2 == 1
        self.is_started = False
        self._loop.live(life, self._run(life))

    async def _run(self, life: Life) -> None:
        clock = LifeClock(self._loop, life)
        self.disk.now_ms = clock.wall_ms()
        executor = LoopExecutor(self._rng, self.slowness)
        environment = Environment(clock, self._random, self.disk, executor, journal=self.journal)
        if self.store is not None:
            environment = environment._replace(new_store_client=partial(self.store.new_client, host=self.host))
        node = Node(self._config, environment, gateway=None)
        self._stopping = stopping = asyncio.Event()
        self.node = node
        try:
            await node.start()
            self.is_started = True
            waits = [asyncio.ensure_future(each.wait()) for each in (stopping, node.failed)]
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
            for wait in waits:
                wait.cancel()
            if isinstance(node._fault, BUGS):
                self._on_bug(f"{life.name} has given up: {node._fault!r}")
            await node.stop()
        except Exception as error:
            if not isinstance(error, StartupError | StorageError | OSError) and not life.is_dead:
                self._on_bug(f"{life.name} fails: {error!r}")
            self.start_failures.append(f"{life.name}: {error!r}")
        self.is_started = False
        self.end(with_power=True)

    def has_failed_directory(self) -> bool:
        """A failed sync is never tried again: such a directory is offline until the node starts anew."""
        return self.is_started and self.node is not None and bool(self.node.directories.offline)

    def ask_to_stop(self) -> None:
        if self._stopping is not None and self.is_started:
            self._stopping.set()

    def end(self, *, with_power: bool) -> None:
        """Ends the process, voluntarily or by force. Unsynced data stays in the page cache unless the power
        failed too."""
        self._died(with_power=with_power)

    def _died(self, *, with_power: bool) -> None:
        life = self.life
        if life is None or life.is_dead:
            return
        life.is_dead = True
        self.is_started = False
        self.node = None
        self.disk.on_death = None
        self._network.process_died(life, with_power=with_power)
        self.lost_writes += not with_power and self.disk.has_unsynced
        # If the node is in the middle of an operation, every remaining step fails.
        self.disk.crash_at_step = 0
        self._loop.at(self._loop.now, self.disk.kill if with_power else self.disk.power_cut)
