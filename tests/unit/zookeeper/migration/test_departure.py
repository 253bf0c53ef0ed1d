"""`barnabas migrate zookeeper` once more, for a cluster that has left ZooKeeper."""

from __future__ import annotations

import socket
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from tests.support.memory_files import MemoryFiles
from tests.support.zookeeper_in_memory import MemoryZooKeeper, Stat
from zookeeper.migration.commands import give_up, migrate
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.kazoo_client import Login
from zookeeper.migration.plan import MigrationOptions

BROKER = b'{"endpoints":["PLAINTEXT://127.0.0.1:9092"],"port":9092,"host":"127.0.0.1","version":5}'


class Cluster:
    """Two brokers, on reserved ports."""

    def __init__(self, server: MemoryZooKeeper, directory: Path) -> None:
        self.server = server
        self.files = MemoryFiles()
        self.sockets = [socket.socket() for _ in range(2)]
        self.configs = []
        for number, each in enumerate(self.sockets, 1):
            each.bind(("127.0.0.1", 0))
            file = directory / f"broker-{number}.properties"
            file.write_text(
                f"broker.id={number}\nzookeeper.connect=zk\nlisteners=PLAINTEXT://127.0.0.1:{self.port(number)}\n"
                "password.encoder.secret=secret of the passwords\n"
            )
            self.configs.append(file)

    def port(self, broker: int) -> int:
        return int(self.sockets[broker - 1].getsockname()[1])

    def start(self, broker: int) -> None:
        self.sockets[broker - 1].listen()

    def migrate(self, out: str | None = None, controllers: Sequence[str] = ()) -> str:
        said: list[str] = []
        migrate("zk:2181", Login(), self.configs, MigrationOptions(controllers), out, self.files, said.append)
        return "\n".join(said)

    def written(self, out: str) -> dict[str, bytes]:
        return {name: self.files.read_bytes(f"{out}/{name}") for name in self.files.list_dir(out)}


@pytest.fixture
def cluster(server: MemoryZooKeeper, tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster(server, tmp_path)
    yield cluster
    for each in cluster.sockets:
        each.close()


def test_while_the_nodes_serve_there_is_no_plan(cluster: Cluster) -> None:
    assert "nodes        1, 2" in cluster.migrate()
    cluster.migrate("/new")
    cluster.start(2)
    before = dict(cluster.server.nodes)
    told = cluster.migrate()
    assert "dates from 1970-01-01 00:00:00 UTC" in told
    assert f"The migration is complete: the new nodes respond at 127.0.0.1:{cluster.port(2)}." in told
    assert "zookeeper zk:2181 --undo --config" in told
    assert f"--finalize --bootstrap-server 127.0.0.1:{cluster.port(2)}" in told
    assert "nodes        1, 2" not in told
    with pytest.raises(MigrationError, match=r"nothing was written\.\n.*\nThe migration is complete"):
        cluster.migrate("/again")
    assert not cluster.files.exists("/again")
    assert cluster.server.nodes == before


def test_while_nobody_answers_the_same_files_can_be_written_again(cluster: Cluster) -> None:
    cluster.migrate("/new")
    told = cluster.migrate()
    assert f"no response from 127.0.0.1:{cluster.port(1)}, 127.0.0.1:{cluster.port(2)}." in told
    assert "--undo --never-started" in told
    assert "The migration is complete" not in told
    cluster.migrate("/again")
    assert cluster.written("/again") == cluster.written("/new")
    with pytest.raises(MigrationError, match="differs from the one with which the cluster was migrated"):
        cluster.migrate("/other", ["2"])
    assert not cluster.files.exists("/other")
    give_up("zk:2181", Login(), print)
    cluster.migrate("/other", ["2"])


def test_an_old_broker_that_answers_is_no_new_node(cluster: Cluster) -> None:
    cluster.migrate("/new")
    cluster.start(1)
    cluster.server.nodes["/brokers/ids/1"] = BROKER, Stat(0, 7)
    told = cluster.migrate()
    assert "Old brokers were started after the migration, and cannot serve clients: 1. Stop them." in told
    assert f"no response from 127.0.0.1:{cluster.port(2)}." in told
