"""Commands on a listener whose addresses do not show the machines. Each loopback address counts as one."""

import pytest

from admin.balance.observe import observe
from admin.balance.planner import plan_decommission
from tests.features.cluster.test_administration import rows_of
from tests.features.cluster.test_balance import ask, await_brokers, await_health, reassign
from tests.support.cluster import BROKER, COMBINED, Cluster, running_cluster
from tests.support.lines import run_line
from tests.support.needs import needs_linux
from tests.support.ports import free_ports


@pytest.mark.extended
def test_the_machine_of_a_broker_that_is_down_is_known(tmp_path):
    needs_linux("other systems have only one loopback address")
    cluster = Cluster(tmp_path, [COMBINED, BROKER, BROKER, BROKER])
    for node, machine, port in zip(cluster.brokers, (1, 2, 3, 3), free_ports(4), strict=True):
        node.extra |= {
            "listeners": f"{node.settings()['listeners']},NODES://127.0.0.{machine}:{port}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,NODES:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "NODES",
        }
    with running_cluster(cluster):
        at = cluster.nodes[1].bootstrap
        rows_of(at, "topic create spread shared -p 4 -r 2")
        reassign(at, "spread --brokers 2,4")
        reassign(at, "shared --brokers 3,4")
        rows_of(at, "topic create ballast -p 12 -r 1")
        reassign(at, "ballast --brokers 1")
        await_health(at)
        cluster.nodes[4].stop()
        await_brokers(at, {1, 2, 3})
        moves = ask(at, lambda client: plan_decommission(observe(client, 1).layout, [2]))
        assert [sorted(each.after) for each in moves.values()] == [[1, 4]] * 4
        assert "127.0.0.3 would stop 4 partitions" in run_line("doctor", at).out
