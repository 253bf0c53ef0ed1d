"""`barnabas config`: settings of topics, brokers, the whole cluster, groups and client metrics."""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Iterator
from typing import Final

from admin.ineffective_settings import check_group_settings, find_ineffective_changes
from admin.settings import config_error_hints, known_keys, without_listener
from admin.topic_changes import check_compaction
from client.client import Client
from client.configs import BROKER, DEFAULT, STATIC, TOPIC, Entry, Resource, alter_configs, describe_configs
from client.name_matching import is_pattern, match_names, unknown_name_error
from commands.arguments import add_action, add_actions, add_names, client_of, output_format
from commands.client.attempts import Attempts
from commands.client.names import names_in
from commands.client.settings import ENTRY_COLUMNS, entry_rows, key_value
from commands.terminal.rows import Column, Row, show, warn
from common.exits import OK
from protocol.internal_topics import INTERNAL_TOPICS

KINDS: Final = {
    "topic": ("TOPIC", "a topic, or a pattern such as 'order*'"),
    "broker": ("ID", "a broker id, or '*' for all brokers"),
    "cluster": ("", ""),
    "group": ("GROUP", "a group"),
    "client-metrics": ("NAME", "a client metrics subscription"),
}
"""The kinds of resources that have settings, each with the metavar and the help text for a resource's name.

The kind `cluster` stands for the default settings of all brokers.
"""


def add(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    for verb, text in (("get", "show settings of"), ("set", "change settings of"), ("unset", "reset settings of")):
        verb_parser = actions.add_parser(verb, help=f"{text} a topic, a broker, the cluster, ...")
        kinds = verb_parser.add_subparsers(title="whose settings", metavar="KIND", required=True)
        for kind, (metavar, help_text) in KINDS.items():
            whose = "all brokers" if kind == "cluster" else f"a {kind}" if metavar != "NAME" else "client metrics"
            run = _run_get if verb == "get" else _run_change
            each = add_action(kinds, kind, run, f"{text} {whose}")
            each.set_defaults(kind=kind, name="", settings=[], keys=[])
            if metavar:
                add_names(each, kind, help_text, name="name", metavar=metavar)
            if verb == "get":
                each.add_argument("keys", metavar="KEY", nargs="*", help="a setting (default: all changed ones)")
                each.add_argument(
                    "-a", "--all", action="store_true", help="include settings that have their default values"
                )
            elif verb == "set":
                each.add_argument("settings", metavar="KEY=VALUE", nargs="+", type=key_value, help="the new value")
            else:
                each.add_argument("keys", metavar="KEY", nargs="+", help="which")
            if verb != "get":
                each.add_argument("--any-key", action="store_true", help="allow a key that Apache Kafka does not have")


def _run_get(options: argparse.Namespace) -> int:
    columns = ENTRY_COLUMNS if options.kind == "cluster" else (Column("name", options.kind), *ENTRY_COLUMNS)
    with client_of(options) as client:
        show(_rows(client, options), columns, output_format(options))
    return OK


def _rows(client: Client, options: argparse.Namespace) -> Iterator[Row]:
    resources = _resolve_resources(client, options.kind, options.name)
    found = client.map(lambda each: describe_configs(client, [each])[each], resources)
    for resource in resources:
        with config_error_hints(options.kind, {}):
            entries = next(found)
        for row in entry_rows(_select_entries(entries, options)):
            yield {"kind": options.kind, "name": resource.name, **row}


def _select_entries(entries: list[Entry], options: argparse.Namespace) -> list[Entry]:
    if not options.keys:
        unset = (DEFAULT, STATIC) if options.kind == "group" else (DEFAULT,)
        return [each for each in entries if options.all or each.config_source not in unset]
    by_key = {each.name: each for each in entries}
    known = by_key.keys() | known_keys(options.kind)
    for key in options.keys:
        if key not in known:
            raise unknown_name_error(key, known, f"setting of a {options.kind}")
    return [by_key[key] for key in options.keys if key in by_key]


def _run_change(options: argparse.Namespace) -> int:
    settings = dict(options.settings)
    removed = options.keys
    keys = [*settings, *removed]
    if not options.any_key:
        _check_keys(options.kind, keys)
    attempts = Attempts()
    with client_of(options) as client:

        def change(resource: Resource) -> list[Row]:
            problems = find_ineffective_changes(client, options.kind, resource, settings, removed)
            if options.kind == "topic":
                problems += check_compaction(client, resource.name, settings)
            with config_error_hints(options.kind, {**settings, **dict.fromkeys(removed)}):
                alter_configs(client, resource, settings, removed)
            warn(*problems, *_risks_for_internal_topic(options.kind, resource.name, settings))
            result = "set" if settings else "unset"
            return [{"kind": options.kind, "name": resource.name, "key": key, "result": result} for key in keys]

        resources = _resolve_resources(client, options.kind, options.name)
        rows = attempts.run_each(client, change, resources, lambda each: each.name or options.kind)
        if options.kind == "group" and rows:
            warn(*check_group_settings(client, settings))
    named = () if options.kind == "cluster" else (Column("name", options.kind),)
    show(rows, (*named, Column("key", "setting"), Column("result")), output_format(options))
    return attempts.code


def _risks_for_internal_topic(kind: str, name: str, settings: dict[str, str]) -> Iterator[str]:
    topic = INTERNAL_TOPICS.get(name) if kind == "topic" else None
    for key, value in settings.items():
        is_limit = key in ("retention.ms", "retention.bytes") and value.strip() != "-1"
        if topic is not None and (is_limit or (key == "cleanup.policy" and "delete" in value)):
            yield f"{name} is the internal topic of {topic.users}, and {key} may delete its records. {topic.loss}"


def _check_keys(kind: str, keys: Iterable[str]) -> None:
    """Raises UnknownNameError for a config key that Apache Kafka does not have.

    The cluster would not always catch a typo. It accepts any key as a broker setting, since the key may belong to a
    plug-in. The cluster also reports no error when an unknown key is removed.
    """
    known = known_keys(kind)
    for key in keys:
        if without_listener(key) not in known:
            raise unknown_name_error(key, known, f"setting of a {kind}")


CLIENT_METRICS: Final = 16
GROUP: Final = 32
_TYPES: Final = {
    "topic": TOPIC,
    "broker": BROKER,
    "cluster": BROKER,
    "group": GROUP,
    "client-metrics": CLIENT_METRICS,
}


def _resolve_resources(client: Client, kind: str, name: str) -> list[Resource]:
    """Returns the config resources that a name or pattern matches.

    Settings can be stored in advance for a group or a metrics subscription. So for these two kinds, a name is accepted
    even if the resource does not exist yet.
    """
    if kind == "cluster" or (kind in ("group", "client-metrics") and not is_pattern(name)):
        return [Resource(_TYPES[kind], name)]
    return [Resource(_TYPES[kind], each) for each in match_names([name], names_in(client, kind), kind)]
