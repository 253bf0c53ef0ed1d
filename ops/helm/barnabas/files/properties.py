"""Builds the properties of a node, its registry and its commands from the chart's settings."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pod import CHART, host_of

RUN = Path("/run/barnabas")
LOG_DIR = Path("/var/lib/barnabas/data/log")
"""A subdirectory, because Apache Kafka rejects the lost+found of a volume."""
PASSWORD = Path("/etc/barnabas/auth/password")
NODE_USER = "barnabas-node"
FIRST_CONTROLLER_ID = 9000
"""Of dedicated controllers. The id of a broker is its pod's ordinal."""
PORTS = {"INTERNAL": 9091, "CLIENT": 9092, "CONTROLLER": 9093, "EXTERNAL": 9094}
SCRAM = ("SCRAM-SHA-512", "SCRAM-SHA-256")
SCRAM_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule"
TRUST_STORE = {"ssl.truststore.type": "PEM", "ssl.truststore.location": "/etc/barnabas/tls/ca.crt"}
KEY_STORE = {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(RUN / "keystore.pem")}

Settings = dict[str, Any]
Properties = dict[str, object]


def has_tls(settings: Settings) -> bool:
    return bool(settings["protocol"].endswith("SSL"))


def has_sasl(settings: Settings) -> bool:
    return bool(settings["protocol"].startswith("SASL"))


def is_broker(pod: str, settings: Settings) -> bool:
    return not (settings["is_dedicated"] and pod in settings["controllers"])


def node_id_of(pod: str, settings: Settings) -> int:
    return int(pod.rpartition("-")[2]) + (0 if is_broker(pod, settings) else FIRST_CONTROLLER_ID)


def read_password(settings: Settings) -> str:
    if not has_sasl(settings):
        return ""
    password = PASSWORD.read_text(encoding="utf-8").rstrip("\r\n")
    if not password or not password.isprintable():
        raise SystemExit("the password in auth.nodeSecretName must be one line of text")
    return password


def node_properties(pod: str, settings: Settings, password: str, host_ip: str) -> Properties:
    ordinal = int(pod.rpartition("-")[2])
    roles = ["broker"] * is_broker(pod, settings) + ["controller"] * (pod in settings["controllers"])
    listeners = ["INTERNAL", "CLIENT"] * ("broker" in roles) + ["CONTROLLER"] * ("controller" in roles)
    advertised = {name: f"{host_of(pod, settings)}:{PORTS[name]}" for name in listeners}
    if settings["external"] and "broker" in roles:
        advertised["EXTERNAL"] = _external_address(settings["external"], ordinal, host_ip)
    replicas = settings["replication_factor"]
    min_isr = max(1, replicas - 1)
    found: Properties = {
        "node.id": node_id_of(pod, settings),
        "process.roles": ",".join(roles),
        "listeners": ",".join(f"{name}://:{PORTS[name]}" for name in advertised),
        "advertised.listeners": ",".join(f"{name}://{address}" for name, address in advertised.items()),
        "listener.security.protocol.map": ",".join(f"{name}:{settings['protocol']}" for name in PORTS),
        "inter.broker.listener.name": "INTERNAL",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.bootstrap.servers": ",".join(
            f"{host_of(each, settings)}:{PORTS['CONTROLLER']}" for each in settings["controllers"]
        ),
        "controller.quorum.auto.join.enable": "controller" in roles,
        "log.dirs": LOG_DIR,
        "metrics.host": "0.0.0.0",
        "metrics.port": 9404,
        "default.replication.factor": replicas,
        "min.insync.replicas": min_isr,
        "offsets.topic.replication.factor": replicas,
        "transaction.state.log.replication.factor": replicas,
        "transaction.state.log.min.isr": min_isr,
        "share.coordinator.state.topic.replication.factor": replicas,
        "share.coordinator.state.topic.min.isr": min_isr,
    }
    # The value is always written, because an older image has another default.
    found["log.flush.interval.messages"] = 1 if settings["is_durable"] else 2**63 - 1
    if has_tls(settings):
        found |= KEY_STORE | TRUST_STORE
    if has_sasl(settings):
        found |= _sasl_properties(list(advertised), password)
    if settings["has_acls"]:
        found["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        found["super.users"] = ";".join(f"User:{name}" for name in (NODE_USER, *settings["super_users"]))
    if settings["has_registry"] and "broker" in roles:
        found["gateway.host"] = "0.0.0.0"
        found["gateway.registry.port"] = 8081
        found["gateway.registry.config"] = RUN / "registry.properties"
    if settings.get("apply_checksum"):
        found["barnabas.apply.file"] = CHART / "cluster.yaml"
    return {**found, **settings["config"]}


def _external_address(external: Mapping[str, Any], ordinal: int, host_ip: str) -> str:
    host = external["host"].replace("{ordinal}", str(ordinal)) or host_ip
    port = external["firstNodePort"] + ordinal if external["type"] == "NodePort" else PORTS["EXTERNAL"]
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _sasl_properties(listeners: list[str], password: str) -> Properties:
    """Nodes use PLAIN, because SCRAM users are unknown until the controllers have elected a leader."""
    found: Properties = {
        "sasl.enabled.mechanisms": ",".join(("PLAIN", *SCRAM)),
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "barnabas.sasl.revocation.enable": True,
    }
    # A broker without a controller listener needs that listener's login too.
    for name in dict.fromkeys([*listeners, "CONTROLLER"]):
        prefix = f"listener.name.{name.lower()}"
        is_for_nodes = name in ("INTERNAL", "CONTROLLER")
        found[f"{prefix}.sasl.enabled.mechanisms"] = ",".join(
            ("PLAIN",) * is_for_nodes + SCRAM * (name != "CONTROLLER")
        )
        if is_for_nodes:
            found[f"{prefix}.plain.sasl.jaas.config"] = _plain_login(password, f"user_{NODE_USER}")
        for mechanism in SCRAM * (name != "CONTROLLER"):
            found[f"{prefix}.{mechanism.lower()}.sasl.jaas.config"] = f"{SCRAM_MODULE} required;"
    return found


def _quote(text: str) -> str:
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def scram_login(user: str, password: str) -> Properties:
    login = f"{SCRAM_MODULE} required username={_quote(user)} password={_quote(password)};"
    return {"sasl.mechanism": SCRAM[0], "sasl.jaas.config": login}


def _plain_login(password: str, *more_keys: str) -> str:
    options = " ".join(f"{key}={_quote(password)}" for key in ("password", *more_keys))
    return f'org.apache.kafka.common.security.plain.PlainLoginModule required username="{NODE_USER}" {options};'


def client_properties(settings: Settings, password: str) -> Properties:
    """Returns the properties of a client of the internal listener, with the permissions of a node."""
    found: Properties = {"security.protocol": settings["protocol"]}
    if has_tls(settings):
        found |= TRUST_STORE
    if has_sasl(settings):
        found |= {"sasl.mechanism": "PLAIN", "sasl.jaas.config": _plain_login(password)}
    return found


def registry_client_properties(pod: str, settings: Settings) -> Properties:
    """Returns the properties with which commands and the cluster file reach the pod's own registry."""
    if not (settings["has_registry"] and is_broker(pod, settings)):
        return {}
    found: Properties = {"schema.registry.url": f"http{'s' * has_tls(settings)}://{host_of(pod, settings)}:8081"}
    if has_tls(settings):
        found |= {f"schema.registry.{key}": value for key, value in TRUST_STORE.items()}
    return found | {"basic.auth.credentials.source": "SASL_INHERIT"} if has_sasl(settings) else found


def registry_properties(settings: Settings, password: str) -> Properties:
    found: Properties = {f"kafkastore.{key}": value for key, value in client_properties(settings, password).items()}
    found["kafkastore.topic.replication.factor"] = settings["replication_factor"]
    return found | KEY_STORE | TRUST_STORE if has_tls(settings) else found


def write_properties(name: str, properties: Properties) -> Path:
    path = RUN / name
    path.touch(0o600)
    path.write_text("".join(f"{key}={_escape(value)}\n" for key, value in properties.items()), encoding="ascii")
    return path


def _escape(value: object) -> str:
    """Escapes a value for a Java properties file."""
    text = str(value).lower() if isinstance(value, bool) else str(value)
    return "".join(each if " " <= each <= "~" and each != "\\" else _unicode_escape(each) for each in text)


def _unicode_escape(character: str) -> str:
    return "".join(f"\\u{unit}" for unit in character.encode("utf-16-be").hex(" ", 2).split())
