"""Runs a local three-node cluster for experiments: `make cluster`.

    python -m ops.cluster [--data DIR] [--nodes N] [--port PORT] [--metrics-port PORT]

Each node is a broker and a controller, with its own server.properties and data under DIR/node1, DIR/node2, ... Brokers
listen on consecutive ports from PORT, and controllers 10,000 higher. Metrics and health checks use consecutive ports
from 9404. All these ports must be free. Node 1 also serves the console and the schema registry, on the ports that
`barnabas serve` would choose, so a busy port only moves them.

Nodes are formatted at their first start, and keep their data. A node that is new or has lost its data joins the others,
provided that they are a majority of their quorum. Ctrl-C stops all nodes. A node that exits for another reason is not
restarted: kill one, watch how the others react, and restart it with the printed command.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from broker.environment import output
from broker.network.sockets import bind
from broker.process.processes import NodeProcess, ProcessGroup, say
from config.node_config import CONSOLE_PORT, REGISTRY_PORT
from config.property_text import parse_properties
from config.services import CONSOLE_PORTS, REGISTRY
from storage.checkpoints import META_PROPERTIES, decode_meta_properties

BARNABAS = Path(sys.executable).with_name("barnabas")
BROKER_PORT = 9092
CONTROLLER_PORTS_ABOVE = 10_000
METRICS_PORT = 9404
CONTROLLERS = "controller.quorum.bootstrap.servers"
MIN_INSYNC_REPLICAS = "min.insync.replicas"
MAX_REPLICAS = 3
"""The default replication factor. With Kafka's default of 1, killing a node would take its partitions offline."""

PROPERTIES = """\
process.roles=broker,controller
node.id={node_id}
listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers={controllers}
controller.quorum.auto.join.enable=true
default.replication.factor={replicas}
min.insync.replicas={min_insync_replicas}
log.dirs={directory}/data
log.flush.interval.messages=1
metrics.port={metrics_port}
"""


class HttpPorts(NamedTuple):
    console: int
    registry: int


class Node:
    def __init__(self, node_id: int, directory: Path, port: int, metrics_port: int) -> None:
        self.id = node_id
        self.metrics_port = metrics_port
        self.directory = directory
        self.port = port
        self.process = NodeProcess(node_id, ["serve", "--no-environment", str(self.file)])

    @property
    def file(self) -> Path:
        return self.directory / "server.properties"

    @property
    def controller(self) -> str:
        return f"127.0.0.1:{self.port + CONTROLLER_PORTS_ABOVE}"

    @property
    def meta_properties(self) -> Path:
        return self.directory / "data" / META_PROPERTIES

    @property
    def is_formatted(self) -> bool:
        return self.meta_properties.exists()

    @property
    def cluster_id(self) -> str:
        """Requires a formatted node."""
        return decode_meta_properties(self.meta_properties.read_bytes()).cluster_id or ""

    @property
    def ports(self) -> tuple[int, ...]:
        return self.port, self.port + CONTROLLER_PORTS_ABOVE, self.metrics_port

    def write_properties(self, nodes: Sequence[Node], min_insync_replicas: int, http: HttpPorts | None) -> None:
        text = PROPERTIES.format(
            node_id=self.id,
            port=self.port,
            controller_port=self.port + CONTROLLER_PORTS_ABOVE,
            controllers=",".join(node.controller for node in nodes),
            replicas=min(len(nodes), MAX_REPLICAS),
            min_insync_replicas=min_insync_replicas,
            directory=self.directory,
            metrics_port=self.metrics_port,
        )
        if http is not None:
            text += f"{CONSOLE_PORT}={http.console}\n{REGISTRY_PORT}={http.registry}\n"
        self.directory.mkdir(parents=True, exist_ok=True)
        self.file.write_text(text)


def barnabas(*arguments: str) -> str:
    return subprocess.run([str(BARNABAS), *arguments], check=True, capture_output=True, text=True).stdout.strip()


def read_previous_values(data: Path, key: str) -> list[str]:
    """Returns the values that a key had in the nodes' files when the cluster was last started."""
    values = []
    for file in data.glob("node*/server.properties"):
        values += [entry.value for entry in parse_properties(file.read_text()) if entry.key == key]
    return values


def nodes_before(data: Path) -> int:
    """How many nodes the cluster had when it was last started; 0 if there is none."""
    return max((len(each.split(",")) for each in read_previous_values(data, CONTROLLERS)), default=0)


def choose_min_insync_replicas(data: Path, nodes: Sequence[Node]) -> int:
    """An existing cluster keeps its value, because a higher one could make its topics reject writes."""
    if any(node.is_formatted for node in nodes):
        return min(map(int, read_previous_values(data, MIN_INSYNC_REPLICAS)), default=1)
    return 2 if len(nodes) >= MAX_REPLICAS else 1


def find_free_port(preferred: Sequence[int], nodes: Sequence[Node]) -> int:
    """Returns the first preferred port that neither another program nor a node uses, or else any free one."""
    reserved = {port for node in nodes for port in node.ports}
    for port in preferred:
        with suppress(OSError), bind("127.0.0.1", port) as probe:
            if probe.getsockname()[1] not in reserved:
                return int(probe.getsockname()[1])
    with bind("127.0.0.1", 0) as probe:
        return int(probe.getsockname()[1])


def choose_http_ports(nodes: Sequence[Node]) -> HttpPorts:
    # Commands assume that the registry on the default port belongs to the broker on the default port.
    registry_ports = [REGISTRY.port] if nodes[0].port == BROKER_PORT else []
    return HttpPorts(find_free_port(CONSOLE_PORTS, nodes), find_free_port(registry_ports, nodes))


def check_majority(nodes: Sequence[Node], before: int) -> None:
    """Without a majority of the voters, no leader can be elected and no node can join, so nothing would be served."""
    kept = [node.id for node in nodes if node.is_formatted]
    if kept and 2 * len(kept) <= before:
        raise SystemExit(
            f"{nodes[0].directory.parent} has the data of {before} nodes, more than half of which are needed to go on, "
            f"and of those to be started only {', '.join(map(str, kept))} has any. Bring back what is missing, "
            f"start all with --nodes {before}, or begin a new cluster elsewhere with --data DIR"
        )


def format_new(nodes: Sequence[Node]) -> None:
    """Formats all nodes as the initial voters of a new cluster, or only the empty ones, which then join the rest."""
    new = [node for node in nodes if not node.is_formatted]
    if 0 < len(new) < len(nodes):
        cluster_id = next(node.cluster_id for node in nodes if node.is_formatted)
        for node in new:
            say(f"node {node.id}  has no data: it joins the cluster of the others, and copies what it is to have\n")
            barnabas("format", "-t", cluster_id, "-c", str(node.file), "--no-initial-controllers")
    elif new:
        cluster_id = barnabas("random-uuid")
        voters = ",".join(f"{node.id}@{node.controller}:{barnabas('random-uuid')}" for node in nodes)
        for node in nodes:
            barnabas("format", "-t", cluster_id, "-c", str(node.file), "--initial-controllers", voters)


def check_ports(nodes: Sequence[Node]) -> None:
    """A node that is still running, from the quick start for example, would leave the cluster one short."""
    for node in nodes:
        for port in node.ports:
            try:
                bind("127.0.0.1", port).close()
            except OSError as error:
                raise SystemExit(
                    f"{error.strerror}. Stop what listens there, perhaps another node, or take other ports: "
                    f"{os.path.relpath(sys.executable)} -m ops.cluster --port PORT --metrics-port PORT"
                ) from None


def prepare(data: Path, nodes: Sequence[Node], http: HttpPorts) -> None:
    """Writes the nodes' settings, and formats the nodes that have no data."""
    check_majority(nodes, nodes_before(data))
    min_insync_replicas = choose_min_insync_replicas(data, nodes)
    for node in nodes:
        node.write_properties(nodes, min_insync_replicas, http if node is nodes[0] else None)
    format_new(nodes)


def describe_ready(nodes: Sequence[Node], http: HttpPorts) -> str:
    servers = ",".join(f"127.0.0.1:{node.port}" for node in nodes)
    return (
        "\nBarnabas is ready.\n\n"
        f"  Kafka clients    {servers}\n"
        f"  Console          http://127.0.0.1:{http.console}\n"
        f"  Schema registry  http://127.0.0.1:{http.registry}\n\n"
        "Node 1 serves the console and the registry. Ctrl-C stops all nodes.\n\n"
    )


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description="Three nodes on this machine that are one cluster.")
    parser.add_argument("--data", type=Path, default=Path("data-cluster"), help="default: %(default)s")
    parser.add_argument("--nodes", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--port", type=int, default=BROKER_PORT, help="the first broker's; default: %(default)s")
    parser.add_argument("--metrics-port", type=int, default=METRICS_PORT, help="the first node's; default: %(default)s")
    options = parser.parse_args(arguments)
    nodes = [
        Node(index + 1, options.data.resolve() / f"node{index + 1}", options.port + index, options.metrics_port + index)
        for index in range(options.nodes)
    ]
    check_ports(nodes)
    http = choose_http_ports(nodes)
    prepare(options.data, nodes, http)
    files = {node.process: node.file for node in nodes}

    def on_end(process: NodeProcess) -> None:
        again = f"{os.path.relpath(BARNABAS)} serve {os.path.relpath(files[process])}"
        say(f"node {process.id}  has ended with {process.code}; to start it again: {again}\n")

    group = ProcessGroup([node.process for node in nodes], on_end)
    group.handle_signals()
    output.take_over()
    return group.run(on_ready=lambda: say(describe_ready(nodes, http)))


if __name__ == "__main__":
    sys.exit(main())
