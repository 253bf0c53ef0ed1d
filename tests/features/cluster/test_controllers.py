"""`barnabas cluster add-controller` and `remove-controller`, after a lost disk too, and on a secured cluster."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from commands.client.main import main
from tests.support.cluster import Cluster, ClusterNode, running_cluster
from tests.support.kafka_commands import Done, command
from tests.support.lines import run_line
from tests.support.secured_cluster import SecuredCluster
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

Run = Callable[[str], Done]


def rows(done: Done) -> list[dict[str, Any]]:
    assert done.code == 0, done
    return [json.loads(line) for line in done.out.splitlines()]


def bootstrap_for_nodes(cluster: Cluster) -> str:
    """Returns the inter-broker addresses. A node of the secured cluster has no password for the client listener."""
    found = re.findall(r"BROKERS://([\d.:]+)", " ".join(node.extra.get("listeners", "") for node in cluster.brokers))
    return ",".join(found) or cluster.bootstrap


def lose_disk(node: ClusterNode) -> None:
    node.kill()
    shutil.rmtree(node.data)


@pytest.mark.long
@pytest.mark.parametrize("kind", [Cluster, SecuredCluster])
def test_a_controller_is_replaced_by_one_command(kind: type[Cluster], tmp_path: Path) -> None:
    with running_cluster(kind(tmp_path)) as cluster:
        first, _, third = cluster.nodes.values()
        login = f" --command-config {first.properties_file}" if kind is SecuredCluster else ""
        bootstrap = bootstrap_for_nodes(cluster)

        def run(words: str) -> Done:
            return run_line(f"{words}{login}", bootstrap)

        def roles() -> list[tuple[int, str]]:
            (info,) = rows(run("cluster info"))
            return [(each["node"], "observer" if each["role"] == "observer" else "votes") for each in info["quorum"]]

        own_file = f"--command-config {third.properties_file}"
        assert "is already a voter" in run_line(f"cluster add-controller {own_file}", bootstrap).errors
        lose_disk(third)
        wait_until(lambda: "is down" in run("cluster add-controller").errors)
        assert "2 voters would run, and more than half have to" in run("cluster remove-controller 2 -y").errors

        third.format("--no-initial-controllers")
        third.start()
        assert roles() == [(1, "votes"), (2, "votes"), (3, "votes"), (3, "observer")]
        planned = rows(run("cluster add-controller --dry-run"))
        assert [(each["controller"], each["vote"]) for each in planned] == [(3, "taken away"), (3, "given")]
        assert "Without a terminal" in run("cluster add-controller").errors
        rows(run("cluster add-controller -y"))
        assert roles() == [(1, "votes"), (2, "votes"), (3, "votes")]
        assert run("cluster add-controller").out == "", "there is nothing left to do"

        # A removed controller is added again with its own file, which has the controllers' addresses.
        rows(run("cluster remove-controller 3 -y"))
        assert roles() == [(1, "votes"), (2, "votes"), (3, "observer")]
        assert "run this on its host" in run("cluster add-controller 3 -y").errors
        assert main(["cluster", "add-controller", "--command-config", str(third.properties_file), "-y"]) == 0
        assert roles() == [(1, "votes"), (2, "votes"), (3, "votes")]

        assert "is still a voter" in run("cluster unregister 3 --controller -y").errors
        rows(run("cluster remove-controller 3 -y"))
        third.stop()
        assert rows(run("cluster unregister 3 --controller -y")) == [{"controller": 3, "result": "forgotten"}]
        assert "is not registered" in run("cluster unregister 3 --controller -y").errors


def has_caught_up(describe: str, node: str) -> bool:
    """Whether the leader reports the observer as caught up and has committed. It accepts no new voter earlier."""
    rows = [line.split() for line in command(describe).out.splitlines()[1:]]
    return any(row[0] == node and row[-1] == "Observer" and row[5] != "-1" for row in rows) and all(
        row[3] == "0" for row in rows
    )


@pytest.mark.parametrize("kind", [Cluster, pytest.param(SecuredCluster, marks=pytest.mark.long)])
def test_kafkas_command_takes_the_nodes_own_file(kind: type[Cluster], tmp_path: Path) -> None:
    with running_cluster(kind(tmp_path)) as cluster:
        third = cluster.nodes[3]
        for where in (
            f"--bootstrap-server {bootstrap_for_nodes(cluster)}",
            f"--bootstrap-controller {cluster.bootstrap_controllers}",
        ):
            tool = f"kafka-metadata-quorum {where} --command-config {third.properties_file}"
            described = command(f"{tool} describe --replication")
            (directory,) = (line.split()[1] for line in described.out.splitlines() if line.startswith("3 "))
            seat = f"--controller-id 3 --controller-directory-id {directory}"
            removed = command(f"{tool} remove-controller {seat}")
            assert removed.out == f"Removed  KRaft controller 3 with directory id {directory}\n", removed
            wait_until(partial(has_caught_up, f"{tool} describe --replication", "3"))
            added = command(f"{tool} add-controller")
            address = f"CONTROLLER://{third.controller_address}"
            assert added.out == f"Added controller 3 with directory id {directory} and endpoints: {address}\n", added
        third.stop()
        removed = command(f"{tool} remove-controller {seat} --unregister")
        assert removed.out.endswith("\nUnregistered KRaft controller 3\n"), removed
        again = command(f"kafka-cluster unregister-controller {where} --config {third.properties_file} --id 3")
        assert "Controller 3 is not registered" in again.errors, again
