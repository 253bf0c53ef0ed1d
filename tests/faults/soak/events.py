"""What happens to a small cluster in its first months. Each event follows the manual."""

from __future__ import annotations

import json
import os
import secrets
import shutil
import signal
import time

import yaml

from tests.faults.soak.installation import CURRENT, EXTRA_BROKER, Installation
from tests.faults.soak.records import RecordChecker
from tests.faults.soak.saturation import saturate_cpus, saturate_disk
from tests.support.long_runs import say
from tests.support.waiting import poll

HARMLESS = {"renew_certificates", "more_partitions", "redeploy", "verify", "check", "drain", "resume"}
"""The events that justify no alarm."""
EXTRA_BROKER_ACLS = (
    "cluster-action,create cluster",
    "describe topic *",
    "create,read,write topic __remote_log_metadata",
    "create,write topic dlq.jobs",
)


class Events:
    def __init__(self, site: Installation) -> None:
        self._site = site

    def perform(self, step: str) -> None:
        """A step is a number of seconds to wait, or NAME[:NUMBER...] for a method and its arguments."""
        name, *arguments = step.split(":")
        if name.isdigit():
            time.sleep(int(name))
            return
        say(f"=== {step}")
        begun = time.time()
        try:
            getattr(self, name)(*map(int, arguments))
        finally:
            self._site.ledger.add("events", name=name, begun=begun, is_fault=name not in HARMLESS)

    def _await_success(self, *words):
        poll(lambda: self._site.attempt(*words), lambda done: done.returncode == 0, " ".join(words), 180, pause_s=3)

    def _await_health(self):
        self._await_success("cluster", "health")

    def _start(self, *nodes):
        self._site.start(*nodes)
        self._await_health()

    def _stop(self, node):
        self._site.run("cluster", "can-stop", node.id, "--wait", "--timeout", "3m")
        if code := node.stop():
            self._site.ledger.add_problem(f"node {node.id} exits with {code}")

    def _kill_voters(self):
        for node in self._site.voters:
            node.send(signal.SIGKILL)
        for node in self._site.voters:
            node.kill()

    def _node_or_active_controller(self, node_id):
        if node_id is None:
            quorum = json.loads(self._site.run("cluster", "info", "--json"))["quorum"]
            node_id = next(each["node"] for each in quorum if each["role"] == "leader")
        return self._site.nodes[node_id]

    def install(self):
        self._site.store.start()
        for node in self._site.voters:
            node.format("--standalone" if node.id == 1 else "--no-initial-controllers")
        self._start(*self._site.voters)
        self.resume()
        # These topics only grow, so the shortened log.roll.ms would give them years' worth of segments.
        for topic in ("__remote_log_metadata", "_schemas"):
            self._await_success("config", "set", "topic", topic, "segment.ms=86400000")

    def resume(self):
        self._site.application.spawn()

    def redeploy(self):
        self._site.application.stop()
        self.resume()

    def drain(self):
        self._site.application.send(signal.SIGUSR1)
        time.sleep(25)
        self._site.application.stop()

    def rolling_restart(self):
        for node in self._site.voters:
            self._stop(node)
            self._site.start(node)
        self._await_health()

    def upgrade(self):
        for node in self._site.voters:
            node.storage_tool = node.program = CURRENT
        self.rolling_restart()
        self._site.run("cluster", "upgrade")

    def kill(self, node_id=None):
        node = self._node_or_active_controller(node_id)
        node.kill()
        time.sleep(20)
        self._start(node)

    def maintenance(self, node_id=3):
        """A node is off for longer than local retention, and than the backup's window."""
        node = self._site.nodes[node_id]
        self._stop(node)
        time.sleep(200)
        self._start(node)

    def freeze(self, node_id=None):
        node = self._node_or_active_controller(node_id)
        os.killpg(node.pid, signal.SIGSTOP)
        try:
            time.sleep(30)
        finally:
            os.killpg(node.pid, signal.SIGCONT)
        self._await_health()

    def saturate_cpus(self, seconds=45):
        saturate_cpus(seconds)
        self._await_health()

    def saturate_disks(self, seconds=45):
        saturate_disk(self._site.directory, seconds)
        self._await_health()

    def kill_all(self):
        self._kill_voters()
        self._start(*self._site.voters)

    def kill_all_one_late(self):
        *early, late = self._site.voters
        self._kill_voters()
        self._site.start(*early)
        time.sleep(45)
        since = time.time() - 20  # Reading the ledger may itself take that long.
        if self._site.ledger.rows("acked")[-1]["at"] < since:
            self._site.ledger.add_problem("two of three nodes run, and nothing can be written")
        self._start(late)

    def store_away(self):
        self._site.store.stop()
        time.sleep(90)
        self._site.store.start()
        self._await_success("backup", "status")

    def renew_certificates(self):
        self._site.issue_certificates()
        time.sleep(15)
        self._await_health()

    def renew_password(self):
        directory = self._site.directory
        (directory / "next.password").write_text(secrets.token_hex(8))
        (directory / "next.yaml").write_text(
            self._site.cluster_file.read_text().replace("app.password", "next.password")
        )
        self._site.run("apply", directory / "next.yaml", "--update-passwords")
        (directory / "next.password").replace(directory / "app.password")

    def more_partitions(self):
        declared = yaml.safe_load(self._site.cluster_file.read_text())
        for topic in ("app.orders", "app.events", "app.jobs", "app.invoices"):
            declared["topics"][topic]["partitions"] += 1
        self._site.cluster_file.write_text(yaml.safe_dump(declared))
        self._site.run("apply", self._site.cluster_file, "-y")

    def add_broker(self):
        node = self._site.nodes[EXTRA_BROKER]
        for acl in EXTRA_BROKER_ACLS:
            self._site.run("acl", "allow", f"User:node{node.id}", *acl.split())
        node.format()
        self._site.start(node)
        self._site.set_scrape_targets(*self._site.nodes.values())
        self._site.run("cluster", "rebalance", "-y")
        self._await_health()

    def remove_broker(self):
        self._site.run("cluster", "decommission", EXTRA_BROKER, "-y")
        self._site.set_scrape_targets(*self._site.voters)
        self._stop(self._site.nodes[EXTRA_BROKER])
        self._site.run("cluster", "unregister", EXTRA_BROKER, "-y")
        self._await_health()

    def replace_disk(self, node_id=1):
        node = self._site.nodes[node_id]
        node.kill()
        time.sleep(10)
        shutil.rmtree(node.data)
        node.format("--no-initial-controllers")
        self._start(node)

    def recreate_topic(self):
        self._site.run("topic", "delete", "app.scratch", "-y")
        self._site.run("apply", self._site.cluster_file)
        self._site.ledger.add("created-again")
        time.sleep(10)
        self.redeploy()  # librdkafka's consumers ignore a topic that was created again.

    def recreate_topic_during_restart(self, node_id=2):
        node = self._site.nodes[node_id]
        self._stop(node)
        self.recreate_topic()
        self._start(node)

    def verify(self):
        self._site.run("backup", "verify", self._site.backup_url, "-c", self._site.voters[0].properties_file)
        self._site.run("topic", "verify", "app.events", "app.clicks", "app.invoices", "app.rare")
        self._site.run("apply", self._site.cluster_file, "--dry-run")

    def check(self):
        RecordChecker(self._site.access, self._site.ledger, 60 if self._site.application.process else 0).check()

    def restore(self):
        """All disks are lost."""
        site = self._site
        site.run("backup", "status")
        self._kill_voters()
        voters = [f"{node.id}@{node.addresses['CONTROLLER']}:{site.run('random-uuid').strip()}" for node in site.voters]
        for node in site.voters:
            site.run("fsck", node.data.rename(node.directory / f"lost-{int(time.time())}"))
            flags = ["--initial-controllers", ",".join(voters), *(["--force", "--brokers", "1,2,3"] * (node.id == 1))]
            site.run("restore", site.backup_url, "-c", node.properties_file, *flags)
        self._start(*site.voters)
