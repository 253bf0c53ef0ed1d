"""Two registries and three nodes are killed or paused in turn, while clients register schemas at both registries.

The cleaner compacts the topic meanwhile. No id may stand for two schemas, and every confirmed version must stay.
"""

from __future__ import annotations

import http.client
import itertools
import signal
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.features.registry.test_multiple_registries import QUICK, SHORT_SESSIONS
from tests.support.cluster import Cluster, running_cluster
from tests.support.registry import RegistryProcess, record_schema, running_registry
from tests.support.waiting import wait_until

ROUNDS = 3
CLIENTS = 4
STEP = 20
"""This many registrations are confirmed between two faults."""
NODES = {**SHORT_SESSIONS, "log.cleaner.backoff.ms": "500", "offsets.topic.replication.factor": "3"}
TOPIC = {"min.insync.replicas": "2", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01"}


class Load:
    def __init__(self, registries: list[RegistryProcess]) -> None:
        self.confirmed: list[tuple[str, int, int, str]] = []
        """Subject, version, id and schema."""
        self.failures = 0
        self.ended = threading.Event()
        self._registries = registries

    def run(self, client: int) -> None:
        """All clients share their subjects, so that they compete for versions as well as for ids."""
        for number in itertools.takewhile(lambda _: not self.ended.wait(0.02), itertools.count()):
            registry = self._registries[(client + number) % len(self._registries)]
            subject, body = f"s{number % 7}", record_schema("R", f"f{client}_{number}")
            try:
                headers = {"confluent-accept-unknown-properties": "true"}
                status, answer = registry.ask("POST", f"/subjects/{subject}/versions", body, headers)
                level = ("FULL", "BACKWARD")[number % 2]
                registry.ask("PUT", f"/config/{subject}", {"compatibility": level})  # The cleaner gets work.
            except OSError, http.client.HTTPException:
                self.failures += 1
                continue
            assert status in (200, 500), answer
            if status == 200:
                self.confirmed.append((subject, answer["version"], answer["id"], body["schema"]))
            else:
                self.failures += 1

    def go_on(self) -> None:
        enough = len(self.confirmed) + STEP
        wait_until(lambda: len(self.confirmed) >= enough, "more registrations", 120)

    def through(self, fault: Callable[[], object], recovery: Callable[[], object]) -> None:
        fault()
        self.go_on()
        recovery()
        self.go_on()


@pytest.mark.long
def test_no_id_is_given_twice_and_no_schema_is_lost(tmp_path: Path) -> None:
    properties = QUICK | {f"kafkastore.topic.config.{key}": value for key, value in TOPIC.items()}
    with (
        running_cluster(Cluster(tmp_path / "cluster", properties=NODES)) as cluster,
        running_registry(tmp_path, cluster.bootstrap, properties) as one,
        running_registry(tmp_path, cluster.bootstrap, properties) as other,
        ThreadPoolExecutor(CLIENTS) as threads,
    ):
        load = Load([one, other])
        clients = [threads.submit(load.run, client) for client in range(CLIENTS)]
        try:
            load.go_on()
            for _ in range(ROUNDS):
                for each in (one, other):
                    load.through(each.kill, each.start)
                    _pause(each, other if each is one else one, load)
                for node in cluster.brokers:
                    load.through(node.kill, node.start)
        finally:
            load.ended.set()
        for client in clients:
            client.result()
        other.kill()
        listed = [each.ask("GET", "/schemas?limit=1000000").json for each in (one, other.start())]
    assert listed[0] == listed[1]
    stored = {(each["subject"], each["version"], each["id"], each["schema"]) for each in listed[0]}
    assert stored >= set(load.confirmed)
    assert len({id for _, _, id, _ in stored}) == len({schema for *_, schema in stored}) == len(stored)
    sys.stdout.write(f"{len(load.confirmed)} confirmed, {len(stored)} stored, {load.failures} requests failed\n")


def _pause(paused: RegistryProcess, other: RegistryProcess, load: Load) -> None:
    """A leader wakes in the middle of its writes, after the other has taken over and given ids."""
    paused.send(signal.SIGSTOP)
    try:
        body = record_schema("R", f"pause{len(load.confirmed)}")
        id = other.register("pauses", body)
        load.confirmed.append(
            ("pauses", other.ask("POST", "/subjects/pauses", body).json["version"], id, body["schema"])
        )
    finally:
        paused.send(signal.SIGCONT)
    load.go_on()
