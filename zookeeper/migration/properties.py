"""Converts each old broker's property file into the property file of a KRaft node.

The user's lines are kept, including comments. ZooKeeper's settings are commented out, and their replacements are
appended. Only `read_broker` and `broker_of` read files.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from config import authorizer
from config.definition import ConfigError, as_list
from config.keys import BROKER_KEYS
from config.listeners import (
    ANY_ADDRESS,
    Endpoint,
    Voter,
    effective_protocol_map,
    parse_endpoints,
    parse_protocol_map,
)
from config.property_file import read_properties, read_text
from config.property_text import comment_out
from config.property_writer import as_properties
from config.zookeeper import MIGRATED_CLUSTER, MIGRATED_METADATA, zookeeper_keys
from storage.checkpoints import decode_meta_properties
from zookeeper.migration.errors import MigrationError

PROTOCOL_MAP: Final = "listener.security.protocol.map"
FIRST_CONTROLLER_PORT: Final = 9093

_GONE: Final = frozenset(
    {
        "advertised.host.name",
        "advertised.port",
        "broker.id",
        "broker.id.generation.enable",
        "control.plane.listener.name",
        "controlled.shutdown.max.retries",
        "controlled.shutdown.retry.backoff.ms",
        "host.name",
        "inter.broker.protocol.version",
        "log.message.downconversion.enable",
        "log.message.format.version",
        "offsets.commit.required.acks",
        "port",
        "quota.consumer.default",
        "quota.producer.default",
        "replica.fetch.wait.max.bytes",
        "reserved.broker.max.id",
    }
)
"""The broker settings of Kafka 3.9 and earlier that have since been removed. ZooKeeper settings are not listed here."""
_GONE_PREFIXES: Final = ("password.encoder.",)
_RENAMED: Final[Mapping[str, Sequence[str]]] = {
    "delegation.token.master.key": ("delegation.token.secret.key",),
    "log.message.timestamp.difference.max.ms": (
        "log.message.timestamp.after.max.ms",
        "log.message.timestamp.before.max.ms",
    ),
}
_NAMES: Final = ("CONTROLLER", "QUORUM", "KRAFT")
"""The candidate names for the controllers' listener. The first name that no existing listener has is used."""
_HEADER: Final = "\n# Settings in place of ZooKeeper, by `barnabas migrate zookeeper`\n"


class OldBroker(NamedTuple):
    id: int
    file: str
    text: str
    settings: Mapping[str, str]
    listeners: Sequence[Endpoint]
    advertised: Sequence[Endpoint]

    @property
    def host(self) -> str | None:
        """The host at which other brokers reach this broker; None if its property file does not give a host."""
        hosts = (each.host for each in (*self.advertised, *self.listeners))
        return next((host for host in hosts if host not in (None, ANY_ADDRESS, "::")), None)

    @property
    def inter_broker_protocol(self) -> str:
        name = self.settings.get("inter.broker.listener.name", "").strip().upper()
        by_name = {each.listener_name: each.security_protocol for each in self.listeners}
        return by_name.get(name) or self.settings.get("security.inter.broker.protocol", "PLAINTEXT").strip().upper()


class Quorum(NamedTuple):
    """The controller quorum's settings, which are the same in every node's new property file."""

    cluster_id: str
    voters: Sequence[Voter]
    listener_name: str
    protocol: str
    metadata_file: str


# ---- the old files


def read_broker(file: Path) -> OldBroker:
    """Reads a ZooKeeper-mode broker's property file. Raises MigrationError if the file is of any other kind."""
    try:
        settings = {entry.key: entry.value.strip() for entry in read_properties(file)}
        return broker_of(str(file), read_text(file), settings)
    except ConfigError as error:
        raise MigrationError(str(error)) from error


def broker_of(file: str, text: str, settings: Mapping[str, str]) -> OldBroker:
    if settings.get("process.roles"):
        raise MigrationError(f"{file} belongs to a node that needs no ZooKeeper: it has process.roles")
    if not zookeeper_keys(settings):
        raise MigrationError(f"{file} does not belong to a broker with ZooKeeper: it has no zookeeper.connect")
    protocols = _protocols(settings)
    listeners = settings.get("listeners") or _address(settings, "host.name", "port")
    advertised = settings.get("advertised.listeners")
    if not advertised and ("advertised.host.name" in settings or "advertised.port" in settings):
        advertised = _address({**settings, **_advertised_names(settings)}, "advertised.host.name", "advertised.port")
    return OldBroker(
        _broker_id(file, settings),
        file,
        text,
        settings,
        parse_endpoints("listeners", _entries(listeners), protocols),
        parse_endpoints("advertised.listeners", _entries(advertised or ""), protocols),
    )


def _entries(text: str) -> list[str]:
    return [entry.strip() for entry in text.split(",") if entry.strip()]


def _address(settings: Mapping[str, str], host: str, port: str) -> str:
    """Returns a PLAINTEXT listener from the legacy host and port settings, which predate `listeners`."""
    return f"PLAINTEXT://{settings.get(host, '')}:{settings.get(port) or '9092'}"


def _advertised_names(settings: Mapping[str, str]) -> dict[str, str]:
    return {
        "advertised.host.name": settings.get("advertised.host.name", settings.get("host.name", "")),
        "advertised.port": settings.get("advertised.port", settings.get("port", "")),
    }


def _protocols(settings: Mapping[str, str]) -> dict[str, str]:
    written = settings.get(PROTOCOL_MAP) or str(BROKER_KEYS[PROTOCOL_MAP].default_text)
    return effective_protocol_map(parse_protocol_map(PROTOCOL_MAP, written), True, [], [])


def _broker_id(file: str, settings: Mapping[str, str]) -> int:
    written = settings.get("broker.id", "-1")
    if re.fullmatch(r"[0-9]{1,10}", written, re.ASCII):
        return int(written)
    for directory in log_dirs(settings):
        try:
            found = decode_meta_properties((Path(directory) / "meta.properties").read_bytes()).node_id
        except Exception:  # It is on another host, or is damaged.
            continue
        if found is not None:
            return found
    raise MigrationError(
        f"{file} has no broker.id, because ZooKeeper generated it. Copy it from meta.properties in the broker's "
        "log.dirs, as broker.id=N"
    )


def log_dirs(settings: Mapping[str, str]) -> list[str]:
    text = settings.get("log.dirs") or settings.get("log.dir") or str(BROKER_KEYS["log.dir"].default_text)
    return as_list(BROKER_KEYS["log.dirs"].parse(text))


def free_listener_name(brokers: Iterable[OldBroker]) -> str:
    taken = {each.listener_name for broker in brokers for each in broker.listeners}
    taken |= {name for broker in brokers for name in _protocols(broker.settings)}
    return next(name for name in _NAMES if name not in taken)


def free_ports(brokers: Sequence[OldBroker], controllers: Mapping[int, str]) -> dict[int, int]:
    """Returns a port for each controller, by node id. `controllers` maps node ids to hosts.

    No port clashes with a broker's listener, or with another controller on the same host.
    """
    taken = {(broker.host, each.port) for broker in brokers for each in broker.listeners}
    ports = {}
    for controller, host in controllers.items():
        port = FIRST_CONTROLLER_PORT
        while (host, port) in taken:
            port += 1
        taken.add((host, port))
        ports[controller] = port
    return ports


# ---- the new ones


def new_properties(broker: OldBroker, quorum: Quorum) -> str:
    """Returns the text of the new node's property file, converted from the old broker's file."""
    settings = broker.settings
    replaced = {
        **successors(settings),
        **_listener_settings(broker, quorum),
        **login_settings(broker, quorum.listener_name, quorum.protocol),
        "node.id": str(broker.id),
        "controller.quorum.voters": ",".join(map(str, quorum.voters)),
        "controller.listener.names": quorum.listener_name,
        MIGRATED_CLUSTER: quorum.cluster_id,
        MIGRATED_METADATA: quorum.metadata_file,
    }
    kept = comment_out(broker.text, {*gone_keys(settings), *replaced})
    return f"{kept.rstrip()}\n{_HEADER}{as_properties(replaced)}"


def gone_keys(settings: Mapping[str, str]) -> set[str]:
    """Returns the names of an old broker's settings that a KRaft node does not have."""
    return {
        *zookeeper_keys(settings),
        *_GONE,
        *_RENAMED,
        *(name for name in settings if name.startswith(_GONE_PREFIXES)),
    }


def successors(settings: Mapping[str, str]) -> dict[str, str]:
    """Converts those settings of an old broker that need a different name or value on a KRaft node.

    Returns only the converted settings.
    """
    found = {new: settings[old] for old, names in _RENAMED.items() if old in settings for new in names}
    if settings.get(authorizer.CLASS):
        found[authorizer.CLASS] = authorizer.successor(settings[authorizer.CLASS])
    return found


def _listener_settings(broker: OldBroker, quorum: Quorum) -> dict[str, str]:
    voter = next((each for each in quorum.voters if each.id == broker.id), None)
    listeners = [str(each) for each in broker.listeners]
    if voter is not None:
        # It listens where the brokers' first listener does: on one address, or on every interface.
        host = broker.listeners[0].host or ""
        listeners.append(str(Endpoint(quorum.listener_name, quorum.protocol, host, voter.port)))
    written = broker.settings.get(PROTOCOL_MAP) or str(BROKER_KEYS[PROTOCOL_MAP].default_text)
    return {
        "process.roles": "broker" if voter is None else "broker,controller",
        "listeners": ",".join(listeners),
        PROTOCOL_MAP: f"{written.strip().strip(',')},{quorum.listener_name}:{quorum.protocol}",
        **({"advertised.listeners": ",".join(map(str, broker.advertised))} if broker.advertised else {}),
    }


def login_settings(broker: OldBroker, listener_name: str, protocol: str) -> dict[str, str]:
    """Returns the controller listener's authentication settings, copied from the old inter-broker listener."""
    prefix = f"listener.name.{listener_name.lower()}."
    if protocol != "SSL" and not protocol.startswith("SASL_"):
        return {}
    name = broker.settings.get("inter.broker.listener.name") or broker.inter_broker_protocol
    own = f"listener.name.{name.strip().lower()}."
    copied = {prefix + key.removeprefix(own): text for key, text in broker.settings.items() if key.startswith(own)}
    if protocol == "SSL":
        return {**copied, f"{prefix}ssl.client.auth": "required"}
    return {**copied, "sasl.mechanism.controller.protocol": mechanism_of(broker)}


def mechanism_of(broker: OldBroker) -> str:
    """Returns the inter-broker SASL mechanism."""
    return broker.settings.get("sasl.mechanism.inter.broker.protocol") or "GSSAPI"
