"""Each fault sends one message and one all-clear, and ordinary operation sends nothing."""

import re
import sys
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from itertools import count

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from admin.diagnosis.collector import SnapshotCollector
from admin.watch.checks import evaluate_snapshot
from admin.watch.tracker import ProblemTracker
from client.addresses import parse_addresses
from client.settings import Settings
from tests.support.certificate_files import CertificateFolder
from tests.support.cluster import BROKER, COMBINED, CONTROLLER, Cluster, running_cluster
from tests.support.kafka_commands import Commands
from tests.support.launcher import BARNABAS, ROOT
from tests.support.metrics_page import scrape
from tests.support.needs import needs_tool
from tests.support.node import BarnabasNode, running_node
from tests.support.ports import free_ports
from tests.support.secured_cluster import SecuredCluster
from tests.support.small_disks import can_mount, filled, small_disk
from tests.support.waiting import DEADLINE_S, poll, wait_until
from tests.support.watcher import running_receiver, running_watcher

pytestmark = pytest.mark.extended

HOST_DISK = "disk-nearly-full"
REPLICATED = {"default.replication.factor": "3", "min.insync.replicas": "2"}


@contextmanager
def watching(directory, bootstrap, hold="2s", ignored=HOST_DISK, checkout=ROOT):
    wait_until(lambda: Commands(bootstrap).run(f"doctor --ignore={ignored}").code == 0, "a healthy cluster")
    options = ("-b", bootstrap, "--interval=300ms", "--hold", hold, "--ignore", ignored)
    with (
        running_receiver() as receiver,
        running_watcher(directory, *options, "--webhook", receiver.url, "--ping", receiver.url, checkout=checkout),
    ):
        wait_until(lambda: receiver.messages and receiver.pings)
        yield receiver


def await_message(receiver, event):
    return poll(lambda: receiver.messages[-1], lambda last: last["event"] == event, deadline_s=120)


def events_once_healthy(receiver):
    pings = receiver.pings
    wait_until(lambda: receiver.pings > pings + 1)
    return [each["event"] for each in receiver.messages]


def assert_reported_once(receiver, kind):
    assert kind in [each["kind"] for each in await_message(receiver, "all-clear")["ended"]]
    assert events_once_healthy(receiver) == ["started", "problem", "all-clear"], receiver.messages
    assert f"[{kind}]" in receiver.messages[1]["text"]


@contextmanager
def member(bootstrap, group="shop"):
    """Commits the first of two new records."""
    producer = Producer({"bootstrap.servers": bootstrap})
    for _ in range(2):
        producer.produce("orders", b"order", partition=0)
    assert producer.flush(DEADLINE_S) == 0
    settings = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    with closing(Consumer({"bootstrap.servers": bootstrap, **settings})) as consumer:
        consumer.subscribe(["orders"])
        consumer.commit(wait_until(lambda: consumer.poll(0.1)), asynchronous=False)
        yield consumer


@pytest.mark.parametrize(("roles", "hold"), [(BROKER, "5s"), pytest.param(COMBINED, "20s", marks=pytest.mark.long)])
def test_a_dead_node(tmp_path, roles, hold):
    with running_cluster(Cluster(tmp_path, (COMBINED, roles, roles), REPLICATED)) as cluster:
        Commands(cluster.bootstrap).text("topic create orders -p 3")
        with watching(tmp_path, cluster.nodes[1].bootstrap, hold) as receiver:
            cluster.nodes[3].kill()
            await_message(receiver, "problem")
            cluster.nodes[3].start()
            assert_reported_once(receiver, "broker-fenced")


def test_a_full_disk(tmp_path):
    needs_tool(can_mount(), "root, to mount a small disk")
    disk = tmp_path / "disk"
    with (
        small_disk(disk, 64),
        running_node(tmp_path, {"log.dirs": str(disk / "data")}) as node,
        watching(tmp_path, node.bootstrap, ignored="nothing") as receiver,
    ):
        with filled(disk):
            await_message(receiver, "problem")
        assert_reported_once(receiver, "disk-nearly-full")


def test_a_failing_backup(tmp_path):
    store = tmp_path / "store"
    mount = tmp_path / "mount"
    store.mkdir()

    def point_mount_to(target):
        (tmp_path / "next").symlink_to(target)
        (tmp_path / "next").replace(mount)

    point_mount_to(store)
    settings = {"barnabas.backup.url": mount.as_uri(), "barnabas.backup.interval.ms": "500"}
    with running_node(tmp_path, settings) as node, watching(tmp_path, node.bootstrap) as receiver:
        point_mount_to(node.log_file)
        Commands(node.bootstrap).text("topic create orders")
        await_message(receiver, "problem")
        point_mount_to(store)
        assert_reported_once(receiver, "backup-failing")


def test_a_stuck_consumer(tmp_path):
    settings = {"barnabas.lag.sample.interval.ms": "100", "barnabas.lag.stuck.ms": "500"}
    with (
        running_node(tmp_path, settings) as node,
        watching(tmp_path, node.bootstrap) as receiver,
        member(node.bootstrap, "<!channel>") as consumer,
    ):
        assert "the group &lt;!channel&gt; is stuck" in await_message(receiver, "problem")["text"]
        consumer.commit(offsets=[TopicPartition("orders", 0, 2)], asynchronous=False)
        assert_reported_once(receiver, "group-stuck")


def test_an_expiring_certificate_of_a_listener_that_the_watcher_does_not_use(tmp_path):
    authority = CertificateFolder(tmp_path / "certificates")
    port, secure_port = free_ports(2)
    settings = {
        "listeners": f"PLAINTEXT://127.0.0.1:{port},SSL://127.0.0.1:{secure_port},CONTROLLER://127.0.0.1:0",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": str(authority.issue("node")),
    }
    with running_node(tmp_path, settings) as node, watching(tmp_path, node.bootstrap) as receiver:
        authority.issue("node", not_after=datetime.now(UTC) + timedelta(days=29))
        assert "listener SSL of broker 1 expires in 28d" in await_message(receiver, "problem")["text"]
        now = datetime.now(UTC)
        authority.issue("node", not_before=now - timedelta(61), not_after=now + timedelta(29))  # certbot renews it now.
        assert_reported_once(receiver, "certificate-expires")


def test_expiring_certificates_of_a_dedicated_controller_and_of_the_caller(tmp_path):
    cluster = SecuredCluster(tmp_path, (COMBINED, CONTROLLER))
    soon = datetime.now(UTC) + timedelta(days=29)
    cluster.authority.issue("node2", not_after=soon)
    (tmp_path / "admin").write_text(
        f"security.protocol=SSL\nssl.keystore.type=PEM\nssl.truststore.type=PEM\n"
        f"ssl.keystore.location={cluster.authority.issue('admin', not_after=soon)}\n"
        f"ssl.truststore.location={cluster.authority.file}\n"
    )
    commands = Commands(cluster.nodes[1].settings()["listeners"].split("BROKERS://")[1].split(",")[0])
    with running_cluster(cluster):
        poll(
            lambda: commands.run(f"doctor --command-config {tmp_path}/admin").out,
            lambda out: "certificate of controller 2" in out and "certificate of this client expires" in out,
        )


def test_a_rolling_restart_and_a_redeployment_send_nothing(tmp_path):
    """Beside the command, a tracker with the default limit sees each step as if it took two minutes."""
    tracker = ProblemTracker(180)
    times = count(step=30)
    messages = []

    def observe(is_reached):
        def check():
            return evaluate_snapshot(
                SnapshotCollector(parse_addresses(cluster.bootstrap), Settings()).run(), [HOST_DISK]
            )

        seen = poll(check, lambda found: is_reached({each.kind for each in found.problems}), pause_s=0.2)
        messages.extend(sent for _ in range(4) if (sent := tracker.update(seen, next(times))))

    with running_cluster(Cluster(tmp_path, properties=REPLICATED)) as cluster:
        commands = Commands(cluster.bootstrap)
        commands.text("topic create orders -p 3")
        with watching(tmp_path, cluster.bootstrap, "3m") as receiver:
            with member(cluster.bootstrap):
                observe(lambda kinds: not kinds)
                for node in cluster.brokers:
                    commands.text(f"cluster can-stop {node.id} --wait")
                    node.stop()
                    observe(lambda kinds: "under-replicated" in kinds and "not-looked-at" not in kinds)
                    node.start()
            observe(lambda kinds: not kinds)
            with member(cluster.bootstrap):
                observe(lambda kinds: not kinds)
                assert events_once_healthy(receiver) == [each.event for each in messages] == ["started"], messages


def test_a_filling_disk_on_a_node_whose_day_has_two_seconds(tmp_path):
    needs_tool(can_mount(), "root, to mount a small disk")
    disk = tmp_path / "disk"
    node = BarnabasNode(tmp_path, {"log.dirs": str(disk / "data")})
    program = (
        "import runpy, broker.node.disk_forecast as forecast; forecast.WINDOW_S = 2; forecast.STEP_S = 0.25; "
        "runpy.run_module('barnabas', run_name='__main__')"
    )

    def fill_and_check():
        with (disk / "other").open("ab") as file:
            file.write(bytes(50_000))
        return Commands(node.bootstrap).text("doctor") + scrape(node.metrics_port).decode()

    with small_disk(disk, 64):
        try:
            node.spawn(command=[sys.executable, "-c", program, *node.command()[len(BARNABAS) :]])
            node.await_ready()
            expected = r'(?s)"disk-filling", "severity": "note".*_full_in_seconds{\S+} \d'
            poll(fill_and_check, lambda text: re.search(expected, text), pause_s=0.3)
        finally:
            node.kill()
