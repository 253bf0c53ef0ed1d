"""Derives a KRaft node's settings from a ZooKeeper-mode broker's settings and from the addresses found in ZooKeeper.

At startup, the node counts the cluster's known brokers. That count, up to three, is the default replication factor of
internal topics. If the node is configured with `KAFKA_CFG_` variables, the default is one replica instead, as in
bitnami/kafka.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from client.addresses import Address
from config.definition import ConfigError
from config.keys import BROKER_KEYS
from config.listeners import Endpoint
from config.node_config import PROTOCOL_MAP
from config.single_node import listener_settings
from config.zookeeper import CONNECT
from zookeeper.discovery.connection import ZooKeeperConfig
from zookeeper.migration.login import login_of, with_password
from zookeeper.migration.properties import (
    OldBroker,
    broker_of,
    free_listener_name,
    gone_keys,
    login_settings,
    mechanism_of,
    successors,
)

NAMES: Final = "controller.listener.names"
INTER_BROKER: Final = "inter.broker.listener.name"
ID_MAX: Final = 2**31 - 1
_QUORUM_KEYS: Final = ("controller.quorum.voters", "controller.quorum.auto.join.enable")
_PATIENT: Final = {"initial.broker.registration.timeout.ms": str(2**31 - 1)}
"""A default setting that makes a broker wait indefinitely for its registration with the controller.

The long wait is needed because ZooKeeper-mode brokers may be started in any order and at any time.
"""


class Placement(NamedTuple):
    node_id: int
    controller: Address
    others: Sequence[Address] = ()
    """The controller addresses of the other nodes."""
    brokers: int = 1
    """The number of live nodes, including this one."""


class OldSettings:
    def __init__(self, given: Mapping[str, str]) -> None:
        """Parses the settings of a ZooKeeper-mode broker. Raises ConfigError if they are unusable."""
        self.given = given
        texts = {key: text.strip() for key, text in given.items()}
        self.node_id = _number(texts, "node.id", -1) if "node.id" in texts else _number(texts, "broker.id", -1)
        """The configured node id, or None if one must be assigned through ZooKeeper."""
        self.first_id = (_number(texts, "reserved.broker.max.id", 1000) or 0) + 1
        self._name = _find_controller_listener(texts)
        if self._name:
            texts |= listener_settings(texts, texts.get("listeners", "").split(","), [self._name])
            texts.setdefault(PROTOCOL_MAP, f"{_USUAL_MAP},{self._name}:PLAINTEXT")
        self._broker = broker = _with_inter_broker_listener(broker_of("", "", {**texts, "broker.id": "0"}))
        self._name = self._name or free_listener_name([broker])
        name = (broker.settings.get(INTER_BROKER) or broker.inter_broker_protocol).upper()
        self.listener = _find_endpoint(broker.listeners, name) or broker.listeners[0]
        """The inter-broker listener."""
        self.advertised = _find_endpoint(broker.advertised, name) or self.listener
        self.own_controller = _find_endpoint(broker.listeners, self._name)
        """The controller's listener, if the settings name one."""
        self.own_advertised = _find_endpoint(broker.advertised, self._name)
        self.ports = {each.port for each in broker.listeners}
        if self.listener.security_protocol.startswith("SASL") and mechanism_of(broker).startswith("SCRAM"):
            raise ConfigError(
                "sasl.mechanism.inter.broker.protocol: the controllers use this mechanism too, but cannot use SCRAM, "
                "because its users are unknown until a leader is elected. Use PLAIN, or certificates (SSL)"
            )

    def completed(self, place: Placement) -> dict[str, str]:
        broker, gone = self._broker, {*gone_keys(self.given), *_QUORUM_KEYS}
        kept = {key: text for key, text in self.given.items() if key not in gone}
        chosen = {key: broker.settings[key] for key in (INTER_BROKER, PROTOCOL_MAP) if key in broker.settings}
        return {
            **_PATIENT,
            **_replicas(place.brokers, kept),
            **kept,
            **chosen,
            **successors(self.given),
            **self._listeners(place.controller),
            "process.roles": "broker,controller",
            "node.id": str(place.node_id),
            NAMES: self._name,
            "controller.quorum.bootstrap.servers": ",".join(map(str, dict.fromkeys([*place.others, place.controller]))),
        }

    def _listeners(self, controller: Address) -> dict[str, str]:
        """Returns the listener settings with the controller's listener added.

        That listener uses the host and the security settings of the inter-broker listener.
        """
        broker, protocol = self._broker, self.listener.security_protocol
        own = Endpoint(self._name, protocol, self.listener.host, controller.port)
        advertised = [each for each in broker.advertised or broker.listeners if each.listener_name != self._name]
        if not broker.advertised:
            advertised = [each._replace(host=None) if each.host == "0.0.0.0" else each for each in advertised]
        found = {"advertised.listeners": ",".join(map(str, [*advertised, own._replace(host=controller.host)]))}
        if self.own_controller is not None:
            return found
        protocols = broker.settings.get(PROTOCOL_MAP) or _USUAL_MAP
        return {
            **found,
            **login_settings(broker, self._name, protocol),
            "listeners": ",".join(map(str, [*broker.listeners, own])),
            PROTOCOL_MAP: f"{protocols.strip(',')},{self._name}:{protocol}",
        }


_USUAL_MAP: Final = str(BROKER_KEYS[PROTOCOL_MAP].default_text)


def _find_controller_listener(texts: Mapping[str, str]) -> str:
    """Returns the name of the controller listener that the user has configured, or "" if there is none.

    The name comes from controller.listener.names. That setting may be left over from an earlier attempt to use KRaft,
    so the name is used only if all of these hold:

    - It appears in `listeners`.
    - `listeners` has another listener too.
    - It is not the inter-broker listener.
    """
    name = texts.get(NAMES, "").partition(",")[0].strip().upper()
    opened = {entry.partition(":")[0].strip().upper() for entry in texts.get("listeners", "").split(",")} - {""}
    inter_broker = texts.get(INTER_BROKER) or texts.get("security.inter.broker.protocol") or "PLAINTEXT"
    return name if name in opened and len(opened) > 1 and name != inter_broker.upper() else ""


def _find_endpoint(endpoints: Sequence[Endpoint], name: str) -> Endpoint | None:
    return next((each for each in endpoints if each.listener_name == name), None)


def _with_inter_broker_listener(broker: OldBroker) -> OldBroker:
    """Returns the broker's settings, with an inter-broker listener added if they have none.

    The default inter-broker listener is PLAINTEXT, so nothing is added for a broker that has a listener of that name.
    For other brokers, this function chooses the listener INTERNAL if it exists, or else the first listener.
    """
    names = [each.listener_name for each in broker.listeners]
    if not names:
        raise ConfigError("listeners must not be empty")
    if "PLAINTEXT" in names or broker.settings.keys() & {INTER_BROKER, "security.inter.broker.protocol"}:
        return broker
    name = "INTERNAL" if "INTERNAL" in names else names[0]  # bitnami/kafka's default
    return broker._replace(settings={**broker.settings, INTER_BROKER: name})


def _number(texts: Mapping[str, str], key: str, default: int) -> int | None:
    """Parses a node id setting, and returns None for -1. Raises ConfigError if it is invalid."""
    text = texts.get(key) or str(default)
    if not re.fullmatch(r"-1|[0-9]{1,10}", text) or int(text) > ID_MAX:
        raise ConfigError(f"{key} = {text}: must be a number from 0 to {ID_MAX}, or -1")
    return None if text == "-1" else int(text)


def _replicas(brokers: int, given: Mapping[str, str]) -> dict[str, str]:
    """Returns default replication settings for the internal topics, according to the number of brokers.

    Some container images default to 1 replica and others to 3, and configurations written for either must work. Always
    using 3 replicas would break a single-broker cluster, and always using 1 would leave a larger cluster's internal
    topics unreplicated.
    """
    count = str(min(brokers, 3))
    found = {"offsets.topic.replication.factor": count}
    for topic in ("transaction.state.log", "share.coordinator.state.topic"):
        key = f"{topic}.replication.factor"
        found |= {key: count, f"{topic}.min.isr": "1" if given.get(key, count).strip() in ("1", "2") else "2"}
    return {**found, "group.initial.rebalance.delay.ms": "0"} if brokers == 1 else found


def access_of(given: Mapping[str, str]) -> ZooKeeperConfig:
    """Returns the connection settings for ZooKeeper. Raises MigrationError or OSError."""
    jaas = given.get("java.security.auth.login.config", "").strip()
    wants_login = "false" not in (given.get(f"zookeeper.sasl.{key}", "").lower() for key in ("enabled", "client"))
    login = login_of(given, Path(jaas) if jaas and wants_login else None, None)
    if login.sasl is None and "SASL" in given.get("zookeeper.protocol", "").upper():  # bitnami/kafka
        login = login._replace(sasl=with_password(given.get("zookeeper.user", ""), given.get("zookeeper.password", "")))
    sets_acl = given.get("zookeeper.set.acl", "").strip().lower() == "true"
    return ZooKeeperConfig(given[CONNECT].strip(), login, sets_acl)
