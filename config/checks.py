"""Checks that a node's settings are consistent, and finds the settings that the node must not ignore silently.

`relation_problems` are errors: the settings contradict each other. `refusals` are unsupported settings that cannot be
ignored without weakening security or durability. `notices` are harmless settings without effect. All three are pure
functions of a NodeConfig. Counterpart: `KafkaConfig.validateValues`, `GroupCoordinatorConfig`, `ShareGroupConfig`.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterator

from config import authorizer, backup_secret, tiered_storage, tiered_topics
from config.assignors import SERVED_ASSIGNORS, unserved_assignors
from config.authorizer import CLASS, STANDARD, allows_without_acl, has_authorizer, super_users
from config.definition import ConfigError, ConfigKey, Effect
from config.keys import BROKER_KEYS, REFUSALS, REFUSED_UNKNOWN_KEYS
from config.listeners import ANY_ADDRESS, Endpoint, is_valid_host, problem_with_ports
from config.node_config import PROTOCOL_MAP, NodeConfig
from config.single_node import other_controllers

_LISTENER_KEY = re.compile(r"listener\.name\.([^.]*)\.(.*)")
# The source of the defaults from single_node.py. The user did not set them, so they cause no notice.
BUILT_IN = "built in"

# Arguments of --insecure-ignore that refer to the metadata instead of the configuration: ACLs.
IGNORABLE_IN_METADATA = frozenset({"authorizer"})

_CODECS = {0: "none", 1: "gzip", 2: "snappy", 3: "lz4", 4: "zstd"}

_BYTES_PER_CLEANER_THREAD = 1024 * 1024

# Pairs of keys whose values must be in order: the first not above the second.
_NOT_ABOVE = [
    ("replica.fetch.wait.max.ms", "replica.socket.timeout.ms"),
    ("replica.fetch.wait.max.ms", "replica.lag.time.max.ms"),
    ("log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
    *(
        pair
        for kind in ("consumer", "share", "streams")
        for name in ("heartbeat.interval.ms", "session.timeout.ms", "assignment.interval.ms")
        for pair in (
            (f"group.{kind}.min.{name}", f"group.{kind}.max.{name}"),
            (f"group.{kind}.min.{name}", f"group.{kind}.{name}"),
            (f"group.{kind}.{name}", f"group.{kind}.max.{name}"),
        )
    ),
    *(
        pair
        for name in ("delivery.count.limit", "partition.max.record.locks", "record.lock.duration.ms")
        for pair in (
            (f"group.share.min.{name}", f"group.share.{name}"),
            (f"group.share.{name}", f"group.share.max.{name}"),
        )
    ),
    ("group.share.max.size", "group.share.max.share.sessions"),
    ("group.streams.min.task.offset.interval.ms", "group.streams.task.offset.interval.ms"),
    ("group.streams.num.standby.replicas", "group.streams.max.standby.replicas"),
]

ANONYMOUS = "User:ANONYMOUS"


def relation_problems(config: NodeConfig) -> list[str]:
    """Returns every contradiction between settings, each as a sentence that names the keys and the remedy."""
    parts = (
        _number_problems,
        _log_problems,
        _listener_problems,
        _login_problems,
        _role_problems,
        _advertised_problems,
        _limit_problems,
        _selector_problems,
        authorizer.problems,
        backup_secret.problems,
        tiered_storage.problems,
        tiered_topics.problems,
    )
    return [problem for part in parts for problem in part(config)]


def relation_warnings(config: NodeConfig) -> list[str]:
    warnings: list[str] = []
    if config.broker_heartbeat_interval_ms * 2 > config.broker_session_timeout_ms:
        warnings.append(
            f"broker.heartbeat.interval.ms ({config.broker_heartbeat_interval_ms}) is more than half of "
            f"broker.session.timeout.ms ({config.broker_session_timeout_ms}): one late heartbeat can fence a broker"
        )
    if config.group_min_session_timeout_ms > config.group_max_session_timeout_ms:
        warnings.append(
            f"group.min.session.timeout.ms ({config.group_min_session_timeout_ms}) is above "
            f"group.max.session.timeout.ms ({config.group_max_session_timeout_ms}): no classic group can be joined"
        )
    if config.sasl_jaas_config is not None:
        warnings.append("sasl.jaas.config applies to no listener: write listener.name.NAME.MECHANISM.sasl.jaas.config")
    if config.org_apache_kafka_disallowed_login_modules is not None:
        warnings.append(
            "org.apache.kafka.disallowed.login.modules is deprecated by Apache Kafka: name the login modules that are "
            "allowed in org.apache.kafka.allowed.login.modules"
        )
    unserved = unserved_assignors(config.group_consumer_assignors)
    if unserved:
        warnings.append(
            f"group.consumer.assignors: {', '.join(unserved)} is not supported, and members that ask for it are "
            f"rejected; the assignors are {', '.join(SERVED_ASSIGNORS)}"
        )
    warnings += [*_for_no_listener(config), *authorizer.warnings(config)]
    if not config.log_cleaner_enable:
        warnings.append(
            "log.cleaner.enable is false: compacted topics, including __consumer_offsets, grow without limit"
        )
    return warnings


def _for_no_listener(config: NodeConfig) -> Iterator[str]:
    """Yields a warning for each `listener.name.NAME.*` setting whose NAME matches no listener. As in Kafka, NAME must
    be in lower case."""
    names = {name.lower() for name in config.listener_security_protocol_map}
    for key in sorted(config.original):
        match = _LISTENER_KEY.fullmatch(key)
        if match is None or match.group(1) in names:
            continue
        lower = match.group(1).lower()
        meant = (
            f"write listener.name.{lower}.{match.group(2)}" if lower in names else "there is no listener with this name"
        )
        yield f"{key} applies to no listener: {meant}"


def find_key(name: str) -> ConfigKey | None:
    """Returns the definition of a broker setting, or None if the setting is unknown. `name` may have the form
    `listener.name.NAME.KEY`.
    """
    key = BROKER_KEYS.get(name) or tiered_storage.find_plugin_key(name)
    match = None if key else _LISTENER_KEY.fullmatch(name)
    if match is None:
        return key
    base = match.group(2)
    # SASL keys of a listener may have the mechanism in front: listener.name.external.plain.sasl.jaas.config
    return BROKER_KEYS.get(base) or BROKER_KEYS.get(base.partition(".")[2])


def refusals(config: NodeConfig) -> dict[str, str]:
    """Returns the unsupported settings that keep the node from starting, as a map from key to reason."""
    found: dict[str, str] = {}
    refused_class = authorizer.refusal(config)
    for name, text in config.original.items():
        key = find_key(name)
        reason = refused_unknown(name) if key is None else key.reason
        if reason == "authorizer" and (authorizer.has_authorizer(config) or refused_class):
            continue
        if reason and (key is None or is_off_default(key, text)):
            found[name] = REFUSALS[reason]
    if refused_class:
        found[authorizer.CLASS] = refused_class
    if refused_store := tiered_storage.refusal(config):
        found[tiered_storage.SYSTEM_ENABLE] = refused_store
    for endpoint in config.listeners:
        protocol = config.requested_security_protocols[endpoint.listener_name]
        if protocol != "PLAINTEXT" and PROTOCOL_MAP in config.insecure_ignore:
            found[PROTOCOL_MAP] = (
                f"listener {endpoint.listener_name} is configured for {protocol}, but serves plaintext"
            )
    return found


def notices(config: NodeConfig) -> list[str]:
    """Returns the configuration keys that are set to a non-default value, but have no effect and are harmless to
    ignore.
    """
    found: list[str] = []
    for name, text in config.original.items():
        key = find_key(name)
        is_ours = config.sources.get(name) == BUILT_IN
        if key is not None and key.effect is Effect.NONE and not is_ours and is_off_default(key, text):
            found.append(name)
    return sorted(found)


def unknown_keys(config: NodeConfig) -> list[str]:
    prefix = config.remote_log_storage_manager_impl_prefix
    return sorted(
        name
        for name in config.original
        if not (find_key(name) or refused_unknown(name) or tiered_storage.find_plugin_key(name, prefix))
        and not tiered_topics.is_metadata_key(name, config.remote_log_metadata_manager_impl_prefix)
    )


def refused_unknown(name: str) -> str | None:
    """Returns why an unknown key is unsafe to ignore, for example because it configures a security plug-in.

    Returns None if the key is safe to ignore.
    """
    for known, reason in REFUSED_UNKNOWN_KEYS.items():
        if name == known or (known.endswith(".") and name.startswith(known)):
            return reason
    return None


def is_off_default(key: ConfigKey, text: str) -> bool:
    try:
        return key.parse(text) != key.default
    except ConfigError:
        return True


def _number_problems(config: NodeConfig) -> Iterator[str]:
    if config.node_id != config.value("broker.id"):
        yield f"node.id ({config.node_id}) and broker.id ({config.value('broker.id')}) must be equal"
    for low, high in _NOT_ABOVE:
        low_value, high_value = config.value(low), config.value(high)
        assert isinstance(low_value, int) and isinstance(high_value, int)
        if low_value > high_value:
            yield f"{low} ({low_value}) must not be above {high} ({high_value})"
    for kind in ("consumer", "share", "streams"):
        heartbeat, session = f"group.{kind}.heartbeat.interval.ms", f"group.{kind}.session.timeout.ms"
        heartbeat_ms, session_ms = config.value(heartbeat), config.value(session)
        assert isinstance(heartbeat_ms, int) and isinstance(session_ms, int)
        if heartbeat_ms >= session_ms:
            yield f"{heartbeat} ({heartbeat_ms}) must be below {session} ({session_ms})"
    if len(config.group_share_assignors) != 1:
        yield "group.share.assignors must name exactly one assignor"
    if "classic" not in config.group_coordinator_rebalance_protocols:
        yield "group.coordinator.rebalance.protocols must contain classic"


def _log_problems(config: NodeConfig) -> Iterator[str]:
    if config.log_roll_ms < 1:
        yield f"log.roll.ms ({config.log_roll_ms}) must be at least 1"
    if config.log_roll_jitter_ms < 0:
        yield f"log.roll.jitter.ms ({config.log_roll_jitter_ms}) must be at least 0"
    if config.log_retention_ms == 0:
        yield "log.retention.ms, log.retention.minutes or log.retention.hours must not be 0; -1 keeps records forever"
    for name in ("offsets.topic.compression.codec", "share.coordinator.state.topic.compression.codec"):
        if config.value(name) not in _CODECS:
            codecs = ", ".join(f"{number} ({codec})" for number, codec in _CODECS.items())
            yield f"{name} ({config.value(name)}) must be one of {codecs}"
    threads = config.log_cleaner_threads
    if not threads:
        yield "log.cleaner.threads must be at least 1"
    elif config.log_cleaner_dedupe_buffer_size // threads <= _BYTES_PER_CLEANER_THREAD:
        yield "log.cleaner.dedupe.buffer.size must be above 1 MiB for each of log.cleaner.threads"
    unknown = [path for path in config.cordoned_log_dirs if path not in config.log_dirs]
    if config.is_broker and unknown:
        yield f"cordoned.log.dirs: {', '.join(unknown)} is not among log.dirs"


def _listener_problems(config: NodeConfig) -> Iterator[str]:
    problem = problem_with_ports(config.listeners)
    if problem:
        yield problem
    if config.value("inter.broker.listener.name") is not None and "security.inter.broker.protocol" in config.original:
        yield (
            "inter.broker.listener.name and security.inter.broker.protocol are mutually exclusive: set only one of them"
        )
    elif config.inter_broker_listener_name not in config.listener_security_protocol_map:
        yield f"inter.broker.listener.name: {config.inter_broker_listener_name} is not in {PROTOCOL_MAP}"
    known = {endpoint.listener_name for endpoint in config.listeners} | set(config.controller_listener_names)
    for name in config.early_start_listeners:
        if name not in known:
            yield f"early.start.listeners: {name} is neither in listeners nor in controller.listener.names"


def _login_problems(config: NodeConfig) -> Iterator[str]:
    key = "sasl.mechanism.controller.protocol"
    protocol = config.listener_security_protocol_map.get(config.controller_listener_names[0], "")
    mechanism = str(config.value(key))
    if config.is_controller and protocol.startswith("SASL") and mechanism.startswith("SCRAM"):
        others = other_controllers(config)
        if others:
            yield (
                f"{key} = {mechanism}: SCRAM users are in the metadata, so controllers know them only after electing "
                f"a leader. So this one and {', '.join(map(str, others))} could never authenticate to each other: use "
                "PLAIN, or certificates (SSL)"
            )


def _role_problems(config: NodeConfig) -> Iterator[str]:
    if not config.process_roles:
        yield "process.roles must contain broker, controller or both"
    if not config.controller_quorum_voters and not config.controller_quorum_bootstrap_servers:
        yield (
            "controller.quorum.bootstrap.servers must name the controllers' addresses "
            "(or controller.quorum.voters the fixed set of controllers)"
        )
    yield from _controller_problems(config) if config.is_controller else _broker_only_problems(config)


def _controller_problems(config: NodeConfig) -> Iterator[str]:
    voters = {voter.id for voter in config.controller_quorum_voters}
    if voters and config.node_id not in voters:
        yield (
            f"controller.quorum.voters must contain node.id {config.node_id}, because process.roles contains controller"
        )
    opened = {endpoint.listener_name for endpoint in config.listeners}
    missing = [name for name in config.controller_listener_names if name not in opened]
    if missing:
        yield (
            f"controller.listener.names: {', '.join(missing)} is not in listeners; "
            f"add for example {missing[0]}://localhost:9093"
        )
    if not config.is_broker:
        extra = [endpoint.listener_name for endpoint in config.broker_listeners]
        if extra:
            yield f"listeners: a controller opens only controller.listener.names, and {', '.join(extra)} is not there"
        if config.value("inter.broker.listener.name") and (
            config.inter_broker_listener_name in config.controller_listener_names
        ):
            yield "inter.broker.listener.name must not be one of controller.listener.names"


def _broker_only_problems(config: NodeConfig) -> Iterator[str]:
    if config.node_id in {voter.id for voter in config.controller_quorum_voters}:
        yield f"controller.quorum.voters contains node.id {config.node_id}, but process.roles lacks controller"
    if config.controller_listeners:
        yield "listeners: a node without the role controller must not open one of controller.listener.names"
    for name in config.controller_listener_names:
        if name not in config.listener_security_protocol_map:
            yield f"controller.listener.names: {name} is not in {PROTOCOL_MAP}; add {name}:PLAINTEXT"
    if config.controller_quorum_auto_join_enable:
        yield "controller.quorum.auto.join.enable is only for nodes with the role controller"


def _advertised_problems(config: NodeConfig) -> Iterator[str]:
    advertised = [endpoint.listener_name for endpoint in config.advertised_listeners]
    opened = [endpoint.listener_name for endpoint in config.listeners]
    if config.is_broker:
        if not advertised:
            yield "advertised.listeners: no listener is left for clients; all are in controller.listener.names"
        elif config.inter_broker_listener_name not in advertised:
            yield (
                f"inter.broker.listener.name: {config.inter_broker_listener_name} is not advertised; "
                f"it must be one of {', '.join(advertised)}"
            )
        extra = [name for name in advertised if name not in opened]
        if extra:
            yield f"advertised.listeners: {', '.join(extra)} is not in listeners ({', '.join(opened)})"
    for endpoint in [*config.advertised_listeners, *config.advertised_controller_listeners]:
        if endpoint.host == ANY_ADDRESS:
            yield (
                f"advertised.listeners: {endpoint} is not an address that clients can connect to; set for example "
                f"advertised.listeners={endpoint.listener_name}://localhost:{endpoint.port or 9092}, "
                "with the name or address under which clients reach this machine"
            )


def _limit_problems(config: NodeConfig) -> Iterator[str]:
    if 0 < config.queued_max_request_bytes < config.socket_request_max_bytes:
        yield (
            f"queued.max.request.bytes ({config.queued_max_request_bytes}) must not be below "
            f"socket.request.max.bytes ({config.socket_request_max_bytes}); -1 sets no limit"
        )
    if config.max_connections_per_ip == 0 and not config.max_connections_per_ip_overrides:
        yield "max.connections.per.ip can be 0 only with exceptions in max.connections.per.ip.overrides"
    for host in config.max_connections_per_ip_overrides:
        if not is_valid_host(host):
            yield f"max.connections.per.ip.overrides: {host} is not a host name or address"
    if 0 <= config.connections_max_idle_ms <= config.connection_failed_authentication_delay_ms:
        yield "connection.failed.authentication.delay.ms must be below connections.max.idle.ms"


REPLICA_SELECTORS = tuple(
    f"org.apache.kafka.common.replica.{name}" for name in ("LeaderSelector", "RackAwareReplicaSelector")
)


def _selector_problems(config: NodeConfig) -> Iterator[str]:
    selector = config.replica_selector_class
    if selector is not None and selector not in REPLICA_SELECTORS:
        yield f"replica.selector.class: {selector} is not supported, only {' and '.join(REPLICA_SELECTORS)} are"


assert all(name in BROKER_KEYS for pair in _NOT_ABOVE for name in pair)


def open_listener_warnings(config: NodeConfig) -> list[str]:
    """Returns a warning if any listener lets other machines connect with full access and without authentication.

    The list has at most one warning, which covers all such listeners. Apache Kafka has no such warning. The warning is
    useful because a node often starts on a laptop, and later moves to a network with the same settings.
    """
    if has_authorizer(config) and not allows_without_acl(config) and ANONYMOUS not in super_users(config):
        return []
    found = [endpoint for endpoint in config.listeners if _is_reachable(endpoint.host) and _is_open(config, endpoint)]
    if not found:
        return []
    return [
        f"open to other machines: {', '.join(map(str, found))}. Anyone who can connect there can read, change and "
        "delete everything. If only this machine needs the node, listen on 127.0.0.1. Otherwise set "
        f"{CLASS}={STANDARD}, and require authentication (SASL_SSL in {PROTOCOL_MAP})"
    ]


def _is_open(config: NodeConfig, endpoint: Endpoint) -> bool:
    """Whether clients can connect to this listener without authenticating."""
    protocol = config.listener_security_protocol_map[endpoint.listener_name]
    if protocol != "SSL":
        return protocol == "PLAINTEXT"
    of_all = config.original.get("ssl.client.auth", "none")
    return config.original.get(f"listener.name.{endpoint.listener_name.lower()}.ssl.client.auth", of_all) != "required"


def _is_reachable(host: str | None) -> bool:
    """Whether other machines may be able to connect to a listener on `host`.

    Host names are not resolved, so every name except localhost counts as reachable.
    """
    if host is None:
        return True
    try:
        return not ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() != "localhost"
