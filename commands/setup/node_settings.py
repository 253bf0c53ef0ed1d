"""Builds the contents of a node's generated properties files, such as server.properties."""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Final, NamedTuple

from admin import revocation
from client.addresses import Address
from client.settings import REGISTRY_URL
from commands.setup.cluster_key import ClusterKey
from commands.setup.installation import Installation
from commands.setup.plan import SetupError
from common.process_layout import find_own_folder
from config import dead_letters
from config.definition import ConfigError
from config.durability_keys import MIN_REPLICAS
from config.gateway import REST_HTTPS_KEY
from config.node_config import NodeConfig
from config.properties import load_node_config
from config.single_node import CLUSTER_ID_KEY
from protocol.extensions.client_access import CLIENTS_LISTENER
from protocol.internal_topics import COORDINATOR_TOPICS, INTERNAL_TOPICS
from protocol.sasl.scram import SCRAM_SHA_512

CLIENTS: Final = CLIENTS_LISTENER
NODES: Final = "NODES"
CONTROLLER: Final = "CONTROLLER"
VOTER_IDS: Final = (1, 2, 3)
"""The ids of the nodes that become voters by default. Any other node becomes a voter only with `join --vote`."""
REPLICAS: Final = 3
MIN_IN_SYNC: Final = 2
NODE_NAME: Final = "barnabas-node"
"""The common name in every node's certificate. All nodes therefore share one principal, so a new node needs no change
to `super.users`.
"""
ADMIN_USER: Final = revocation.ADMIN_USER
REGISTRY_USER: Final = revocation.REGISTRY_USER
_SCRAM_MODULE: Final = "org.apache.kafka.common.security.scram.ScramLoginModule required"
_DAY_MS: Final = 86_400_000
CLIENT_SECURITY: Final = {
    "sasl.enabled.mechanisms": SCRAM_SHA_512.name,
    "listener.name.clients.scram-sha-512.sasl.jaas.config": f"{_SCRAM_MODULE};",
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    revocation.REVOCATION_KEY: "true",
    # An application's topics begin with its own name, and ACLs keep its dead letters out of other topics.
    dead_letters.PREFIX: "",
}
"""The settings that decide how applications log in, and what they may do. Secure test brokers have them too."""


class Ports(NamedTuple):
    clients: int = 9092
    controller: int = 9093
    nodes: int = 9094
    registry: int = 8081
    console: int = 8080
    metrics: int = 9404


def choose_ports(first: int | None) -> Ports:
    """Returns consecutive ports that start at `first`, or the default ports if `first` is None or 9092."""
    return Ports() if first is None or first == Ports().clients else Ports(*range(first, first + len(Ports._fields)))


class NodeSpec(NamedTuple):
    """The settings that differ between the nodes of a cluster, such as id, address, ports and data folder."""

    id: int
    host: str
    bind_address: str
    ports: Ports
    data: Path
    replicas: int
    """The replication factor of new topics."""
    other_listeners: Mapping[str, tuple[str, ...]] = {}
    """The entries that the user has added to `listeners` and `advertised.listeners`, keyed by the setting's name."""
    is_controller: bool = True

    def find_data(self) -> Path:
        """Returns the folder with the node's data: normally `self.data`. With `--processes`, each node has its own
        subfolder there."""
        return Path(find_own_folder(str(self.data), self.id))

    @property
    def broker_address(self) -> Address:
        return Address(self.host, self.ports.nodes)

    @property
    def controller_address(self) -> Address:
        return Address(self.host, self.ports.controller)

    @property
    def local_address(self) -> str:
        """The loopback address on which the console and the metrics endpoint listen. They listen only on loopback
        because they have no TLS.
        """
        return self.bind_address if is_loopback(self.bind_address) else "127.0.0.1"


def is_needed_for_quorum(node_id: int, voters: Collection[int]) -> bool:
    return node_id in voters and len(voters) < len(VOTER_IDS)


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def load_config(installation: Installation) -> NodeConfig:
    try:
        return load_node_config(installation.server_settings, is_for_serving=False).config
    except ConfigError as error:
        raise SetupError(f"{installation.server_settings} cannot be used: {error}") from None


def read_spec(installation: Installation) -> NodeSpec:
    """Reads the node's id, address, ports and data folder from its server.properties, which the user may have
    edited.
    """
    config = load_config(installation)
    bound = {each.listener_name: each for each in (*config.broker_listeners, *config.controller_listeners)}
    hosts = {each.listener_name: each.host for each in config.advertised_listeners}
    if not {CLIENTS, NODES} <= bound.keys() or not (host := hosts.get(NODES)):
        raise SetupError(f"{installation.server_settings} no longer has the listeners {CLIENTS} and {NODES}")
    ports = Ports(
        bound[CLIENTS].port,
        bound[CONTROLLER].port if CONTROLLER in bound else choose_ports(bound[CLIENTS].port).controller,
        bound[NODES].port,
        config.gateway_registry_port,
        config.console_port,
        config.metrics_port,
    )
    others = {
        key: tuple(
            entry
            for entry in map(str.strip, config.original.get(key, "").split(","))
            if entry.partition(":")[0].upper() not in (CLIENTS, NODES, CONTROLLER, "")
        )
        for key in ("listeners", "advertised.listeners")
    }
    data = installation.folder / config.metadata_log_dir
    bind_address = bound[NODES].host or "0.0.0.0"
    return NodeSpec(
        config.node_id, host, bind_address, ports, data, config.default_replication_factor, others, config.is_controller
    )


def build_replication_settings(replicas: int) -> dict[str, str]:
    """Returns the default replication factors and minimum ISR sizes for a cluster that keeps `replicas` replicas.
    Changing these settings needs a restart.
    """
    factors = [
        "default.replication.factor",
        *sorted(INTERNAL_TOPICS[each].replication_key for each in COORDINATOR_TOPICS),
    ]
    minimums = ["transaction.state.log.min.isr", "share.coordinator.state.topic.min.isr"]
    return dict.fromkeys(factors, str(replicas)) | dict.fromkeys(minimums, str(min(replicas, MIN_IN_SYNC)))


def build_server_settings(installation: Installation, node: NodeSpec, key: ClusterKey) -> dict[str, str]:
    ports = {CLIENTS: node.ports.clients, NODES: node.ports.nodes}
    if node.is_controller:
        ports[CONTROLLER] = node.ports.controller
    listeners = {
        name: ",".join(
            [*(f"{each}://{Address(host, ports[each])}" for each in ports), *node.other_listeners.get(name, ())]
        )
        for name, host in (("listeners", node.bind_address), ("advertised.listeners", node.host))
    }
    return {
        CLUSTER_ID_KEY: key.cluster_id,
        "node.id": str(node.id),
        "process.roles": "broker,controller" if node.is_controller else "broker",
        "log.dirs": str(node.data),
        "log.flush.interval.messages": "1",
        **build_replication_settings(node.replicas),
        # `cluster grow` stores this for the cluster. The line is for clusters that 0.4.0 has grown.
        **({MIN_REPLICAS: str(REPLICAS)} if node.replicas >= REPLICAS else {}),
        **listeners,
        "listener.security.protocol.map": f"{CLIENTS}:SASL_SSL,{NODES}:SSL,{CONTROLLER}:SSL",
        "inter.broker.listener.name": NODES,
        "controller.listener.names": CONTROLLER,
        "controller.quorum.bootstrap.servers": ",".join(key.controllers),
        # By default a node exits if the others do not start within a minute.
        "initial.broker.registration.timeout.ms": str(_DAY_MS),
        **build_stores(installation.ca, installation.node_store),
        **{f"listener.name.{each.lower()}.ssl.client.auth": "required" for each in ports if each != CLIENTS},
        **CLIENT_SECURITY,
        "super.users": f"User:CN={NODE_NAME};User:CN={ADMIN_USER};User:{ADMIN_USER}",
        "gateway.host": node.bind_address,
        "gateway.registry.port": str(node.ports.registry),
        "gateway.registry.config": str(installation.registry_settings),
        REST_HTTPS_KEY: "true",
        "console.host": node.local_address,
        "console.port": str(node.ports.console),
        "metrics.host": node.local_address,
        "metrics.allowed.hosts": "localhost",
        "metrics.port": str(node.ports.metrics),
        **({"barnabas.backup.url": key.backup_url} if key.backup_url else {}),
    }


def build_registry_settings(installation: Installation, node: NodeSpec, key: ClusterKey) -> dict[str, str]:
    login = build_login(REGISTRY_USER, key.derive_password(REGISTRY_USER))
    return {
        "host.name": node.host,
        **{f"kafkastore.{name}": value for name, value in login.items()},
        **build_stores(installation.ca, installation.node_store),
    }


def build_admin_settings(installation: Installation, node: NodeSpec, key: ClusterKey) -> dict[str, str]:
    """Returns the contents of admin.properties, the client settings of the administrator.

    The administrator logs in with a certificate, and so cannot be locked out by a change of passwords or ACLs.
    """
    return {
        "bootstrap.servers": ",".join(dict.fromkeys([str(node.broker_address), *key.brokers])),
        "security.protocol": "SSL",
        **build_stores(installation.ca, installation.admin_store),
        REGISTRY_URL: f"https://{Address(node.host, node.ports.registry)}",
        "basic.auth.credentials.source": "USER_INFO",
        "basic.auth.user.info": f"{ADMIN_USER}:{key.derive_password(ADMIN_USER)}",
    }


def build_login(user: str, password: str) -> dict[str, str]:
    return {
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": SCRAM_SHA_512.name,
        "sasl.jaas.config": f'{_SCRAM_MODULE} username="{user}" password="{password}";',
    }


def build_trust(ca: str) -> dict[str, str]:
    return {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": ca}


def build_stores(ca: Path, key_store: Path) -> dict[str, str]:
    return {
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": str(key_store),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": str(ca),
    }
