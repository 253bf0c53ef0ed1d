"""A generated cluster on hosts of its own, with a backup, a producing application, and a receiver for each watcher."""

import json
import os
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack, contextmanager

from confluent_kafka import Producer

from tests.features.setup.network_hosts import network_hosts
from tests.support.launcher import ROOT
from tests.support.small_disks import small_disk
from tests.support.waiting import DEADLINE_S, poll, wait_until
from tests.support.watcher import running_receiver

SHORT_HOLD = "--hold 3s"
CALM_CHECKS = 6
"""They take longer than the short hold."""
TOPIC = "shop.orders"
PARTITIONS = 3


class WatchedCluster:
    def __init__(self, hosts, receivers, backup):
        self.hosts = hosts
        self.receivers = receivers
        self.backup = backup

    def set_up(self):
        first, *others = self.hosts
        first.init("--backup", self.backup.as_uri())
        for each in others:
            each.join(each.id, first)
        if others:
            first.run("cluster", "grow")
        first.run("client", "shop")
        first.run("topic", "create", TOPIC, "-p", PARTITIONS)
        self.restart_watchers(SHORT_HOLD)

    def restart_watchers(self, options):
        for host, receiver in self.receivers.items():
            receivers = f"--webhook {receiver.url} --ping {receiver.url}"
            (host.folder / "watch.env").write_text(f"no_proxy=127.0.0.1\nOPTIONS=--interval 1s {receivers} {options}\n")
            call_services(host, "services.watcher.stop(); services.watcher.start()")

    def find_host(self, *, is_controller):
        [info] = self.hosts[0].rows("cluster", "info")
        return next(each for each in reversed(self.hosts) if (each.id == info["controller"]) == is_controller)

    def wait_until_calm(self):
        """Waits until `doctor` is content, and each watcher has ended its problems and keeps pinging."""
        poll(lambda: self.hosts[0].run("doctor", code=None), lambda done: not done.returncode, pause_s=2)
        due = {each: each.pings + CALM_CHECKS for each in self.receivers.values()}
        wait_until(lambda: all(each.pings >= pings for each, pings in due.items()), "pings")
        poll(
            lambda: [each.messages[-1] for each in self.receivers.values()],
            lambda messages: not any(each["findings"] or each["unchecked"] for each in messages),
            "the all-clear",
        )

    def _mark_messages(self):
        """Returns a function that lists the messages from now on, by host."""
        seen = {host: len(each.messages) for host, each in self.receivers.items()}
        return lambda host: self.receivers[host].messages[seen[host] :]

    def expect_report(self, fault, kind, effect, witnesses=None):
        """Each witness must name the cause first, and end the problem after the repair."""
        read = self._mark_messages()

        def has_report(messages):
            return any(kinds[:1] == [kind] and effect in title for title, kinds in messages)

        with fault:
            for host in witnesses or self.hosts:
                poll(lambda host=host: summarize(read(host)), has_report, effect, 2 * DEADLINE_S, pause_s=0.2)
        self.wait_until_calm()

    @contextmanager
    def expect_silence(self):
        read = self._mark_messages()
        yield
        self.wait_until_calm()
        assert [each for host in self.hosts for each in summarize(read(host)) if each != ("", [])] == []

    @contextmanager
    def default_hold(self):
        """A restart does not get faster with the watcher's times."""
        self.restart_watchers("")
        try:
            yield
        finally:
            self.restart_watchers(SHORT_HOLD)


def summarize(messages):
    return [(each["effect"], [finding["kind"] for finding in each["findings"]]) for each in messages]


def call_services(host, statements):
    """Starts or stops single services, as systemd does."""
    setup = f"from commands.setup.services import *; services = find_services(Installation({str(host.folder)!r}))"
    subprocess.run([*host.prefix, sys.executable, "-c", f"{setup}; {statements}"], cwd=ROOT, check=True)


def reboot(host):
    """The watcher is ready before its node."""
    host.run("service", "stop")
    call_services(host, "services.watcher.start(); services.node.start()")


@contextmanager
def kill_node(host):
    os.kill(host.pid, signal.SIGKILL)
    try:
        yield
    finally:
        host.run("service", "start")


@contextmanager
def _producing(folder):
    settings = json.loads((folder / "confluent-kafka.json").read_text())
    producer = Producer(settings | {"log_level": 0, "enable.idempotence": False})
    stopping = threading.Event()

    def produce():
        while not stopping.wait(0.5):
            for number in range(PARTITIONS):
                producer.produce(TOPIC, b"order", partition=number)
            producer.poll(0)

    thread = threading.Thread(target=produce)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()
        producer.purge()


@contextmanager
def watched_cluster(parent, size):
    with ExitStack() as stack:
        hosts = stack.enter_context(network_hosts(parent))[:size]
        receivers = {}
        stack.enter_context(small_disk(parent / "backup", 400))
        for host in hosts:
            stack.enter_context(small_disk(host.disk.path, 400))
            with host.network.inside(host.id):
                receivers[host] = stack.enter_context(running_receiver())
            stack.callback(host.victim.kill)
        cluster = WatchedCluster(hosts, receivers, parent / "backup")
        cluster.set_up()
        with _producing(parent / "shop"):
            cluster.wait_until_calm()
            yield cluster
