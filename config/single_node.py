"""The defaults for a node that starts without a server.properties.

They describe a single-node cluster on loopback, in which the node is both broker and controller. The user's settings
override these defaults. If the user sets the listeners, a controller listener is still added.

The user's settings may give the node only one role, or may list the quorum's voters or bootstrap servers. Such a node
is part of a larger cluster. The defaults then do not apply, because they give the internal topics only one replica.

Only a single node formats its directories automatically; see `is_single_node`. Counterpart: `config/server.properties`
of Apache Kafka with `kafka-storage format --standalone`.
"""

from __future__ import annotations

import ipaddress
import socket
from collections.abc import Mapping

from config.definition import as_list
from config.keys import BROKER_KEYS
from config.listeners import ANY_ADDRESS, MAX_PORT, SECURITY_PROTOCOLS, HostPort, Voter
from config.node_config import METRICS_PORT, NodeConfig

BROKER_LISTENER = "PLAINTEXT://127.0.0.1:9092"
CONTROLLER_LISTENER = "CONTROLLER://127.0.0.1:9093"
FREE_CONTROLLER_LISTENER = "CONTROLLER://127.0.0.1:0"
DATA_DIRECTORY = "data"
CLUSTER_ID_KEY = "barnabas.cluster.id"
_METRICS_ABOVE = 9404 - 9092

# Keys that get the controller's entry added, since the user may not know that there is a controller listener.
COMPLETED_KEYS = frozenset({"listeners", "listener.security.protocol.map"})

_QUORUM_KEYS = frozenset({"controller.quorum.voters", "controller.quorum.bootstrap.servers"})
_BOTH_ROLES = frozenset({"broker", "controller"})
_LOCAL_HOSTS = ("localhost", "localhost.localdomain", "ip6-localhost")

_ONE_NODE = {
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
    "group.initial.rebalance.delay.ms": "0",
}


def settings_at(port: int, *, has_others: bool = False) -> dict[str, str]:
    """Returns the listener and metrics settings that `--port` implies. Port 0 picks free ports.

    The option lets a node run beside another node that uses the default ports. If the cluster has other nodes
    (`has_others`), the controller listens on `port + 1`, so that the other nodes can find it. Otherwise the controller
    takes any free port.
    """
    listeners = [f"PLAINTEXT://127.0.0.1:{port}"]
    if has_others:
        listeners.append(f"CONTROLLER://127.0.0.1:{port and port + 1}")
    metrics_port = port and port + _METRICS_ABOVE
    return {"listeners": ",".join(listeners), METRICS_PORT: str(metrics_port if metrics_port <= MAX_PORT else 0)}


def single_node_settings(given: Mapping[str, str]) -> dict[str, str]:
    """Returns the default settings for a node without a server.properties.

    `given` has the settings from the environment and the command line. These settings may show that the node is part of
    a larger cluster, for example by naming voters. In that case, only `log.dirs` gets a default.

    `log.dirs` never gets a default if `given` has `log.dir`.
    """
    settings = {"log.dirs": DATA_DIRECTORY} if "log.dir" not in given else {}
    if _QUORUM_KEYS & given.keys() or not set(_list_of(given, "process.roles", "broker,controller")) >= _BOTH_ROLES:
        return settings
    names = [name.upper() for name in _list_of(given, "controller.listener.names", "CONTROLLER")]
    written = _list_of(given, "listeners", f"{BROKER_LISTENER},{CONTROLLER_LISTENER}")
    controllers = [entry for entry in written if entry.partition(":")[0].upper() in names]
    if not controllers and names == ["CONTROLLER"]:
        controllers = [FREE_CONTROLLER_LISTENER]
        written = [*written, *controllers]
    address = controllers[0].partition("://")[2] if controllers else "127.0.0.1:0"
    host, _, port = address.rpartition(":")
    return {
        **listener_settings(given, written, names),
        "node.id": given.get("broker.id", "1"),
        "process.roles": "broker,controller",
        "controller.listener.names": ",".join(names),
        "controller.quorum.bootstrap.servers": f"{host if host not in ('', ANY_ADDRESS) else '127.0.0.1'}:{port}",
        **settings,
        **_ONE_NODE,
        "listeners": ",".join(written),
    }


def listener_settings(given: Mapping[str, str], written: list[str], controller_names: list[str]) -> dict[str, str]:
    """Returns the defaults that make custom listeners work on a node that has no server.properties.

    These defaults give the controller listener a security protocol, and choose the inter-broker listener. Without these
    defaults, the node would report errors about settings that the user never set.
    """
    protocol_map = BROKER_KEYS["listener.security.protocol.map"]
    inter_broker = ("inter.broker.listener.name", "security.inter.broker.protocol")
    settings: dict[str, str] = {}
    names = [entry.partition(":")[0].upper() for entry in written]
    secured = set(SECURITY_PROTOCOLS) - {"PLAINTEXT"}
    if protocol_map.name in given or secured & set(names):
        protocols = given.get(protocol_map.name, str(protocol_map.default_text)).strip().strip(",")
        mapped = {entry.partition(":")[0].strip().upper() for entry in protocols.split(",")}
        controllers = [f"{name}:PLAINTEXT" for name in controller_names if name not in mapped]
        settings[protocol_map.name] = ",".join([*filter(None, [protocols]), *controllers])
    broker_names = [name for name in names if name not in controller_names]
    if broker_names and "PLAINTEXT" not in broker_names and not any(key in given for key in inter_broker):
        settings[inter_broker[0]] = broker_names[0]
    return settings


def is_single_node(config: NodeConfig) -> bool:
    """Whether the quorum, as far as the configuration says, consists of this node alone."""
    return config.is_controller and not other_controllers(config)


def other_controllers(config: NodeConfig) -> list[Voter] | list[HostPort]:
    """Returns the controllers that the configuration names, except this node."""
    if config.controller_quorum_voters:
        return [voter for voter in config.controller_quorum_voters if voter.id != config.node_id]
    own = [*config.controller_listeners, *config.advertised_controller_listeners]
    hosts = {endpoint.host.lower() for endpoint in own if endpoint.host}
    ports = {endpoint.port for endpoint in own}
    return [
        server
        for server in config.controller_quorum_bootstrap_servers
        if server.port not in ports or not (server.host.lower() in hosts or is_own_host(server.host))
    ]


def is_own_host(host: str) -> bool:
    """Whether a host name or IP address belongs to this machine.

    Host names are not looked up in DNS, because the answer could mislead. Suppose that three controllers share one DNS
    name, which resolves only to those that are up. The first controller to start would find only its own address there.
    It would wrongly conclude that the name refers to its machine alone.
    """
    if host.lower() in (*_LOCAL_HOSTS, socket.gethostname().lower()):
        return True
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return False
    return address.is_loopback or address.is_unspecified or has_address(address)


def has_address(address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> bool:
    """Whether the address belongs to this machine, which is true if a socket can bind it."""
    try:
        with socket.socket(socket.AF_INET if address.version == 4 else socket.AF_INET6, socket.SOCK_DGRAM) as probe:
            probe.bind((str(address), 0))
    except OSError:
        return False
    return True


def _list_of(given: Mapping[str, str], name: str, default: str) -> list[str]:
    return as_list(BROKER_KEYS[name].parse(given.get(name, default)))
