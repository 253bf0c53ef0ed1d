"""After the loss of all volumes the nodes of docker-compose.yml wait, and the manual's recipe restores them."""

from __future__ import annotations

import json
import tempfile
from pathlib import Path

import yaml
from confluent_kafka import Producer

from tests.packaging.compose.cluster import NODES, PORT_VARIABLES
from tests.packaging.compose.engine import DEADLINE_S, ROOT, Check, CheckError, Project, wait_for
from tests.support.librdkafka import read_all
from tests.support.manual import blocks
from tests.support.ports import free_ports

TOPIC = "orders"
RECORDS = 100


def check(*, keep: bool) -> Check:
    def run() -> str:
        ports = dict(zip(PORT_VARIABLES, map(str, free_ports(len(PORT_VARIABLES))), strict=True))
        bootstrap = ",".join(f"localhost:{ports[name]}" for name in PORT_VARIABLES[:3])
        with (
            tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory,
            Project("restore", _file_with_backup(Path(directory)), ports, keep=keep) as project,
        ):
            project.compose("up", "--detach", "--wait")
            project.compose("exec", "--no-TTY", "node1", "barnabas", "topic", "create", TOPIC, "-b", "node1:19092")
            _produce(bootstrap, range(RECORDS))
            project.compose("down", "--volumes")  # A clean stop writes a last point.
            project.compose("up", "--detach")
            wait_for(lambda: "barnabas restore" in project.compose("logs"), "the nodes name the remedy")
            if any(project.health(node) == "running healthy" for node in NODES):
                raise CheckError("the nodes have formed an empty cluster")
            project.run_script(_recipe())
            _produce(bootstrap, [RECORDS])
            found = [int(each.value) for each in read_all(bootstrap, TOPIC)]
            if found != list(range(RECORDS + 1)):
                raise CheckError(f"the restored topic has {found}")
            return f"the nodes waited; {RECORDS} records were restored, and the cluster accepts more"

    return Check("restore", run)


def _file_with_backup(directory: Path) -> Path:
    """Writes a copy of docker-compose.yml without monitoring, whose nodes back up to a folder of the host."""
    store = directory / "store"
    store.mkdir()
    store.chmod(0o777)
    content = yaml.safe_load((ROOT / "docker-compose.yml").read_text())
    content["services"] = {name: content["services"][name] for name in ("tools", *NODES)}
    del content["services"]["tools"]["build"]
    for service in map(content["services"].get, NODES):
        service["environment"]["KAFKA_BARNABAS_BACKUP_URL"] = "file:///backup"
        service["volumes"].append(f"{store}:/backup")
    file = directory / "compose.json"
    file.write_text(json.dumps(content))
    return file


def _recipe() -> str:
    (recipe,) = blocks("other-setups/recovery", "Restoring with Compose", "sh")
    return recipe


def _produce(bootstrap, numbers) -> None:
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "log_level": 0})
    for number in numbers:
        producer.produce(TOPIC, str(number).encode(), partition=0)
    if producer.flush(DEADLINE_S):
        raise CheckError("records were not acknowledged")
