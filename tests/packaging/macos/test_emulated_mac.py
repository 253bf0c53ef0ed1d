"""Barnabas on a Mac, as far as Linux can show it: a node, its files, and the brokers that tests of others get."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.features.cluster import test_processes
from tests.packaging.macos.environment import emulated_mac
from tests.support import librdkafka
from tests.support.needs import needs_linux
from tests.support.node import ROOT, BarnabasNode, running_node

pytestmark = pytest.mark.long

OF_A_TEST = """
from barnabas.testing import Broker

with Broker() as kafka:
    kafka.produce("orders", "one")
    kafka.pause()
    kafka.resume()
    kafka.kill()
    kafka.start()
    assert [each.value for each in kafka.records("orders")] == [b"one"]
"""
OF_A_CLUSTER = """
from barnabas.testing import Cluster

with Cluster(3) as cluster:
    cluster.create_topic("orders")
    cluster.produce("orders", "one")
    leader = cluster.leader("orders")
    cluster.kill(leader)
    assert cluster.leader("orders") != leader
    cluster.produce("orders", "two")
    cluster.start(leader)
    assert [each.value for each in cluster.records("orders")] == [b"one", b"two"]
"""


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    needs_linux("a real one does without an emulation")
    return emulated_mac(tmp_path_factory.mktemp("mac"))


@pytest.fixture(autouse=True)
def _processes_on_a_mac(python: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Every Python process that the tests start runs in the emulated environment."""
    monkeypatch.setattr(sys, "executable", str(python))


def fsck(node: BarnabasNode) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "barnabas", "fsck", str(node.data)]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)


def test_a_node_serves_and_its_files_can_be_checked(tmp_path: Path) -> None:
    with running_node(tmp_path, {"socket.send.buffer.bytes": "20000000"}) as node:
        written = librdkafka.produce(node.bootstrap, "orders", [b"one", b"two"])
        assert librdkafka.read_all(node.bootstrap, "orders") == sorted(written.values(), key=lambda each: each.offset)
        assert f"is in use by process {node.pid}" in fsck(node).stderr
        assert node.stop() == 0, node.log_text()
        checked = fsck(node)
        assert checked.returncode == 0, checked.stdout + checked.stderr


def test_nodes_do_not_outlive_their_supervisor(tmp_path: Path) -> None:
    """On Linux the kernel would signal the parent's death to them."""
    test_processes.test_nodes_stop_when_their_supervisor_is_killed(tmp_path)


@pytest.mark.parametrize("program", [OF_A_TEST, OF_A_CLUSTER], ids=["broker", "cluster"])
def test_fixture_brokers_start_on_a_mac(program: str) -> None:
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
