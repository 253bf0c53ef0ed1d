"""`kafka-configs`: shows and changes the settings of topics, brokers, loggers, groups and client metrics. Quotas are
handled in `quota_configs.py`. Counterpart: ConfigCommand."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from client.client import Client
from client.configs import Entry, Resource, alter_configs, config_resources, describe_configs
from client.errors import ClientError
from client.groups import list_all_groups
from client.topics import topic_names
from commands.connecting.connection import open_client, read_properties
from commands.kafka import quota_configs
from commands.kafka.options import (
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    Option,
    Options,
    ParsedOptions,
    UsageError,
    ValueMode,
)
from commands.kafka.quota_configs import CLIENTS, DEFAULT, IPS, USERS
from common.escaping import escape

OPTIONS: Final = Options(
    "kafka-configs",
    "This tool helps to manipulate and describe entity config for a topic, client, user, broker, broker logger, ip, "
    "client-metrics or group",
    (
        BOOTSTRAP_SERVER,
        Option("bootstrap-controller", "controller addresses", ValueMode.TEXT, "HOST:PORT,..."),
        COMMAND_CONFIG,
        Option("describe", "print settings"),
        Option("alter", "change settings"),
        Option("all", "include settings that have their default values"),
        Option(
            "add-config",
            "settings to change; put a value that contains commas in brackets: [a,b]",
            ValueMode.TEXT,
            "KEY=VALUE,...",
        ),
        Option("add-config-file", "a file of properties to set", ValueMode.TEXT, "FILE"),
        Option("delete-config", "settings to reset", ValueMode.TEXT, "KEY,..."),
        Option(
            "entity-type",
            "topics, brokers, broker-loggers, groups, client-metrics, users, clients or ips; users and clients may be "
            "given together",
            ValueMode.TEXT,
            "TYPE",
        ),
        Option("entity-name", "the name of the topic, broker or other entity", ValueMode.TEXT, "NAME"),
        Option("entity-default", "the defaults of all brokers, users, clients or ips"),
        Option("topic", "the same as --entity-type topics --entity-name TOPIC", ValueMode.TEXT, "TOPIC"),
        Option("broker", "select a broker", ValueMode.TEXT, "ID"),
        Option("broker-defaults", "select the defaults for all brokers"),
        Option("broker-logger", "select a broker's loggers", ValueMode.TEXT, "ID"),
        Option("group", "select a group", ValueMode.TEXT, "GROUP"),
        Option("client-metrics", "select a client metrics subscription", ValueMode.TEXT, "NAME"),
        Option("user", "select a user's quotas and passwords", ValueMode.TEXT, "USER"),
        Option("user-defaults", "select the default quotas for users"),
        Option("client", "select a client id's quotas", ValueMode.TEXT, "ID"),
        Option("client-defaults", "select the default quotas for client ids"),
        Option("ip", "select an IP address's quotas", ValueMode.TEXT, "ADDRESS"),
        Option("ip-defaults", "select the default quotas for IP addresses"),
        Option("force", "allow a setting by which an internal topic loses data"),
    ),
)


class EntityKind(NamedTuple):
    resource_type: int
    source: int | None
    """The `config_source` that DescribeConfigs reports for an entity's own (not inherited) values.

    `--describe` shows only the values with this source. None means that `--describe` shows all values, including
    inherited ones.
    """


TOPICS, BROKERS, LOGGERS, CLIENT_METRICS, GROUPS = "topics", "brokers", "broker-loggers", "client-metrics", "groups"
_KINDS: Final = {
    TOPICS: EntityKind(2, 1),
    BROKERS: EntityKind(4, 2),
    LOGGERS: EntityKind(8, None),
    CLIENT_METRICS: EntityKind(16, 7),
    GROUPS: EntityKind(32, 8),
}
SCRAM: Final = "SCRAM-"
"""The prefix of the config keys that hold a user's SCRAM password."""
_WITH_QUOTAS: Final = (USERS, CLIENTS, IPS)
_FLAGS: Final = {
    "topic": TOPICS,
    "client": CLIENTS,
    "user": USERS,
    "broker": BROKERS,
    "broker-logger": LOGGERS,
    "client-metrics": CLIENT_METRICS,
    "group": GROUPS,
    "ip": IPS,
}
_DEFAULT_FLAGS: Final = {
    "broker-defaults": BROKERS,
    "client-defaults": CLIENTS,
    "user-defaults": USERS,
    "ip-defaults": IPS,
}
_DEFAULT_OF_BROKERS: Final = 3
_SOURCES: Final = {
    0: "UNKNOWN",
    1: "DYNAMIC_TOPIC_CONFIG",
    2: "DYNAMIC_BROKER_CONFIG",
    3: "DYNAMIC_DEFAULT_BROKER_CONFIG",
    4: "STATIC_BROKER_CONFIG",
    5: "DEFAULT_CONFIG",
    6: "DYNAMIC_BROKER_LOGGER_CONFIG",
    7: "DYNAMIC_CLIENT_METRICS_CONFIG",
    8: "DYNAMIC_GROUP_CONFIG",
}
# Commas and equals signs in brackets belong to a value.
_OUTSIDE: Final = r"(?=[^\]]*(?:\[|$))"


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    if options is None:
        return 0
    if options.has("describe") == options.has("alter"):
        raise OPTIONS.usage("Command must include exactly one action: --describe, --alter")
    servers = options.value("bootstrap-server") or options.value("bootstrap-controller")
    if servers is None:
        raise UsageError("One of the required --bootstrap-server or --bootstrap-controller arguments must be specified")
    of_controllers = not options.has("bootstrap-server")
    kinds, names = _entities(options)
    with open_client(servers, options.value("command-config"), of_controllers=of_controllers) as client:
        try:
            if options.has("alter"):
                _alter(client, kinds, names, options)
            elif kinds[0] in _WITH_QUOTAS:
                quota_configs.describe(client, kinds, names)
                if kinds == [USERS] and DEFAULT not in names:
                    from commands.kafka import scram_users

                    scram_users.describe(client, names)
            else:
                _describe(client, kinds[0], names[0] if names else None, is_all=options.has("all"))
        except ClientError as error:
            print(f"Error while executing config command: {escape(str(error))}", file=sys.stderr)
            return 1
    return 0


def _entities(options: ParsedOptions) -> tuple[list[str], list[str]]:
    """Returns the entity types and the entity names that the command line gives, as two lists.

    The lists are paired by position. If there are fewer names than types, a type without a name selects all entities of
    that type.
    """
    flags = [flag for flag in (*_FLAGS, *_DEFAULT_FLAGS) if options.has(flag)]
    kinds = options.values("entity-type")
    if flags and (kinds or options.has("entity-name") or options.has("entity-default")):
        raise UsageError("--entity-{type,name,default} should not be used in conjunction with specific entity flags")
    given = iter(options.values("entity-name"))
    names = [
        next(given) if option == "entity-name" else DEFAULT
        for option in options.order
        if option in ("entity-name", "entity-default")
    ]
    kinds = [*kinds, *(_FLAGS.get(flag) or _DEFAULT_FLAGS[flag] for flag in flags)]
    names += [options.needed(flag) if flag in _FLAGS else DEFAULT for flag in flags]
    if not kinds:
        raise UsageError("At least one entity type must be specified")
    for kind in kinds:
        if kind not in (*_KINDS, *_WITH_QUOTAS):
            allowed = ", ".join((*_KINDS, *_WITH_QUOTAS))
            raise UsageError(f"Invalid entity type {escape(kind)}, the entity type must be one of {allowed}")
    if len(kinds) > 1 and sorted(kinds) != [CLIENTS, USERS]:
        raise UsageError("Only 'users' and 'clients' entity types may be specified together")
    return kinds, names


def _describe(client: Client, kind: str, name: str | None, *, is_all: bool) -> None:
    if name is not None and not is_all and not _is_there(client, kind, name):
        print(f"The {kind[:-1]} '{escape(name)}' doesn't exist and doesn't have dynamic config.")
        return
    names = _names(client, kind) if name is None else [name]
    entries = client.map(lambda each: list(_entries(client, kind, each, is_all=is_all)), names)
    for each in names:
        which = "All" if is_all else "Dynamic"
        print(
            f"Default configs for {kind} in the cluster are:"
            if each == DEFAULT
            else f"{which} configs for {kind[:-1]} {escape(each)} are:"
        )
        for entry in next(entries):
            synonyms = ", ".join(
                f"{_SOURCES.get(it.source)}:{it.name}={_format_value(it.value)}" for it in entry.synonyms
            )
            sensitive = str(entry.is_sensitive).lower()
            print(f"  {entry.name}={_format_value(entry.value)} sensitive={sensitive} synonyms={{{synonyms}}}")


def _names(client: Client, kind: str) -> Iterable[str]:
    match kind:
        case "topics":
            return topic_names(client)
        case "groups":
            return [group.id for group in list_all_groups(client) if group.reads_topics]
        case "client-metrics":
            return config_resources(client)
    return [*map(str, sorted(client.retry(client.view).nodes)), DEFAULT]


def _is_there(client: Client, kind: str, name: str) -> bool:
    if name == DEFAULT or name in _names(client, kind):
        return True
    # These can have settings before they exist.
    return kind in (GROUPS, CLIENT_METRICS) and bool(_entries(client, kind, name, is_all=False))


def _entries(client: Client, kind: str, name: str, *, is_all: bool) -> list[Entry]:
    resource = Resource(_KINDS[kind].resource_type, name)
    source = _DEFAULT_OF_BROKERS if kind == BROKERS and name == DEFAULT else _KINDS[kind].source
    entries = describe_configs(client, [resource], synonyms=True)[resource]
    return sorted(
        (entry for entry in entries if is_all or source is None or entry.config_source == source),
        key=lambda entry: entry.name,
    )


def _alter(client: Client, kinds: Sequence[str], names: Sequence[str], options: ParsedOptions) -> None:
    if len(names) != len(kinds):
        raise UsageError("An entity name must be specified for every entity type")
    file = options.value("add-config-file")
    added = {} if file is None else read_properties(file)
    added |= listed_settings(options.value("add-config") or "")
    deleted = [key for text in options.values("delete-config") for key in listed_keys(text)]
    kind, name = kinds[0], names[0]
    if kinds == [USERS] and any(key.startswith(SCRAM) for key in (*added, *deleted)):
        from commands.kafka import scram_users  # imports password hashing, which other settings do not need

        scram_users.alter(client, name, added, deleted)
    elif kind in _WITH_QUOTAS:
        quota_configs.alter(client, kinds, names, added, deleted)
    else:
        if kind == "topics":
            _check_topic(client, name, {**added, **dict.fromkeys(deleted)}, is_forced=options.has("force"))
        alter_configs(client, Resource(_KINDS[kind].resource_type, name), added, deleted)
    if kind == "groups":
        from admin.ineffective_settings import check_group_settings
        from commands.terminal.rows import warn

        warn(*check_group_settings(client, added))
    if name == DEFAULT:
        print(f"Completed updating default config for {kind} in the cluster.")
    else:
        print(f"Completed updating config for {kind[:-1]} {escape(name)}.")


def _check_topic(client: Client, name: str, values: Mapping[str, str | None], *, is_forced: bool) -> None:
    from admin.setting_guards import find_refusals  # which listing settings does not need

    if refused := find_refusals(client, [name], values, is_forced=is_forced):
        raise next(iter(refused.values()))


def listed_keys(text: str) -> list[str]:
    """Splits a list of config keys at commas. Semicolons and spaces separate too, since no key contains them."""
    return [key for key in re.split(r"[,;\s]+", text) if key]


def listed_settings(text: str) -> dict[str, str]:
    """Parses the value of --add-config, such as `a=1,b=[2,3]`. As in Kafka, a trailing comma is ignored."""
    if not text:
        return {}
    pairs = [re.split(rf"\s*=\s*{_OUTSIDE}", pair) for pair in re.split(f",{_OUTSIDE}", text.rstrip(", "))]
    if any(len(pair) != 2 for pair in pairs):
        raise UsageError('Invalid entity config: all configs to be added must be in the format "key=val".')
    return {key.strip(): re.sub(r"[\[\]]", "", value).strip() for key, value in pairs}


def _format_value(value: str | None) -> str:
    return "null" if value is None else escape(value)
