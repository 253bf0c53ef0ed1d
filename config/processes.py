"""Derives the settings of several nodes on one host from one configuration.

`barnabas serve --processes N` runs N nodes, numbered from 0. Node k gets these settings:

- Its id is `node.id` + 1000 * k. So if the hosts have `node.id` 1, 2, 3, ..., no two nodes get the same id.
- The ports in `listeners`, `advertised.listeners` and `metrics.port` are raised by 10 * k, except for 0 and -1.
- It uses a subdirectory `node<its id>` of each path in `log.dirs`, `metadata.log.dir` and `cordoned.log.dirs`.
- Its `broker.rack` defaults to the host name, so that replicas are spread over hosts.
- Node 0 has the configured `process.roles`, and the others are only brokers. A host fails as a whole, so it should have
  only one voter.

Without a server.properties, internal topics get Apache Kafka's default replication factor if there are enough nodes.

The node reports a source for each setting. If the user has set a key, the value derived from it keeps the user's
source, such as server.properties. Any other derived value is reported as a built-in default.

The functions are pure: they take a NodeConfig, and return settings. Apache Kafka has no counterpart.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from common.process_layout import NODE_IDS_APART, folder_of
from config.checks import BUILT_IN
from config.definition import ConfigError, as_list
from config.listeners import Endpoint
from config.node_config import GATEWAY_PORTS, METRICS_PORT, NO_PORT, NodeConfig

PORTS_APART = 10
MAX_PROCESSES = 256
DEFAULT_PORT = 9092

_REPLICAS = ("offsets.topic.replication.factor", "transaction.state.log.replication.factor")
_SHARE_REPLICAS = "share.coordinator.state.topic.replication.factor"
_MIN_ISR = ("transaction.state.log.min.isr", "share.coordinator.state.topic.min.isr")


def process_settings(config: NodeConfig, number: int, count: int, host_name: str) -> dict[str, str]:
    """Returns the settings in which one node of `serve --processes` differs from `config`.

    `number` is the node's index, counted from 0, and `count` is the number of nodes.
    """
    node_id = config.node_id + NODE_IDS_APART * number
    settings = _replicas(config, count)
    settings["node.id"] = str(node_id)
    if "broker.id" in config.sources:
        settings["broker.id"] = str(node_id)
    settings["broker.rack"] = config.broker_rack or host_name
    for key in ("listeners", "advertised.listeners"):
        kept = _listeners(config, as_list(config.value(key) or []), number)
        if kept:
            settings[key] = ",".join(kept)
    if number:
        settings["process.roles"] = "broker"
        if config.controller_quorum_auto_join_enable:
            settings["controller.quorum.auto.join.enable"] = "false"
    settings["log.dirs"] = ",".join(_inside(config.log_dirs, node_id))
    if config.value("metadata.log.dir"):
        [settings["metadata.log.dir"]] = _inside([config.metadata_log_dir], node_id)
    cordoned = as_list(config.value("cordoned.log.dirs") or [])
    if cordoned and cordoned != ["*"]:
        settings["cordoned.log.dirs"] = ",".join(_inside(config.cordoned_log_dirs, node_id))
    if config.metrics_port > 0:
        settings[METRICS_PORT] = str(config.metrics_port + PORTS_APART * number)
    if number:
        # One gateway serves the whole cluster.
        settings |= {key: NO_PORT for key in GATEWAY_PORTS if key in config.original}
        if config.barnabas_apply_file:
            settings["barnabas.apply.enable"] = "false"  # Its schemas need the first node's registry.
    return settings


def check_processes(config: NodeConfig, count: int) -> None:
    """Raises ConfigError if `serve --processes` cannot run `count` nodes with this configuration."""
    if not 1 <= count <= MAX_PROCESSES:
        raise ConfigError(f"--processes {count}: must be from 1 to {MAX_PROCESSES}")
    if not config.is_broker:
        raise ConfigError("--processes is for brokers: process.roles does not contain broker")
    if count > 1 and any(endpoint.port == 0 for endpoint in config.controller_listeners):
        raise ConfigError(
            "--processes: the other nodes have to find the controller, so its listener needs a fixed port: "
            f"set listeners={','.join(map(str, _with_controller_port(config)))}"
        )


def _with_controller_port(config: NodeConfig) -> list[Endpoint]:
    """Returns the listeners to suggest to a user whose controller listener has no fixed port.

    The broker listeners are unchanged. Each controller listener gets a free port, or port 0 if none is found. A port is
    free if no node of `serve --processes` would use it for a broker listener or for metrics.
    """
    taken = {config.metrics_port % PORTS_APART, *(endpoint.port % PORTS_APART for endpoint in config.broker_listeners)}
    endpoints = list(config.broker_listeners)
    first = max(endpoint.port for endpoint in endpoints) or DEFAULT_PORT
    free = (port for port in range(first + 1, first + PORTS_APART) if port % PORTS_APART not in taken)
    return [*endpoints, *(endpoint._replace(port=next(free, 0)) for endpoint in config.controller_listeners)]


def check_ports(configs: Iterable[NodeConfig]) -> None:
    """Raises ConfigError if two of the nodes would listen on one port."""
    ports = Counter(
        port
        for config in configs
        for port in {config.metrics_port, *(endpoint.port for endpoint in config.listeners)}
        if port > 0
    )
    twice = sorted(port for port, count in ports.items() if count > 1)
    if twice:
        raise ConfigError(
            f"--processes: ports of the nodes are {PORTS_APART} apart, and more than one would listen on "
            f"{', '.join(map(str, twice))}: leave larger gaps between the ports of listeners and {METRICS_PORT}"
        )


def _replicas(config: NodeConfig, count: int) -> dict[str, str]:
    """Returns the replication factors and minimum ISRs of the internal topics for a cluster of `count` nodes.

    Only built-in defaults are replaced, never the user's settings.
    """
    replicas = {
        **dict.fromkeys((*_REPLICAS, _SHARE_REPLICAS), min(3, count)),
        **dict.fromkeys(_MIN_ISR, max(1, min(2, count - 1))),
    }
    return {key: str(number) for key, number in replicas.items() if config.sources.get(key) == BUILT_IN}


def _listeners(config: NodeConfig, entries: Iterable[str], number: int) -> list[str]:
    kept: list[str] = []
    for entry in entries:
        name = entry.partition(":")[0].upper()
        if number and config.is_controller_listener(name):
            continue
        address, _, port = entry.rpartition(":")
        kept.append(f"{address}:{int(port) + PORTS_APART * number if int(port) else 0}")
    return kept


def _inside(directories: Iterable[str], node_id: int) -> list[str]:
    return [folder_of(directory, node_id) for directory in directories]
