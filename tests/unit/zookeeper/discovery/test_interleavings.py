"""First nodes start at once. Between any two calls to ZooKeeper another one acts, a session ends or a process dies."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest

from broker.environment.errors import StartupError
from client.addresses import Address
from config.node_config import NodeConfig
from storage.files import make_dirs_durably
from tests.support.memory_files import MemoryFiles
from tests.support.zookeeper_in_memory import MemoryZooKeeper
from zookeeper.bridge.errors import DisconnectedError
from zookeeper.discovery.connection import ZooKeeperConfig, ZooKeeperConnection
from zookeeper.discovery.disk import Disk
from zookeeper.discovery.serving import Startup
from zookeeper.discovery.settings import OldSettings, Placement
from zookeeper.discovery.starting import Decision, FoundCluster, JoinCluster, Refuse

ACCESS = ZooKeeperConfig("127.0.0.1:1/some/root")
SETTINGS = {"zookeeper.connect": ACCESS.address, "log.dirs": "/one,/two"}


class ProcessKilledError(BaseException):
    pass


class Client:
    """The calls that a Link makes. `between` runs before and after each."""

    connected = True
    auth_data = ()

    def __init__(self, server: MemoryZooKeeper, between: Callable[[], None]) -> None:
        self._server = server
        self._between = between
        self.inner = server.client()

    def __getattr__(self, name: str) -> Callable[..., Any]:
        def begin(path: str, *arguments: Any, watch: object = None, **options: Any) -> Any:
            return SimpleNamespace(get=lambda timeout: call(path, *arguments, **options))

        def call(path: str, *arguments: Any, **options: Any) -> Any:
            self._between()
            result = getattr(self.inner, name.removesuffix("_async"))(path, *arguments, **options)
            self._between()
            return result

        return begin


class MemoryLink(ZooKeeperConnection):
    def __init__(self, server: MemoryZooKeeper, between: Callable[[], None]) -> None:
        super().__init__(ACCESS)
        self._new_client: Callable[[], Client] = lambda: Client(server, between)

    def _connect(self) -> None:
        self._client = self._new_client()

    def close(self, wait_s: float = 0.0) -> None:
        if self._client is not None:
            self._client.inner.stop()
        self._client = self._shown = None


class Machine:
    """A disk, and the processes that start on it one after the other."""

    def __init__(self, world: World, number: int, broker_id: int) -> None:
        self._world = world
        listeners = f"PLAINTEXT://127.0.0.1:{number},CONTROLLER://127.0.0.1:{number + 100}"
        given = {"broker.id": str(broker_id), "listeners": listeners, "controller.listener.names": "CONTROLLER"}
        self._old = OldSettings({**given, **SETTINGS})
        files = MemoryFiles()
        make_dirs_durably(files, "/one")
        self.disk = Disk(NodeConfig(self._old.completed(Placement(0, Address("127.0.0.1", 1)))), files)
        self.is_busy = False
        self.restart()

    def restart(self) -> None:
        self.link = MemoryLink(self._world.server, self._between)
        self._start = Startup(self._old, self.disk, self.link, delay_s=0)
        self.outcome: Decision | None = None

    def step(self) -> None:
        self.is_busy = True
        try:
            with suppress(DisconnectedError):
                self._decide()
        except ProcessKilledError:
            self.link.close()
            self.restart()
        finally:
            self.is_busy = False

    def _decide(self) -> None:
        decision = self._start.step()
        if isinstance(decision, FoundCluster | JoinCluster):
            self._between()
            if self._world.is_rough and self._world.random.random() < 0.3:
                raise ProcessKilledError
            self._start.settle(decision, NodeConfig(self._old.completed(self._start.place(decision))))
        if isinstance(decision, FoundCluster | JoinCluster | Refuse):
            self.outcome = decision

    def _between(self) -> None:
        world = self._world
        draw = world.random.random() if world.is_rough else 1
        if draw < 0.1:
            world.step()
        elif draw < 0.11:
            self.link.close()
            raise DisconnectedError
        elif draw < 0.12:
            raise ProcessKilledError


class World:
    def __init__(self, seed: int, ids: tuple[int, ...]) -> None:
        self.random = Random(seed)
        self.server = MemoryZooKeeper()
        self.is_rough = True
        self.machines = [Machine(self, number, each) for number, each in enumerate(ids, 1)]

    def step(self) -> None:
        idle = [each for each in self.machines if not each.is_busy and each.outcome is None]
        if idle:
            self.random.choice(idle).step()


@pytest.mark.parametrize("ids", [(1, 2, 3), (-1, -1, -1)])
def test_one_cluster_begins(ids: tuple[int, ...]) -> None:
    refounded = 0
    for seed in range(25):
        world = World(seed, ids)
        for _ in range(15):
            world.step()
        world.is_rough = False
        for machine in world.machines * 3:
            if machine.outcome is None:
                machine.step()
        # No leader runs here, so only a founder gets a disk.
        founders = [each for each in world.machines if each.disk.identity() is not None]
        for machine in founders:
            machine.restart()
            machine.step()
        (going_on,) = (each for each in founders if isinstance(each.outcome, JoinCluster))
        identity, outcome = going_on.disk.identity(), going_on.outcome
        assert identity is not None and isinstance(outcome, JoinCluster)
        assert outcome.roster.voters == {identity.node_id: identity.directory}, seed
        # Without a delay, a node without an id considers a founder lost as soon as its session has ended.
        assert len(founders) == 1 or ids[0] == -1, seed
        refounded += outcome.roster.replaces is not None
    assert refounded


@pytest.mark.parametrize(
    ("file", "content", "reason"),
    [
        ("/one/meta.properties", b"version=0\nbroker.id=1\n", "barnabas migrate zookeeper"),
        ("/two/orders-0/00000000000000000000.log", b"", "holds topics"),
        ("/one/meta.properties", b"version=1\nnode.id=x\n", "cannot be read"),
    ],
)
def test_a_disk_with_other_data_is_refused(file: str, content: bytes, reason: str) -> None:
    files = MemoryFiles()
    make_dirs_durably(files, file.rpartition("/")[0])
    files.write_bytes(file, content)
    config = NodeConfig(OldSettings(SETTINGS).completed(Placement(0, Address("localhost", 14092))))
    with pytest.raises(StartupError, match=reason):
        Disk(config, files).identity()
