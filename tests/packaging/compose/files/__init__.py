"""Compose files written in the manner of public ones for Apache Kafka's images run with the name of the image changed.

There are ten for each image, one per document of `IMAGE.yml`, and thirty more with ZooKeeper in `zookeeper.yml`.
`${PORT}`, `${PORT2}` and `${PORT3}` are free ports of this host, where public files have 9092 and so on. A document has
one key beside Compose's own:

    x-reach       where a record has to go in and out: `host`, from this machine, and `inside`, from another container
                  or the node's own; `told`, what clients on this machine are told of the node, if they cannot follow;
                  `topics` that have to be there; the address of a `registry` or of `connect`; the service of a
                  `manager`

The image under test stands in for Schema Registry too, and `companions/` for ZooKeeper, Kafka Connect and Kafka
Manager. In place of any other image, a container opens a port and does nothing.
"""

from __future__ import annotations

import json
import string
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import yaml

from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.packaging.compose.companions import companion
from tests.packaging.compose.engine import IMAGE, Check, CheckError, Project, wait_for
from tests.packaging.compose.files.companion_services import connect_works, manager_works, registry_works
from tests.packaging.compose.records import through_host, through_inside
from tests.support import wire
from tests.support.ports import free_ports

HERE = Path(__file__).parent
PORTS = ("PORT", "PORT2", "PORT3")
KAFKA = frozenset(
    {"apache/kafka", "apache/kafka-native", "confluentinc/cp-kafka", "bitnami/kafka", "wurstmeister/kafka"}
)
OTHER = {
    "image": IMAGE,
    "init": True,
    "entrypoint": ["zookeeper-server-start", "/opt/kafka/config/zookeeper.properties"],
}


def checks(*, keep: bool) -> Iterator[Check]:
    for path in sorted(HERE.glob("*.yml")):
        for file in documents(path):
            yield Check(f"files/{path.stem}/{file['name']}", partial(_run, file, keep=keep))


def documents(path: Path) -> list[dict[str, Any]]:
    return [dict(each) for each in yaml.safe_load_all(path.read_text())]


def _run(file: dict[str, Any], *, keep: bool) -> str:
    ports = free_variables()
    with project_of(file, ports, keep=keep) as project:
        project.compose("up", "--detach")
        nodes = kafka_services(file)
        wait_for(lambda: _are_ready(project, nodes), f"{', '.join(nodes)} are healthy")
        return _reach(project, file, json.loads(string.Template(json.dumps(file["x-reach"])).substitute(ports)))


def _reach(project: Project, file: dict[str, Any], reach: dict[str, Any]) -> str:
    """Runs the checks that `x-reach` lists, and returns a summary."""
    seen = []
    if told := reach.get("told"):
        published = project.compose("port", kafka_services(file)[0], told.rpartition(":")[2]).strip()
        # A client library would follow the answer, to whatever has that address on this machine.
        brokers = wire.ask(published, MetadataRequest(topics=[]), 9, MetadataResponse).brokers
        if [f"{each.host}:{each.port}" for each in brokers] != [told]:
            raise CheckError(f"clients are told {brokers}, not {told}")
        seen.append(f"clients are told {told}")
    if host := reach.get("host"):
        through_host(host)
        seen.append(f"records in and out at {host}")
    nodes, inside = kafka_services(file), reach["inside"]
    others = [
        name for name, each in file["services"].items() if name not in nodes and not _companion_for(each["image"])
    ]
    where = nodes[0] if inside.startswith(("localhost", "127.")) or not others else others[-1]
    zookeeper = zookeeper_of(file["services"][nodes[0]])
    together = [each for each in file["services"].values() if zookeeper and zookeeper_of(each) == zookeeper]
    brokers = sum(each.get("deploy", {}).get("replicas", 1) for each in together)
    if brokers:
        seen.append(_check_one_cluster(project, nodes[0], inside, brokers))
    missing = set(reach.get("topics", ())) - through_inside(project, where, inside)
    if missing:
        raise CheckError(f"topics are missing: {missing}")
    seen.append(f"inside at {inside}")
    if "registry" in reach:
        seen.append(registry_works(reach["registry"]))
    if "connect" in reach:
        seen.append(connect_works(reach["connect"]))
    if "manager" in reach:
        seen.append(manager_works(project, reach["manager"], nodes[0], inside, brokers))
    return ", ".join(seen)


def _check_one_cluster(project: Project, node: str, bootstrap: str, brokers: int) -> str:
    """The quorum knows all brokers of one ZooKeeper, and the right number of them vote."""
    voters = 3 if brokers >= 3 else 1
    line = ("kafka-metadata-quorum", "--bootstrap-server", bootstrap, "describe", "--replication")

    def is_so() -> bool:
        rows = project.compose("exec", "--no-TTY", node, *line).splitlines()[1:]
        return (len(rows), sum("Observer" not in row for row in rows)) == (brokers, voters)

    wait_for(is_so, f"{voters} of {brokers} brokers vote")
    logs = ("logs", "--no-color")
    wait_for(lambda: "bridge: ZooKeeper shows the cluster" in project.compose(*logs), "a node keeps the bridge")
    if "Traceback" in project.compose(*logs):
        raise CheckError("a log has a traceback")
    return f"{voters} of {brokers} vote"


def _are_ready(project: Project, nodes: list[str]) -> bool:
    """One-off containers that have completed count as ready."""
    containers = project.containers(*nodes)
    for each in containers:
        if each["State"] == "exited" and each["ExitCode"] != 0:
            raise CheckError(f"{each['Service']} has ended: {each['ExitCode']}")
    return {each["Service"] for each in containers} == set(nodes) and all(
        each["Health"] == "healthy" or each["State"] == "exited" for each in containers
    )


def kafka_services(file: dict[str, Any]) -> list[str]:
    return [name for name, service in file["services"].items() if _is_kafka(service["image"])]


def _is_kafka(image: str) -> bool:
    return image.removeprefix("docker.io/").partition(":")[0] in KAFKA


def free_variables() -> dict[str, str]:
    return dict(zip(PORTS, map(str, free_ports(len(PORTS))), strict=True))


def variables(service: dict[str, Any]) -> dict[str, str]:
    """Accepts either form: a map, or a list of NAME=VALUE."""
    written = service.get("environment", {})
    if isinstance(written, dict):
        return {name: str(value) for name, value in written.items()}
    return {name: value for name, _, value in (entry.partition("=") for entry in written)}


def zookeeper_of(service: dict[str, Any]) -> str | None:
    """Returns the ZooKeeper that the variables of a broker name."""
    found = variables(service)
    is_broker = _is_kafka(service["image"]) and "kafka-topics" not in str(service.get("command"))
    return found.get("KAFKA_ZOOKEEPER_CONNECT", found.get("KAFKA_CFG_ZOOKEEPER_CONNECT")) if is_broker else None


def _companion_for(image: str) -> str | None:
    return next((each for each in ("zookeeper", "connect", "manager") if each in image.rpartition("/")[2]), None)


def _stand_in(service: dict[str, Any]) -> dict[str, Any]:
    image = service["image"]
    if _is_kafka(image) or "schema-registry" in image:
        return {**service, "image": IMAGE}
    if (name := _companion_for(image)) is not None:
        return {**service, "image": companion(name)}
    return {"healthcheck": {"disable": True}, **service, **OTHER}


@contextmanager
def project_of(file: dict[str, Any], ports: dict[str, str], *, keep: bool) -> Iterator[Project]:
    services = {name: _stand_in(service) for name, service in file["services"].items()}
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "docker-compose.yml")
        path.write_text(json.dumps({**file, "services": services}))
        with Project(file["name"], path, ports, keep=keep) as project:
            yield project
