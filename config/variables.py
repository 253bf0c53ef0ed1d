"""Reads a node's settings from environment variables.

The variables of Kafka's Docker images work here too, so that a Compose file needs no change. For example, both
`KAFKA_LOG_DIRS` (apache/kafka, confluentinc/cp-kafka) and `KAFKA_CFG_LOG_DIRS` (bitnami/kafka) set `log.dirs`. Older
images have variables for a host name and a port, which are converted to listener settings.

Many variables that start with KAFKA_ are not node settings. Examples are an application's client settings, JVM options,
and the variables that Kubernetes sets for a service named kafka. These are ignored. A warning is logged for a likely
typo, and for a variable about security.

sasl_variables.py and log_variables.py read the variables for SASL users and log levels. The scripts in ops/docker/
handle three more kinds: variables that run a command, variables that name an image-specific file, and variables without
the KAFKA_ prefix.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import NamedTuple

from config.authorizer import ALLOW_EVERYONE, SUPER_USERS
from config.backup_secret import SECRET_KEY, SECRET_VARIABLE
from config.checks import find_key
from config.java_options import VARIABLE, java_options
from config.node_config import NodeConfig

ENVIRONMENT_PREFIX = "KAFKA_"
BITNAMI_PREFIX = "KAFKA_CFG_"
SOURCE = "environment variable"
CLUSTER_ID = "CLUSTER_ID"

# Set if the image's own script started ZooKeeper beside this node: the node runs alone, regardless of
# zookeeper.connect.
LONE_NODE = "BARNABAS_LONE_NODE"

# Set by the image's scripts: the names of the variables that they have turned into settings, and of those that they
# have removed because the node starts from the user's file.
APPLIED_VARIABLES = "BARNABAS_APPLIED_VARIABLES"
REMOVED_VARIABLES = "BARNABAS_REMOVED_VARIABLES"

# Variables whose names do not follow from their key.
_SYNONYMS = {
    "KAFKA_LOGS_DIRS": "log.dirs",
    "KAFKA_MAX_MESSAGE_BYTES": "message.max.bytes",
    "KAFKA_SEGMENT_BYTES": "log.segment.bytes",
}

# Variables that are read elsewhere: by the image's scripts, during formatting, or after startup.
_READ_ELSEWHERE = frozenset(
    {
        "KAFKA_ADVERTISED_HOST_NAME",
        "KAFKA_ADVERTISED_PORT",
        "KAFKA_BROKER_ID_COMMAND",
        "KAFKA_CLUSTER_ID",
        "KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND",
        "KAFKA_CREATE_TOPICS",
        "KAFKA_CREATE_TOPICS_SEPARATOR",
        "KAFKA_EXTRA_FLAGS",
        "KAFKA_HOST_NAME",
        "KAFKA_INITIAL_CONTROLLERS",
        "KAFKA_KRAFT_CLUSTER_ID",
        "KAFKA_NODE_ID_COMMAND",
        "KAFKA_PORT",
        "KAFKA_SSL_KEYSTORE_CREDENTIALS",
        "KAFKA_SSL_KEYSTORE_FILENAME",
        "KAFKA_SSL_KEY_CREDENTIALS",
        "KAFKA_SSL_TRUSTSTORE_CREDENTIALS",
        "KAFKA_SSL_TRUSTSTORE_FILENAME",
    }
)

# Variables for the JVM, ZooKeeper or one vendor's keys, and switches for behaviour that is the default here anyway.
_IGNORED_VARIABLE = re.compile(
    r"KAFKA_(CFG_)?("
    r"(CONFLUENT|GC|HEAP|JMX|JVM|LOG4J|REST|TLS|TOOLS_LOG4J|ZOOKEEPER)_.*"
    r"|(CERTIFICATE|CLIENT|CONTROLLER|INTER_BROKER)_(USERS?|PASSWORDS?)"
    r"|BASE_DIR|CONF_DIR|CONF_FILE|DATA_DIR|DATA_DIRS|DEBUG|ENABLE_KRAFT|HOME|KRAFT_BOOTSTRAP_SCRAM_USERS"
    r"|MODE|OPTS|RESERVED_BROKER_MAX_ID|SKIP_KRAFT_STORAGE_INIT|VERSION|VOLUME_DIR"
    r")"
)

_ABOUT_SECURITY = re.compile(
    r"_(ACLS?|AUTH[A-Z]*|CERTIFICATES?|CREDENTIALS?|JAAS|KERBEROS|PASSWORDS?|PRINCIPAL|SASL|SCRAM|SECRET|SECURITY|SSL"
    r"|TLS|USERS?|ZOOKEEPER_PROTOCOL)(_|$)"
)

_WITH_ZOOKEEPER = re.compile(r"KAFKA_(CFG_)?(ZOOKEEPER_.*|PORT|RESERVED_BROKER_MAX_ID)")

# Variables for the JVM of a registry or a REST proxy, or for its clients.
_JVM_VARIABLE = re.compile(r"(CUB|HEAP|JMX|JVM|LOG4J|TOOLS_LOG4J)_.*|OPTS|URL")

# Variables that Kubernetes and legacy Docker links inject for a service such as `kafka` or `kafka-metrics`.
_SERVICE_LINK_VARIABLE = re.compile(
    r"KAFKA_.*(SERVICE_HOST|SERVICE_PORT(_.*)?|PORT_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)"
)
_ADDRESS_OF_A_SERVICE = re.compile(r"(tcp|udp|sctp)://[^,/]*", re.IGNORECASE)

# Compose files write `KAFKA_LISTENERS: ${LISTENERS}`, and leave LISTENERS unset.
_MAY_BE_BLANK = frozenset({"advertised.listeners", "controller.quorum.voters", "listeners", "process.roles"})

# bitnami/kafka starts from Apache Kafka's example server.properties, and applies the variables on top.
_BITNAMI_DEFAULTS = {
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}

_CLUSTER_ID = re.compile(r"[A-Za-z0-9_-]{22}(==)?", re.ASCII)
_DEFAULT_PORT = "9092"


class Setting(NamedTuple):
    value: str
    source: str


class EnvironmentSettings(NamedTuple):
    settings: dict[str, Setting]  # by key
    defaults: dict[str, str]  # lowest precedence; only without a file
    warnings: list[str]


def read_environment(environ: Mapping[str, str]) -> EnvironmentSettings:
    variables = {name: value for name, value in environ.items() if _may_be_ours(name, value)}
    settings: dict[str, Setting] = {}
    if SECRET_VARIABLE in environ:
        settings[SECRET_KEY] = Setting(environ[SECRET_VARIABLE], f"{SOURCE} {SECRET_VARIABLE}")
    unknown: list[str] = []
    # Bitnami's come first: as in that image, the name without CFG_ wins.
    for name in sorted(variables, key=lambda name: (not name.startswith(BITNAMI_PREFIX), name)):
        key = _SYNONYMS.get(name) or _key_of_sasl_listener(name) or key_of_variable(name)
        value = variables[name]
        known = find_key(key)
        if known is None and key not in (SUPER_USERS, ALLOW_EVERYONE):
            unknown.append(name)
        elif not _is_unset(key, value):
            settings[key] = Setting(_without_gaps(value) if key in _MAY_BE_BLANK else value, f"{SOURCE} {name}")
    settings |= _old_addresses(environ, settings)
    settings |= {key: Setting(value, f"{SOURCE} {VARIABLE}") for key, value in java_options(environ).items()}
    is_bitnami = any(name.startswith(BITNAMI_PREFIX) for name in variables)
    warnings: list[str] = []
    if unknown:
        warnings.append(f"environment variables that match no key are ignored: {', '.join(unknown)}")
    if "-javaagent:" in environ.get(VARIABLE, ""):
        warnings.append(f"the Java agent in {VARIABLE} is ignored: this node does not run on Java")
    return EnvironmentSettings(settings, _BITNAMI_DEFAULTS if is_bitnami else {}, warnings)


def ignored_security_warnings(environ: Mapping[str, str], applied: Collection[str]) -> list[str]:
    """Returns warnings about security-related environment variables that have no effect.

    `applied` names the variables that other code has used. These get no warning. A variable that maps to an unknown key
    is skipped too, because it gets a separate warning.
    """
    skipped = {
        name
        for name, value in environ.items()
        if name.startswith(ENVIRONMENT_PREFIX)
        and (name in _READ_ELSEWHERE or _IGNORED_VARIABLE.fullmatch(name))
        and not name.startswith("KAFKA_REST_")
        and value.strip() not in ("", "PLAINTEXT")
        and not _is_service_link(name, value)
    }
    skipped -= {*applied, *environ.get(APPLIED_VARIABLES, "").split()}
    removed = set(environ.get(REMOVED_VARIABLES, "").split())
    found = {"": skipped, ", because the node starts from a file": removed}
    return [
        f"environment variables about security are ignored{reason}: {', '.join(about_security)}"
        for reason, names in found.items()
        if (about_security := sorted(filter(_ABOUT_SECURITY.search, names)))
    ]


def zookeeper_settings(environ: Mapping[str, str]) -> dict[str, Setting]:
    """Returns the settings from the ZooKeeper environment variables, which apply only to a broker that uses
    ZooKeeper."""
    return {
        key_of_variable(name): Setting(environ[name], f"{SOURCE} {name}")
        for name in sorted(environ, key=lambda name: (not name.startswith(BITNAMI_PREFIX), name))
        if _WITH_ZOOKEEPER.fullmatch(name) and environ[name].strip() and not _is_service_link(name, environ[name])
    }


def applied_zookeeper_variables(settings: Mapping[str, Setting]) -> set[str]:
    """Returns the names of the ZooKeeper environment variables that have an effect.

    `settings` is the result of `zookeeper_settings`, and has an entry for each ZooKeeper variable. Some variables, such
    as bitnami/kafka's TLS variables, have no effect and are left out of the result.
    """
    protocol = settings["zookeeper.protocol"].value.upper() if "zookeeper.protocol" in settings else ""
    unused = ["zookeeper.tls."]
    if "SASL" not in protocol:
        unused += ["zookeeper.user", "zookeeper.password"]
    if "SSL" in protocol and "zookeeper.ssl.client.enable" not in settings:
        unused.append("zookeeper.protocol")
    return {each.source.rpartition(" ")[2] for key, each in settings.items() if not key.startswith(tuple(unused))}


def cluster_id(environ: Mapping[str, str]) -> str | None:
    """Returns the cluster id in the CLUSTER_ID variable, or None.

    This id applies to both new and existing log directories.
    """
    return environ.get(CLUSTER_ID, "").strip() or None


def cluster_id_for_new_directories(environ: Mapping[str, str]) -> str | None:
    """Returns the cluster id in KAFKA_KRAFT_CLUSTER_ID or KAFKA_CLUSTER_ID, or None.

    This id is used only to format new directories, and only if CLUSTER_ID is not set. Existing directories may have a
    different id, because KAFKA_CLUSTER_ID may have been set for some other application.
    """
    written, doubtful = (environ.get(name, "").strip() for name in ("KAFKA_KRAFT_CLUSTER_ID", "KAFKA_CLUSTER_ID"))
    return written or (doubtful if _CLUSTER_ID.fullmatch(doubtful) else None)


def taken_from_environment(config: NodeConfig) -> str:
    """Returns a text for the node's log that lists the settings taken from the environment. Secrets are left out."""
    taken: list[str] = []
    for name, source in sorted(config.sources.items()):
        key = find_key(name)
        if source.startswith(SOURCE) and key is not None and name in config.original:
            taken.append(f"{name}={key.shown(config.original[name])}")
    return ", ".join(taken)


def listeners_for(advertised: Setting) -> Setting:
    """Derives a value for `listeners` from `advertised.listeners`.

    As in the apache/kafka image, a node that sets only advertised listeners binds their ports on all interfaces.
    """
    entries = [_with_any_host(entry.strip()) for entry in advertised.value.split(",")]
    return Setting(",".join(entries), f"from {advertised.source.removeprefix(SOURCE).strip()}")


def key_of_variable(variable: str) -> str:
    """Converts a variable's name to a key: KAFKA_LOG_DIRS becomes log.dirs.

    One underscore becomes a dot, two become an underscore, and three become a dash.
    """
    return _key_of(variable.removeprefix(BITNAMI_PREFIX).removeprefix(ENVIRONMENT_PREFIX))


def properties_in(environ: Mapping[str, str], prefix: str) -> dict[str, str]:
    """Converts the environment variables that start with `prefix` to schema registry or REST proxy properties."""
    named = {name.removeprefix(prefix): value for name, value in environ.items() if name.startswith(prefix)}
    return {
        _key_of(name): value
        for name, value in named.items()
        if not _JVM_VARIABLE.fullmatch(name) and not _is_service_link(f"{ENVIRONMENT_PREFIX}{name}", value)
    }


def _key_of_sasl_listener(variable: str) -> str | None:
    """Returns the configuration key for a bitnami/kafka variable that configures a listener named SASL_SSL or
    SASL_PLAINTEXT.

    Normally each underscore in a variable becomes a dot, which would give `listener.name.sasl.ssl.`. This function
    keeps the underscore in the listener's name: `listener.name.sasl_ssl.`. Returns None if the variable is not from
    bitnami/kafka, or if the key is unknown.
    """
    key = re.sub(r"^(listener\.name\.sasl)\.(?=(plaintext|ssl)\.)", r"\1_", key_of_variable(variable))
    return key if variable.startswith(BITNAMI_PREFIX) and find_key(key) is not None else None


def _key_of(name: str) -> str:
    return name.lower().replace("___", "-").replace("__", "\0").replace("_", ".").replace("\0", "_")


def _may_be_ours(name: str, value: str) -> bool:
    return (
        name.startswith(ENVIRONMENT_PREFIX)
        and name not in _READ_ELSEWHERE
        and not _IGNORED_VARIABLE.fullmatch(name)
        and not _is_service_link(name, value)
    )


def _is_service_link(name: str, value: str) -> bool:
    return (
        _SERVICE_LINK_VARIABLE.fullmatch(name) is not None or _ADDRESS_OF_A_SERVICE.fullmatch(value.strip()) is not None
    )


def _is_unset(key: str, value: str) -> bool:
    # A broker.id of -1 asks ZooKeeper for an id.
    return (key in _MAY_BE_BLANK and not value.strip(" ,")) or (key == "broker.id" and value.strip() in ("", "-1"))


def _without_gaps(value: str) -> str:
    """Removes the empty entries of a comma-separated list. Scripts that build a list of listeners often leave stray
    commas."""
    return ",".join(entry.strip() for entry in value.split(",") if entry.strip())


def _old_addresses(environ: Mapping[str, str], settings: Mapping[str, Setting]) -> dict[str, Setting]:
    """Returns listener settings built from old variables such as KAFKA_ADVERTISED_HOST_NAME and KAFKA_PORT.

    Apache Kafka had settings such as `advertised.host.name` until 3.0. KAFKA_PORT alone is ignored, because it is often
    set for a client application instead.
    """

    def written(name: str) -> str:
        for prefix in (ENVIRONMENT_PREFIX, BITNAMI_PREFIX):
            value = environ.get(prefix + name, "").strip()
            if value and not _is_service_link(prefix + name, value):
                return value
        return ""

    advertised_host, advertised_port, host = map(written, ("ADVERTISED_HOST_NAME", "ADVERTISED_PORT", "HOST_NAME"))
    if not (advertised_host or advertised_port or host) or "advertised.listeners" in settings:
        return {}
    name = "ADVERTISED_HOST_NAME" if advertised_host else "ADVERTISED_PORT" if advertised_port else "HOST_NAME"
    source = f"{SOURCE} {ENVIRONMENT_PREFIX}{name}"
    port = written("PORT") or _DEFAULT_PORT
    found: dict[str, Setting] = {}
    if "listeners" in settings:
        ours = [entry for entry in settings["listeners"].value.split(",") if entry.upper().startswith("PLAINTEXT://")]
        if not ours:
            return {}
        port = ours[0].rpartition(":")[2]
    else:
        found["listeners"] = Setting(f"PLAINTEXT://{host}:{port}", source)
    if advertised_host or advertised_port:
        where = f"{advertised_host or host}:{advertised_port or port}"
        found["advertised.listeners"] = Setting(f"PLAINTEXT://{where}", source)
    return found


def _with_any_host(entry: str) -> str:
    name, separator, address = entry.partition("://")
    return f"{name}{separator}0.0.0.0:{address.rpartition(':')[2]}" if separator else entry
