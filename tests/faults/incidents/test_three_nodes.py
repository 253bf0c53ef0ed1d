"""The incidents and normal situations of three machines, one after the other, as their watchers report them."""

from contextlib import contextmanager

import pytest

from tests.faults.incidents.watched_cluster import call_services, kill_node, reboot, watched_cluster
from tests.support.host_faults import CLIENTS_PORT, close_port, hang_syncs

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("incidents-of-three-nodes")]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with watched_cluster(tmp_path_factory.mktemp("three"), 3) as running:
        yield running


@contextmanager
def kill_machines(hosts):
    # Otherwise a controller that is killed last could still fence the first machine.
    for each in hosts:
        each.network.cut_off(each.id)
    for each in hosts:
        each.victim.kill()
    hosts[0].network.heal()
    try:
        yield
    finally:
        for each in hosts:
            call_services(each, "services.watcher.start(); services.node.start()")


def test_a_dead_node(cluster):
    host = cluster.find_host(is_controller=False)
    cluster.expect_report(kill_node(host), "broker-fenced", f"{host.address} is down; applications continue")


@pytest.mark.parametrize("is_controller", [True, False], ids=["on the controller", "on another node"])
def test_syncs_that_hang(cluster, is_controller):
    host = cluster.find_host(is_controller=is_controller)
    cluster.expect_report(hang_syncs(host.victim), "disk-hangs", f"the disk of {host.address} hangs")


def test_a_closed_port_for_clients(cluster):
    host = cluster.find_host(is_controller=False)
    effect = f"a port of {host.address} is closed"
    cluster.expect_report(close_port(host.victim, CLIENTS_PORT), "listener-unreachable", effect)


def test_two_dead_machines(cluster):
    survivor = cluster.find_host(is_controller=False)
    dead = [each for each in cluster.hosts if each is not survivor]
    effect = f"writes have stopped: {dead[0].address} is down and {dead[1].address} is down"
    cluster.expect_report(kill_machines(dead), "advertised-refused", effect, [survivor])


def test_a_rolling_restart_is_quiet(cluster):
    with cluster.default_hold(), cluster.expect_silence():
        for host in cluster.hosts:
            host.run("cluster", "can-stop", host.id, "--wait", "--timeout", "4m")
            host.run("service", "restart")


def test_a_reboot_is_quiet(cluster):
    with cluster.default_hold(), cluster.expect_silence():
        reboot(cluster.hosts[-1])
