"""docker-compose.secure.yml starts with one command, and admits only its user with the generated credentials."""

from __future__ import annotations

import tempfile
import time
from pathlib import Path

from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient

from tests.packaging.compose.cluster import PORT_VARIABLES
from tests.packaging.compose.engine import DEADLINE_S, ROOT, Check, CheckError, Project, say
from tests.support.librdkafka import read_all
from tests.support.ports import free_ports

TOPIC = "app.orders"
AS_ADMIN = ("--bootstrap-server", "node1:19092", "--command-config", "/etc/kafka/secrets/admin.properties")


def check(*, keep: bool) -> Check:
    def run() -> str:
        ports = dict(zip(PORT_VARIABLES[:3], free_ports(3), strict=True))
        variables = {name: str(port) for name, port in ports.items()}
        with (
            Project("secure", ROOT / "docker-compose.secure.yml", variables, keep=keep) as project,
            tempfile.TemporaryDirectory() as directory,
        ):
            started = time.monotonic()
            project.compose("up", "--detach", "--wait")
            say(f"up and healthy after {time.monotonic() - started:.1f} s")
            project.compose("cp", "tools:/etc/kafka/secrets/clients", directory)
            topic = ("--create", "--topic", TOPIC, "--partitions", "3")
            project.compose("exec", "--no-TTY", "tools", "kafka-topics", *AS_ADMIN, *topic)
            bootstrap = ",".join(f"localhost:{port}" for port in ports.values())
            seen = _only_the_user_gets_in(bootstrap, Path(directory) / "clients")
            _lose_each_node(project)
            return f"{seen}; it takes records without any one node"

    return Check("secure", run)


def _lose_each_node(project: Project) -> None:
    def barnabas(line: str) -> None:
        servers = "node1:19092,node2:19092,node3:19092"
        project.compose("exec", "--no-TTY", "tools", "barnabas", *line.split(), "-b", servers, *AS_ADMIN[2:])

    for node_id in (1, 2, 3):
        barnabas(f"cluster can-stop {node_id} --wait --timeout 2m")
        project.compose("kill", f"node{node_id}")
        for partition in range(3):
            barnabas(f"produce {TOPIC} one -p {partition}")
        project.compose("up", "--detach", "--wait", f"node{node_id}")


def _only_the_user_gets_in(bootstrap: str, clients: Path) -> str:
    properties = dict(
        line.split("=", 1) for line in (clients / "app.properties").read_text().splitlines() if "=" in line
    )
    password = properties["sasl.jaas.config"].split('password="')[1].split('"')[0]
    settings: dict[str, str] = {
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": str(clients / "ca.pem"),
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "app",
        "sasl.password": password,
    }
    producer = Producer({"bootstrap.servers": bootstrap, **settings})
    for number in range(100):
        producer.produce(TOPIC, str(number).encode())
    if producer.flush(DEADLINE_S):
        raise CheckError("records were left")
    found = read_all(bootstrap, TOPIC, 3, settings={**settings, "group.id": "app.readers"})
    if sorted(int(each.value) for each in found) != list(range(100)):
        raise CheckError(f"{len(found)} records of 100 were read")
    for wrong in ({"sasl.password": "wrong"}, {"security.protocol": "SSL"}):
        untrusted = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0, **settings, **wrong})
        try:
            untrusted.list_topics(timeout=3)
        except KafkaException:
            continue
        raise CheckError(f"somebody was let in with {wrong}")
    return "100 records written and read by the one user; nobody else was let in"
