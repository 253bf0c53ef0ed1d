"""Clusters for Kafka's tests: `host DIRECTORY` answers requests, each an object of JSON in a line of its input.

    {"do": "form", "controllers": {ID: PROPERTIES}, "brokers": {ID: PROPERTIES}, "features": {NAME: LEVEL},
     "is_static": whether the voters are fixed}
    {"do": "add", "node": ID, "properties": PROPERTIES}   a broker, formatted and not started
    {"do": "start", "nodes": [ID, ...]}
    {"do": "stop", "node": ID}
    {"do": "log", "node": ID}   the answer has the `text` since the node's last start
    {"do": "end"}

An id in both maps is a combined node. A new cluster replaces the previous one. The response to `form` and `add` has the
nodes' properties: those of the test, plus their own ports and directories. A response with `error` describes a failure.
The nodes exit with this process, and this process exits when its input ends.
"""

from __future__ import annotations

import json
import re
import shutil
import sys
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any

from tests.kafka.upstream_suite import listener_principals, rack_assignor
from tests.support.cluster import BROKER, COMBINED, CONTROLLER, Cluster, ClusterNode
from tests.support.node import NodeFailedError
from tests.support.ports import free_ports

Properties = dict[str, str]

# Defaults for settings that a test omits: those of Kafka's harness, and one for speed.
DEFAULTS = {"offsets.topic.num.partitions": "50", "metrics.port": "0", "log.cleaner.dedupe.buffer.size": "2097152"}
# Settings that a test may pass, but that this host decides itself.
DECIDED_HERE = ("advertised.listeners", "controller.quorum.voters", "controller.quorum.bootstrap.servers")
# For tests that have Kafka keep the state of share groups nowhere. It is always kept here, also by a single broker.
STATE_ON_ONE_BROKER = {
    f"share.coordinator.state.topic.{name}": "1" for name in ("num.partitions", "replication.factor", "min.isr")
}
PROTOCOL_MAP = "listener.security.protocol.map"
DIRECTORIES = ("log.dirs", "log.dir", "metadata.log.dir")
# Keys of unsupported features, which a test sets only to see how they are described.
ONLY_SHOWN = ("ssl.truststore.password",)


class Host:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.cluster = Cluster(directory, ())

    def form(
        self,
        controllers: Mapping[str, Properties],
        brokers: Mapping[str, Properties],
        features: Mapping[str, int],
        is_static: bool,
    ) -> dict[int, Properties]:
        self.end()
        roles = {int(node): BROKER for node in brokers}
        roles |= {int(node): COMBINED if node in brokers else CONTROLLER for node in controllers}
        self.cluster = Cluster(self.directory, roles, DEFAULTS, is_static=is_static)
        flags = [f"--feature={name}={level}" for name, level in features.items()]
        for node in self.cluster.nodes.values():
            _configure(node, {**controllers.get(str(node.id), {}), **brokers.get(str(node.id), {})})
            node.format(*(self._of_quorum(flags) if node.is_controller else ()))
        return {node.id: _properties(node) for node in self.cluster.nodes.values()}

    def _of_quorum(self, flags: Iterable[str]) -> tuple[str, ...]:
        voters = () if self.cluster.is_static else ("--initial-controllers", self.cluster.initial_controllers())
        return (*flags, *voters)

    def add(self, node: int, properties: Properties) -> dict[int, Properties]:
        added = self.cluster.nodes[node] = ClusterNode(self.cluster, node, BROKER, {})
        _configure(added, properties)
        added.format()
        return {node: _properties(added)}

    def start(self, nodes: Iterable[int]) -> None:
        starting = [self.cluster.nodes[node] for node in nodes]
        for node in starting:
            node.launch()
        for node in starting:
            node.await_ready()

    def stop(self, node: int) -> None:
        self.cluster.nodes[node].stop()

    def log(self, node: int) -> dict[str, str]:
        return {"text": self.cluster.nodes[node].log_since_start()}

    def end(self) -> None:
        self.cluster.kill()
        shutil.rmtree(self.directory, ignore_errors=True)

    def answer(self, request: dict[str, Any]) -> object:
        tasks: dict[str, Callable[..., object]] = {
            each.__name__: each for each in (self.form, self.add, self.start, self.stop, self.log, self.end)
        }
        try:
            return tasks[request.pop("do")](**request) or {}
        except (NodeFailedError, AssertionError) as error:
            return {"error": str(error)}


def _configure(node: ClusterNode, wanted: Mapping[str, str]) -> None:
    extra = {key: value for key, value in wanted.items() if key not in DECIDED_HERE}
    if "log.dir" in extra:
        extra.setdefault("log.dirs", extra.pop("log.dir"))
    for key in DIRECTORIES:
        if key in extra:
            extra[key] = ",".join(str(Path(directory).resolve()) for directory in extra[key].split(","))
    if extra.get("group.share.persister.class.name") == "":
        extra = STATE_ON_ONE_BROKER | extra
    if not node.is_broker:
        extra["listeners"] = "CONTROLLER://localhost:0"
    if "listeners" in extra:
        extra |= _harness_listener(extra)
        extra["listeners"] = _with_ports(extra["listeners"], node)
    if rack_assignor.JAVA_CLASS in extra.values():
        node.module = rack_assignor.__name__
    if extra.get("principal.builder.class") == listener_principals.JAVA_CLASS:
        del extra["principal.builder.class"]
        node.module = listener_principals.__name__
    node.extra = extra
    node.flags = [f"--insecure-ignore={key}" for key in ONLY_SHOWN]


def _harness_listener(properties: Properties) -> Properties:
    """The harness inspects a node without TLS or SASL, so a node that uses either gets another listener for it."""
    names = [listener.partition(":")[0] for listener in properties["listeners"].split(",")]
    protocols = {name: name for name in names} | {"CONTROLLER": "PLAINTEXT", "HARNESS": "PLAINTEXT"}
    protocols |= re.findall(r"(\w+):(\w+)", properties.get(PROTOCOL_MAP, ""))
    if all(protocols[name] == "PLAINTEXT" for name in names):
        return {}
    added = {
        "listeners": f"{properties['listeners']},HARNESS://localhost:0",
        PROTOCOL_MAP: ",".join(map(":".join, protocols.items())),
    }
    if "super.users" in properties:
        added["super.users"] = f"{properties['super.users']};User:ANONYMOUS"
    return added


def _with_ports(listeners: str, node: ClusterNode) -> str:
    """The controller listener gets the port that the whole cluster was configured with. Others get free ports."""
    placed = []
    for listener in listeners.split(","):
        port = node.controller_port if listener.startswith("CONTROLLER:") else free_ports(1)[0]
        placed.append(re.sub(r":0$", f":{port}", listener))
    return ",".join(placed)


def _properties(node: ClusterNode) -> Properties:
    pairs = (line.partition("=") for line in node.properties_file.read_text().splitlines())
    return {key: value for key, _, value in pairs}


def main(arguments: list[str]) -> int:
    host = Host(Path(arguments[0]))
    try:
        for line in sys.stdin:
            sys.stdout.write(json.dumps(host.answer(json.loads(line))) + "\n")
            sys.stdout.flush()
    finally:
        host.end()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
