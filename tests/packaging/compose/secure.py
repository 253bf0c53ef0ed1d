"""docker-compose.secure.yml starts with one command, and admits only its user with the generated credentials."""

from __future__ import annotations

import json
import shlex
import ssl
from pathlib import Path

from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient

from tests.packaging.compose.cluster import PORT_VARIABLES
from tests.packaging.compose.engine import DEADLINE_S, ROOT, Check, CheckError, Project, wait_for
from tests.packaging.compose.usage import check_commands, check_watcher, paste_remedy, run_recipe
from tests.support.librdkafka import read_all
from tests.support.manual import blocks
from tests.support.ports import free_ports

TOPIC = "app.numbers"
AS_ADMIN = ("--bootstrap-server", "node1:19092", "--command-config", "/etc/kafka/secrets/admin.properties")
SHORTEN_CERTIFICATES = """
import datetime, pathlib, sys, barnabas
sys.path.insert(0, barnabas._APP)
from commands.setup import certificates
from commands.setup.compose.main import main

certificates.LIFETIME = datetime.timedelta(days=9)
for name in ("node1", "node2", "node3", "admin"):
    pathlib.Path(f"/etc/kafka/secrets/{name}.pem").unlink()
sys.exit(main(["/etc/kafka/secrets"]))
"""


def check(*, keep: bool) -> Check:
    def run() -> str:
        *ports, registry_port = free_ports(4)
        variables = dict(zip(PORT_VARIABLES, map(str, ports), strict=False), REGISTRY_PORT=str(registry_port))
        start, from_host, from_container, renew = blocks("start/containers", "The secure cluster", "sh")
        (program,) = blocks("start/containers", "The secure cluster", "python")
        with Project("secure", ROOT / "docker-compose.secure.yml", variables, keep=keep) as project:
            run_recipe(project, start)
            run_recipe(project, from_host)
            assert project.run_script(shlex.join(["python", "-c", program])) == "delivered\n"
            check_commands(project, "tools")
            check_commands(project, "node2")
            check_watcher(project)
            _renew_certificates(project, renew, ports)
            found = run_recipe(project, from_container.replace("--rm", "--rm --user 4321"))
            assert "one" in found and "two" in found, found
            assert "app.tools" in run_recipe(project, from_container.replace("consume app.orders -e", "schema list"))
            as_app = "--command-config clients/app.properties"
            assert "app.tools" in project.run_script(f"barnabas schema list {as_app}")
            assert "may not change" in project.run_script(
                f"""! echo '"int"' | barnabas schema register a - {as_app} 2>&1"""
            )
            project.barnabas("tools", "apply /config/cluster.yaml")
            topic = ("--create", "--topic", TOPIC, "--partitions", "3")
            project.compose("exec", "--no-TTY", "tools", "kafka-topics", *AS_ADMIN, *topic)
            seen = _only_the_user_gets_in(",".join(f"localhost:{port}" for port in ports), project.folder / "clients")
            _lose_each_node(project)
            return f"{seen}; it takes records without any one node"

    return Check("secure", run)


def _renew_certificates(project: Project, recipe: str, ports: list[int]) -> None:
    def fetch_certificates() -> set[str]:
        return {ssl.get_server_certificate(("127.0.0.1", port)) for port in ports}

    def replace_certificates(script: str) -> None:
        before = fetch_certificates()
        run_recipe(project, script)
        wait_for(lambda: before.isdisjoint(fetch_certificates()), "all nodes present other certificates")

    shorten = f"docker compose run --rm certificates python3 -c {shlex.quote(SHORTEN_CERTIFICATES)}"
    replace_certificates(shorten)
    paste_remedy(project, "docker compose exec tools barnabas doctor", "expires in", "this renews it")
    replace_certificates(shorten)
    assert "certificate-expires" in project.run_script("! docker compose exec tools barnabas doctor --json")
    replace_certificates(recipe)
    project.barnabas("tools", "doctor")


def _lose_each_node(project: Project) -> None:
    for node_id in (1, 2, 3):
        project.barnabas("tools", f"cluster can-stop {node_id} --wait --timeout 2m")
        project.compose("kill", f"node{node_id}")
        for partition in range(3):
            project.barnabas("tools", f"produce {TOPIC} one -p {partition}")
        project.compose("up", "--detach", "--wait", f"node{node_id}")


def _only_the_user_gets_in(bootstrap: str, clients: Path) -> str:
    settings = json.loads((clients / "app.librdkafka.json").read_text())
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
