"""Takes the logs of a real cluster through their lives, with seconds for days."""

import random
import subprocess
import time

from client.addresses import parse_addresses
from client.client import Client
from client.configs import TOPIC, Resource, alter_configs
from client.offsets import offsets_at
from client.records import delete_records
from client.topics import NewTopic, create_topic
from protocol.constants import READ_COMMITTED
from protocol.ids import TopicPartition
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tests.faults.client_events.aged.damage import FOR_FSCK, damage_backup, damage_log
from tests.faults.client_events.aged.profiles import DAY_MS, RETENTION_BYTES, TIERED, build_settings
from tests.faults.client_events.aged.stored import load_log
from tests.faults.client_events.aged.writer import LogWriter
from tests.faults.client_events.raw_producer import ask_until_accepted
from tests.support.cluster import BROKER, COMBINED, Cluster
from tests.support.compacted_logs import QUICK_CLEANER, is_clean, segments_of
from tests.support.launcher import BARNABAS
from tests.support.lines import run_line
from tests.support.tiering import EARLIEST_LOCAL, LATEST, QUICK_TIERING, offset_at
from tests.support.waiting import DEADLINE_S, NEVER_MS, poll, wait_until

QUIET_DAYS = 3
"""Longer than delete.retention.ms, so that a cleaner which acts on expired tombstones has had its chance."""
SETTINGS = {
    **QUICK_CLEANER,
    **QUICK_TIERING,
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "transaction.state.log.num.partitions": "1",
    "barnabas.disk.reserved.bytes": "1048576",
    "barnabas.backup.interval.ms": "500",
    "metrics.port": "-1",
}
WITHOUT_AGING = {
    "log.cleaner.enable": "false",
    "log.initial.task.delay.ms": str(NEVER_MS),
    "log.retention.check.interval.ms": str(NEVER_MS),
}
"""For a node whose logs must stay as they are while clients read them."""


class AgingCluster:
    """Node 1 leads all logs. Node 2 has a second replica of some, from which node 1 repairs its own."""

    def __init__(self, directory, checkout, profiles, seed):
        self.store, self._backup = directory / "store", directory / "backup"
        self._directory, self._checkout, self._profiles, self._seed = directory, checkout, profiles, seed
        self._rng = random.Random(seed)
        for folder in (self.store, self._backup):
            folder.mkdir(parents=True)
        urls = {"barnabas.tiered.url": self.store.as_uri(), "barnabas.backup.url": self._backup.as_uri()}
        self._cluster = Cluster(directory, (COMBINED, BROKER), SETTINGS | urls)
        self.node, self._follower = self._cluster.brokers
        self.node.checkout = self._follower.checkout = checkout
        self.writers = []

    def close(self):
        self._cluster.kill()

    def age(self, days):
        """Leaves the nodes stopped."""
        self._start()
        self._write(self.writers, days // 2)
        self._stop()
        self._damage_and_repair()
        self._trim_and_convert()
        continuing = [each for each in self.writers if each.profile.continues]
        for writer in continuing:
            writer.start_producers()
        self._write(continuing, days // 2)
        time.sleep(QUIET_DAYS * DAY_MS / 1000)
        poll(self._list_unfinished_work, lambda work: not work, "the logs have aged", pause_s=0.2)
        self._stop()

    def restore_damaged_backup(self):
        """Returns a stopped node with a copy of the cluster, which lacks the last value of some logs, and others."""
        lost = []
        for writer in self.writers:
            values = [value for _, value in writer.written.values() if value]
            lost += self._rng.choice(([], values[-1:], self._rng.sample(values, min(3, len(values)))))
        damage_backup(self._backup, lost)
        fork = self._directory / "fork"
        fork.mkdir()
        settings = self._cluster.properties | {"barnabas.backup.url": fork.as_uri()}
        (node,) = Cluster(self._directory / "restored", [COMBINED], settings, is_static=True).brokers
        node.checkout = self._checkout
        options = ["--fork", fork.as_uri(), "--skip-damage", "--config", node.write_properties()]
        self._run("restore", self._backup.as_uri(), *options)
        return node

    def _connect(self):
        return Client(parse_addresses(self.node.bootstrap))

    def _run(self, *arguments):
        done = subprocess.run(
            [*BARNABAS, *arguments], cwd=self._checkout, capture_output=True, text=True, timeout=DEADLINE_S
        )
        (self._directory / f"{arguments[0]}.log").write_text(done.stdout + done.stderr)
        assert done.returncode == 0, done.stdout + done.stderr

    def _start(self):
        self._cluster.format()
        self.node.start()
        # The internal topics are created now, so that node 1 has them all.
        for key_type in (0, 1):
            request = FindCoordinatorRequest(key="any", key_type=key_type)
            ask_until_accepted(self.node, request, 3, FindCoordinatorResponse)
        with self._connect() as client:
            create_topic(client, NewTopic("first-tiered", 1, 1, configs={"remote.storage.enable": "true"}))
            wait_until(lambda: any(self.node.data.glob("__remote_log_metadata-*")), "tiering has started")
            self._follower.start()
            for profile in self._profiles:
                replicas = [1, 2] if profile.damage == "replica" else [1]
                settings = build_settings(profile, self._rng)
                create_topic(client, NewTopic(profile.topic, assignment=[replicas], configs=settings))
        self.writers = [
            LogWriter(each, self.node, random.Random(f"{self._seed} {each.topic}")) for each in self._profiles
        ]

    def _stop(self):
        """Node 1 stops last, and so remains the leader."""
        self._follower.stop()
        self.node.stop()

    def _write(self, writers, days):
        """A day takes longer on a slow machine, but has the same batches."""
        for _ in range(days):
            began_s = time.time()
            for writer in writers:
                writer.write_day(int(began_s * 1000))
            time.sleep(max(0, began_s + DAY_MS / 1000 - time.time()))
        for writer in writers:
            writer.end_transactions()
        wait_until(self._are_transactions_complete, "all markers are written")

    def _are_transactions_complete(self):
        partitions = [TopicPartition(each.topic, 0) for each in self._profiles]
        with self._connect() as client:
            return offsets_at(client, partitions, LATEST, isolation=READ_COMMITTED) == offsets_at(
                client, partitions, LATEST
            )

    def _damage_and_repair(self):
        def damage(profiles):
            return [each for each in profiles if damage_log(self.node.data, each, self._rng)]

        assert damage(each for each in self._profiles if each.damage in FOR_FSCK)
        self._run("fsck", "--repair", "--yes", self.node.data)
        assert damage(each for each in self._profiles if each.damage not in FOR_FSCK)
        for node in self._cluster.brokers:
            node.spawn()
        for node in self._cluster.brokers:
            node.await_ready()
        poll(
            lambda: run_line("cluster scrub 1 --json", self.node.bootstrap),
            lambda done: not done.code,
            "node 1 is repaired",
            pause_s=0.5,
        )
        poll(lambda: run_line("cluster elect --yes", self.node.bootstrap), lambda done: not done.code, pause_s=0.5)

    def _trim_and_convert(self):
        with self._connect() as client:
            for profile in self._profiles:
                if profile.policy == "converted":
                    settings = {key: str(value) for key, value in TIERED.items()}
                    alter_configs(client, Resource(TOPIC, profile.topic), settings)
                elif profile.policy in ("expiring", "both") and self._rng.random() < 0.5:
                    offset = int(self._rng.random() * offset_at(self.node.bootstrap, profile.topic, LATEST))
                    assert not delete_records(client, {TopicPartition(profile.topic, 0): offset})[1]

    def _list_unfinished_work(self):
        return [each.topic for each in self._profiles if not self._has_aged(each)]

    def _has_aged(self, profile):
        """Whether tiering, retention or the cleaner has done all that the log's settings ask for."""
        topic, node = profile.topic, self.node
        if profile.policy in ("tiered", "converted"):
            return offset_at(node.bootstrap, topic, EARLIEST_LOCAL) == offset_at(node.bootstrap, topic, LATEST)
        if profile.policy == "compacted" and profile.damage == "intact":
            return is_clean(node.data, topic)
        try:
            if profile.policy == "expiring":
                return sum(each.stat().st_size for each in segments_of(node.data, topic)[1:]) <= RETENTION_BYTES
            return profile.policy != "deadline" or _has_only_live_keys(load_log(node, topic), profile)
        except FileNotFoundError:
            return False


def _has_only_live_keys(log, profile):
    """The last batch of a log may keep its tombstones. What a repair has appended to it does not count."""
    batches = [
        each for each in log.batches if not profile.loses_records or (each.records_count and not each.is_control)
    ]
    last_offset = max((each.base_offset for each in batches), default=0)
    older = [(key, value) for offset, (key, value) in log.read().items() if offset < last_offset]
    return len({key for key, value in older if value is not None}) == len(older)
