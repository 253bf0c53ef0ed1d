"""The migration command on a real ZooKeeper with a cluster's znodes: killed at any moment, and with a login."""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from broker.metadata.raft_log import DIRECTORY_NAME
from storage.files import DiskFiles
from tests.features.zookeeper.planted import plant
from tests.support.node import ROOT
from tests.support.ports import free_ports
from tests.support.zookeeper import ZooKeeperServer, running_zookeeper
from tests.unit.zookeeper.migration.trees import recorded
from zookeeper.migration.commands import NOT_MIGRATED, give_up, migrate
from zookeeper.migration.connection import ZooKeeper
from zookeeper.migration.kazoo_client import ANY_VERSION, Change, Login
from zookeeper.migration.plan import MigrationOptions
from zookeeper.migration.tree import Tree

pytestmark = pytest.mark.long

VERSION = "3.6.2"


@pytest.fixture(scope="module")
def zookeeper(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ZooKeeperServer]:
    with running_zookeeper(tmp_path_factory.mktemp("zookeeper")) as server:
        yield server


@pytest.fixture
def address(zookeeper: ZooKeeperServer, tmp_path: Path) -> str:
    """Returns the address of the test's own cluster."""
    chroot = f"{zookeeper.address}/{tmp_path.name}"
    plant(chroot, recorded(VERSION))
    return chroot


@pytest.fixture
def configs(tmp_path: Path) -> list[Path]:
    files = []
    for broker, port in enumerate(free_ports(2), 1):
        file = tmp_path / f"broker-{broker}.properties"
        file.write_text(
            f"broker.id={broker}\nzookeeper.connect=zk\nlisteners=PLAINTEXT://127.0.0.1:{port}\n"
            "password.encoder.secret=secret of the passwords\n"
        )
        files.append(file)
    return files


def read(address: str) -> Tree:
    with ZooKeeper(address) as connected:
        return connected.read()


def written(directory: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in directory.iterdir()}


def run(address: str, configs: list[Path], out: Path | None) -> list[str]:
    said: list[str] = []
    migrate(address, Login(), configs, MigrationOptions(), None if out is None else str(out), DiskFiles(), said.append)
    return said


def test_a_plan_changes_nothing_and_a_rollback_leaves_nothing(
    address: str, configs: list[Path], tmp_path: Path
) -> None:
    before = read(address).nodes
    assert "nodes        1, 2" in run(address, configs, None)
    assert read(address).nodes == before and sorted(tmp_path.iterdir()) == configs
    run(address, configs, tmp_path / "new")
    assert read(address).nodes.keys() - before.keys() == {"/controller"}
    give_up(address, Login(), print)
    assert read(address).nodes == before
    said: list[str] = []
    give_up(address, Login(), said.append)
    assert said == [NOT_MIGRATED]


def test_a_broker_that_starts_meanwhile_is_noticed(address: str, configs: list[Path], tmp_path: Path) -> None:
    with ZooKeeper(address) as connected:
        tree = connected.read()
        connected.apply([Change("/controller_epoch", b"99", ANY_VERSION)])
        assert not connected.claim(b"{}", tree.nodes["/controller_epoch"].version)


def run_until_done(address: str, *arguments: str) -> None:
    """Kills the command later each time, until it ends by itself."""
    line = [sys.executable, "-m", "barnabas", "migrate", "zookeeper", address, *arguments]
    wait_s, ended = 0.3, False
    while not ended:
        process = subprocess.Popen(line, cwd=ROOT, stdout=subprocess.DEVNULL)
        time.sleep(wait_s)
        ended = process.poll() is not None
        process.send_signal(signal.SIGKILL)
        process.wait()
        wait_s *= 1.25
    assert process.returncode == 0


def test_a_migration_killed_at_any_moment_can_be_run_again(address: str, configs: list[Path], tmp_path: Path) -> None:
    before = read(address)
    run(address, configs, tmp_path / "expected")
    give_up(address, Login(), print)
    out, logs = tmp_path / "new", tmp_path / "copy" / DIRECTORY_NAME
    run_until_done(address, "--out", str(out), "--config", *map(str, configs))
    found = {name: data for name, data in written(out).items() if not name.endswith((".tmp", ".part"))}
    assert found == written(tmp_path / "expected")

    # The state of a controller that has written nothing since.
    logs.mkdir(parents=True)
    (snapshot,) = out.glob("*.checkpoint")
    snapshot.rename(logs / snapshot.name)
    node = str(out / "node-1.properties")
    run_until_done(address, "--undo", "--metadata", str(logs), "--config", node, *map(str, configs))
    after = read(address)
    assert after.nodes.keys() == before.nodes.keys()
    same = [path for path, node in before.nodes.items() if after.nodes[path].data == node.data]
    assert len(same) >= len(before.nodes) - 12, "only epochs have changed"
