"""Two machines of a generated cluster return to snapshots, and the operator follows a stopped node's message."""

import re
import shlex
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.features.setup.nodes import kill_services
from tests.support.waiting import wait_until


def start(*nodes):
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda each: each.run("service", "start"), nodes))


def read_stored(node, folder):
    content = b"".join(each.read_bytes() for each in sorted(node.folder.glob(f"data/{folder}/*.log")))
    return re.findall(rb"<(\w{3,4})>", content)


@pytest.mark.long
def test_a_generated_cluster_keeps_one_history(nodes, tmp_path):
    first, second, third = members = nodes[:3]
    (tmp_path / "backup").mkdir()
    first.init("--backup", (tmp_path / "backup").as_uri())
    first.run("topic", "create", "orders", "-p", 1, "-c", "unclean.leader.election.enable=true")
    second.join(2, first)
    third.join(3, first)
    first.run("cluster", "grow")
    first.run("produce", "orders", "<both>")
    kill_services(tmp_path)
    for node in (first, second):
        # These two must be able to take writes without the third.
        node.file.write_text(f"{node.file.read_text()}\nbarnabas.election.wait.ms=1000\n")
        shutil.copytree(node.folder / "data", tmp_path / f"snapshot-{node.folder.name}")
    start(*members)
    first.run("produce", "orders", "<old>")
    wait_until(lambda: b"old" in read_stored(third, "orders-0"))
    kill_services(tmp_path)
    for node in (first, second):
        shutil.rmtree(node.folder / "data")
        (tmp_path / f"snapshot-{node.folder.name}").rename(node.folder / "data")
    start(first, second)
    wait_until(lambda: first.run("produce", "orders", "<new>", code=None).returncode == 0)

    third.run("service", "start", code=None)
    # Either side can win the election, and then the other one stops.
    wait_until(lambda: third.pid is None or first.pid is None)
    running, stopped = (first, third) if third.pid is None else (third, first)
    command = shlex.split(re.search(r"`barnabas (keep-history 3 .*?)`", (stopped.folder / "node.log").read_text())[1])
    assert "stop all nodes first" in running.run(*command[:2], running.folder / "data", code=2).stderr
    for node in members:
        node.run("service", "stop")
    assert "--yes" in stopped.run(*command, code=2).stderr
    for node in members:
        node.run(*command[:2], node.folder / "data", "--yes")
    for node in (first, second):  # The second node's key lacks the third's address.
        assert "history of node 3" in node.run("service", "start").stdout
    start(third)

    wait_until(lambda: first.run("cluster", "health", code=None).returncode == 0)
    first.run("produce", "orders", "<last>")
    for node in members:
        wait_until(lambda node=node: read_stored(node, "orders-0") == [b"both", b"old", b"last"])
    assert b"new" in read_stored(first, "orders-0.*-stray")
    assert "stray" in first.run("doctor", code=None).stdout
    kill_services(tmp_path)
    for node in (first, third):
        node.run("fsck", node.folder / "data")


@pytest.mark.long
def test_the_history_of_a_joined_node_without_a_vote_can_be_kept(nodes, tmp_path):
    first, second = nodes[:2]
    first.init()
    second.join(2, first)
    first.run("service", "stop")
    shutil.copytree(first.folder / "data", tmp_path / "snapshot")
    start(first)
    first.run("topic", "create", "orders", "-p", 1, "-r", 2)
    first.run("produce", "orders", "<old>")
    wait_until(lambda: read_stored(second, "orders-0"))
    kill_services(tmp_path)
    shutil.rmtree(first.folder / "data")
    (tmp_path / "snapshot").rename(first.folder / "data")
    start(first)
    second.run("service", "start", code=None)
    wait_until(lambda: second.pid is None)

    command = shlex.split(re.search(r"`barnabas (keep-history 2 .*?)`", (second.folder / "node.log").read_text())[1])
    first.run("service", "stop")
    path = re.search(r"Copy (\S+) to one of the voters \(1\)", second.run(*command, "--yes").stdout)[1]
    on_voter = (*command[:2], first.folder / "data", "--yes", "--metadata")
    assert "copy it again" in first.run(*on_voter, first.file, code=2).stderr
    first.run(*on_voter, shutil.copy(path, tmp_path))
    start(first, second)
    wait_until(lambda: read_stored(first, "orders-0") == [b"old"])
    assert first.read_values("orders") == ["<old>"]
