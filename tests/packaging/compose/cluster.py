"""docker-compose.yml, whole: three nodes and Prometheus on free ports under a project of its own.

Produces and consumes through the published ports, kills each node under load and starts it again, stops a node
cleanly, and asks Prometheus for its targets and alerts.
"""

from __future__ import annotations

import json
import re
import threading
import time
import urllib.request
from collections.abc import Mapping
from typing import Any

from confluent_kafka import Consumer, KafkaError, Message, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.packaging.compose.engine import DEADLINE_S, ROOT, Check, CheckError, Project, say, wait_for
from tests.packaging.compose.usage import check_commands, check_host_names, check_watcher, run_recipe
from tests.support.manual import blocks
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

NODES = ("node1", "node2", "node3")
TOPIC = "compose-test"
PORT_VARIABLES = (
    "NODE1_PORT",
    "NODE2_PORT",
    "NODE3_PORT",
    "PROMETHEUS_PORT",
    "GRAFANA_PORT",
    "REGISTRY_PORT",
    "REST_PORT",
    "CONSOLE_PORT",
)


def check(*, grafana: bool, keep: bool) -> Check:
    services = [*NODES, "prometheus", *(["grafana"] if grafana else [])]

    def run() -> str:
        ports = dict(zip(PORT_VARIABLES, free_ports(len(PORT_VARIABLES)), strict=True))
        variables = {name: str(port) for name, port in ports.items()}
        with Project("cluster", ROOT / "docker-compose.yml", variables, keep=keep) as project:
            started = time.monotonic()
            project.compose("up", "--detach", "--wait", *services)
            bootstrap = ",".join(f"localhost:{ports[name]}" for name in PORT_VARIABLES[:3])
            say(f"up and healthy after {time.monotonic() - started:.1f} s: {bootstrap}")
            _use_from_containers(project)
            seen = _nodes_die_under_load(project, bootstrap)
            _start_after_two_nodes_were_down(project)
            names = ["node1", *(each["Name"] for each in project.containers("node1"))]
            check_host_names(f"http://localhost:{ports['REGISTRY_PORT']}/subjects", *names)
            check_host_names(f"http://localhost:{ports['REST_PORT']}/topics", *names)
            assert TOPIC in console_page(f"localhost:{ports['CONSOLE_PORT']}", "topics")
            return f"{seen}; the console shows the topic; {_prometheus_sees_it(ports['PROMETHEUS_PORT'])}"

    return Check("cluster", run)


def _use_from_containers(project: Project) -> None:
    _, inside, from_container, _ = blocks("start/containers", "Several nodes", "sh")
    run_recipe(project, inside)
    assert (project.folder / "orders.csv").read_text() == "id\n1\n"
    assert "id" in run_recipe(project, from_container)
    check_commands(project, "node2")
    check_watcher(project)
    container = "docker run --rm --network barnabas_default"
    findings = run_recipe(project, f"{container} barnabas doctor --json -b node2:9092 || true")
    assert set(re.findall(r'works from this machine:\\n +(.*?)"', findings)) == {"barnabas doctor -b node2:19092"}, (
        findings
    )
    run_recipe(project, f"{container} barnabas doctor -b node2:19092")


def _start_after_two_nodes_were_down(project: Project) -> None:
    project.compose("stop", "node2", "node3")
    wait_for(lambda: project.health("node1") == "running unhealthy", "node1 reports that it cannot serve")
    run_recipe(project, blocks("start/containers", "Several nodes", "sh")[-1])
    assert [project.health(node) for node in NODES] == ["running healthy"] * 3


def console_page(address: str, path: str) -> str:
    browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
    with browser.open(f"http://{address}/{path}", timeout=DEADLINE_S) as response:
        return str(response.read().decode())


class Load:
    """Produces, one record after the other, and remembers the acknowledged ones."""

    def __init__(self, bootstrap: str) -> None:
        settings = {"bootstrap.servers": bootstrap, "acks": "all", "enable.idempotence": True, "linger.ms": 2}
        self._producer = Producer({**settings, "log_level": 0})
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self.acknowledged: set[bytes] = set()
        self.failed: list[str] = []

    def __enter__(self) -> Load:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def _run(self) -> None:
        number = 0
        while not self._stop.wait(0.005):
            self._producer.produce(TOPIC, str(number).encode(), on_delivery=self._delivered)
            self._producer.poll(0)
            number += 1
        if self._producer.flush(DEADLINE_S):
            self.failed.append("records were left when the load ended")

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if error is None:
            value = message.value()
            assert value is not None
            self.acknowledged.add(value)
        else:
            self.failed.append(str(error))

    def more(self, count: int = 100) -> None:
        target = len(self.acknowledged) + count
        wait_until(lambda: len(self.acknowledged) >= target, f"{count} more records are acknowledged")


def consumed(bootstrap: str, wanted: set[bytes]) -> list[bytes]:
    settings = {"bootstrap.servers": bootstrap, "group.id": "compose-test", "auto.offset.reset": "earliest"}
    consumer = Consumer(settings)
    consumer.subscribe([TOPIC])
    found: list[bytes] = []
    missing = set(wanted)
    deadline = time.monotonic() + DEADLINE_S
    while missing and time.monotonic() < deadline:
        for message in consumer.consume(500, 0.5):
            value = message.value()
            if message.error() is None and value is not None:
                found.append(value)
                missing.discard(value)
    consumer.close()
    return found


def until_in_sync(admin: AdminClient, when: str) -> None:
    """Waits until every replica of the topic is in sync, or fails and names the others."""
    deadline = time.monotonic() + DEADLINE_S
    while short := replicas_missing(admin):
        if time.monotonic() > deadline:
            raise CheckError(f"not within {DEADLINE_S} s, {when}: every replica is in sync\n{short}")
        time.sleep(0.1)


def replicas_missing(admin: AdminClient) -> str:
    partitions = admin.list_topics(TOPIC, timeout=30).topics[TOPIC].partitions.values()
    return "\n".join(
        f"{TOPIC}-{each.id}: leader {each.leader}, in sync {each.isrs}" for each in partitions if len(each.isrs) < 3
    )


def _nodes_die_under_load(project: Project, bootstrap: str) -> str:
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for future in admin.create_topics([NewTopic(TOPIC, 6, 3)]).values():
        future.result()
    with Load(bootstrap) as load:
        load.more()
        for node in NODES:
            project.compose("kill", "--signal", "SIGKILL", node)
            wait_until(lambda: len(admin.list_topics(timeout=30).brokers) == 2, f"{node} is fenced")
            load.more()
            assert "app.node2-value" in project.barnabas(NODES[NODES.index(node) - 1], "schema list")
            project.compose("start", node)
            wait_until(lambda node=node: project.health(node) == "running healthy", f"{node} is healthy again")
            until_in_sync(admin, f"after {node} was killed")
        project.compose("stop", "node3")
        say(f"node3 stopped: {', '.join(each['Status'] for each in project.containers('node3'))}")
        load.more()
        project.compose("start", "node3")
        until_in_sync(admin, "after node3 was stopped")
    return all_consumed(bootstrap, load)


def all_consumed(bootstrap: str, load: Load) -> str:
    if load.failed:
        raise CheckError(f"{len(load.failed)} records failed, such as: {load.failed[0]}")
    found = consumed(bootstrap, load.acknowledged)
    lost, twice = load.acknowledged - set(found), len(found) - len(set(found))
    if lost or twice:
        raise CheckError(f"of {len(load.acknowledged)} acknowledged records {len(lost)} were lost, {twice} came twice")
    return f"{len(found)} records acknowledged, and each consumed once"


def _prometheus_sees_it(port: int) -> str:
    wanted = {f"{node}:9404" for node in NODES}

    def ask(path: str) -> Mapping[str, Any]:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/{path}", timeout=10) as response:
            return dict(json.load(response)["data"])

    def up() -> set[str]:
        targets = ask("targets?state=active")["activeTargets"]
        return {target["labels"]["instance"] for target in targets if target["health"] == "up"}

    wait_until(lambda: up() == wanted, "Prometheus reaches all nodes")
    query = "query?query=count(kafka_server_kafkaserver_brokerstate==3)"
    wait_until(lambda: [each["value"][1] for each in ask(query)["result"]] == ["3"], "three brokers run")
    rules = [rule for group in ask("rules")["groups"] for rule in group["rules"]]
    bad = [rule["name"] for rule in rules if rule["health"] == "err"]
    if not rules or bad:
        raise CheckError(f"rules: {len(rules)}, with errors: {bad}")
    return f"Prometheus reaches {', '.join(sorted(wanted))}, and evaluates {len(rules)} alerts"
