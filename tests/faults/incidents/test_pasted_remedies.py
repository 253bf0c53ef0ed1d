"""The commands that `doctor` prints end the problem when they are pasted into the terminal that ran it.

tests/packaging/compose/remedies.py does the same in Compose.
"""

import sys

import pytest

from tests.features.guide.shell import Shell
from tests.features.setup.folder_hosts import folder_hosts
from tests.features.setup.manual_operator import NAMES, Operator
from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.librdkafka import producer
from tests.support.needs import needs_tool
from tests.support.netns import namespaces_available, network
from tests.support.node import running_node
from tests.support.remedies import copy_printed, read_printed
from tests.support.small_disks import can_mount, small_disk
from tests.support.systemd_hosts import USER, systemd_hosts
from tests.support.waiting import DEADLINE_S, poll

pytestmark = pytest.mark.long

CONTENT = "Nothing is wrong"
DOCTOR = "barnabas doctor --table"


def await_doctor(shell, text):
    return poll(lambda: shell.run(f"{DOCTOR} || true").stdout, lambda output: text in output, text, pause_s=1)


def test_a_stopped_node_of_serve(tmp_path):
    needs_tool(namespaces_available(), "root and ip, to use the default port")
    shell = Shell(tmp_path, {})
    with network(1) as hosts, hosts.inside(1):
        with shell.running(copy_printed(await_doctor(shell, "Cannot connect"))):
            await_doctor(shell, CONTENT)
            shell.run("barnabas produce orders kept")
        with shell.running(copy_printed(await_doctor(shell, "Cannot connect"))):
            await_doctor(shell, CONTENT)
            assert "kept" in shell.run("barnabas consume orders -e").stdout


def test_a_disk_that_old_records_have_filled(tmp_path):
    needs_tool(can_mount(), "root, to mount a small disk")
    settings = {
        "log.dirs": str(tmp_path / "disk/data"),
        "barnabas.disk.reserved.bytes": "1000000",
        "log.segment.bytes": str(1 << 20),
        "log.retention.ms": "-1",
        "log.retention.check.interval.ms": "500",
        "log.initial.task.delay.ms": "0",
        "log.segment.delete.delay.ms": "100",
    }
    with small_disk(tmp_path / "disk", 40), running_node(tmp_path / "node", settings) as node:
        shell = Shell(tmp_path / "work", {}, BARNABAS_BOOTSTRAP_SERVER=node.bootstrap)
        shell.run("barnabas topic create clicks; barnabas topic create prices -c cleanup.policy=compact")
        writer = producer(node.bootstrap)
        for number in range(380):
            topic = "clicks" if number % 3 == 0 else "prices"
            writer.produce(topic, bytes(100_000), key=str(number), timestamp=1_000_000)
        assert writer.flush(DEADLINE_S) == 0
        shell.run(copy_printed(await_doctor(shell, "% full"), "Topic clicks takes"))
        await_doctor(shell, CONTENT)


@pytest.mark.parametrize(("size", "is_static"), [(3, False), (4, True), (4, False)])
def test_a_lost_node_of_a_cluster_that_was_set_up_by_hand(tmp_path, size, is_static):
    with running_cluster(Cluster(tmp_path, [COMBINED] * size, is_static=is_static)) as cluster:
        shell = Shell(tmp_path / "work", {}, BARNABAS_BOOTSTRAP_SERVER=cluster.nodes[1].bootstrap)
        shell.run("barnabas topic create orders -p 4 -r 3")
        cluster.nodes[size].stop()
        output = await_doctor(shell, f"Only if node {size} is gone for good")
        if size == 3 or is_static:
            assert not [each for each in read_printed(output) if "gone for good" in each] and "same id" in output
            shell.run(f"barnabas cluster decommission {size} --dry-run", code=1)
        else:
            shell.run(copy_printed(output, "gone for good"))
            await_doctor(shell, CONTENT)


@pytest.mark.parametrize("kind", ["folders", pytest.param("systemd", marks=pytest.mark.docker)])
@pytest.mark.timeout(1500)
def test_a_cluster_from_init(kind, tmp_path):
    first, second, third = NAMES
    fourth = "host4.example"

    def ask(text, name=first):
        output = operator.await_output(name, f"sudo {DOCTOR}", text)
        assert kind == "systemd" or "sudo" not in output, output  # These hosts would ignore it.
        return output

    def paste(output, *names, choice=""):
        for name in names:
            operator.run(name, copy_printed(output, choice))
        operator.await_health(first)

    with folder_hosts(tmp_path) if kind == "folders" else systemd_hosts() as hosts:
        operator = Operator(hosts, sys.executable)
        operator.follow("run/production", "The first machine")
        operator.run(first, "sudo barnabas service stop")
        paste(ask("Cannot connect"), first)

        operator.follow("run/production", "An application")
        operator.follow("run/production", "Three machines")
        operator.run(first, "sudo barnabas config set topic shop.orders min.insync.replicas=1")
        paste(ask("less durable"), first, choice="correct it")
        assert "less durable" not in operator.run(first, f"sudo {DOCTOR}")

        operator.run(second, "sudo barnabas service stop")
        paste(ask("Node 2"), second)

        for name in (second, third):
            operator.run(name, "sudo barnabas service stop")
        output = ask("Nodes 2 and 3")
        assert "barnabas join" not in output, output
        paste(output, second, third)

        operator.run(third, "sudo barnabas service stop; sudo rm -r /var/lib/barnabas/data")
        paste(ask("disk of node 3 is lost"), third, choice="disk of node 3 is lost")

        operator.hosts[fourth] = hosts.add(fourth)
        key = operator.hosts[first].run("cat /etc/barnabas/cluster.key").output
        operator.hosts[fourth].write_file("cluster.key", key, user=USER, mode=0o600)
        operator.run(fourth, f"sudo barnabas join 4 {fourth} --key cluster.key --vote")
        operator.follow("run/operate", "Replacing a machine", slice(1, 3))
        paste(ask("as after a decommission"), first)
