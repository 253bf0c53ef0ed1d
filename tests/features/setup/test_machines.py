"""Generated clusters beyond three nodes. Each loopback address counts as a machine."""

import re
import shutil
import subprocess

import pytest

from commands.setup.services import PROGRAM
from tests.features.setup.nodes import DEADLINE_S, kill_services
from tests.support.waiting import poll


def set_up_three_machines(nodes, *options):
    for number, node in enumerate(nodes, 1):
        node.place = (f"127.0.0.{number}", f"--port={node.port}")
    nodes[0].init(*options)
    nodes[1].join(2, nodes[0])
    nodes[2].join(3, nodes[0])
    nodes[0].run("cluster", "grow")


@pytest.mark.extended
def test_a_running_broker_takes_over_a_vote(nodes):
    first, second, third, fourth = nodes
    set_up_three_machines(nodes)
    fourth.join(4, first)
    first.run("produce", "orders", "one")
    advice = re.search(r"`sudo barnabas (join 4 .*?)`", first.run("cluster", "decommission", 3, "--dry-run").stderr)
    assert "barnabas join 4" in fourth.refuse("cluster", "add-controller", 4, "-y", "--command-config", fourth.file)
    fourth.run(*advice[1].split())
    assert "WARN" not in first.run("cluster", "decommission", 3, "-y").stderr
    kill_services(third.folder)
    kill_services(first.folder)
    second.run("topic", "create", "needs-the-quorum", "-r", 1)
    assert fourth.read_values("orders") == ["one"]


@pytest.mark.long
def test_no_command_misses_the_data_of_several_processes(nodes, tmp_path):
    node = nodes[0]
    node.init()
    node.run("produce", "orders", "one")
    node.run("service", "stop")
    shutil.move(node.folder / "data", tmp_path / "moved")
    (node.folder / "data").mkdir()
    shutil.move(tmp_path / "moved", node.folder / "data/node1")
    for words in (("init", *node.place), ("service", "start")):
        error = node.run(*words, code=1).stderr
        assert "--processes" in error and "--restore" not in error
    with subprocess.Popen([*PROGRAM, "serve", node.file, "--processes=1"], cwd=node.folder) as service:
        try:
            poll(lambda: node.run("cluster", "health", code=None), lambda done: done.returncode == 0)
            assert node.read_values("orders") == ["one"]
            assert "its vote already" in node.run("cluster", "add-controller", "--command-config", node.file).stderr
            assert "uses" in node.refuse("join", 1, *node.place)
        finally:
            service.terminate()
            service.wait(DEADLINE_S)
