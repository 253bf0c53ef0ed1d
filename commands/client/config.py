"""`barnabas config`: settings of topics, brokers, the whole cluster, groups and client metrics."""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Iterator
from typing import Final

from admin.ineffective_settings import check_group_settings
from admin.settings import config_error_hints, known_keys, without_listener
from client.client import Client
from client.configs import BROKER, DEFAULT, STATIC, TOPIC, Entry, Resource, describe_configs
from client.name_matching import is_pattern, match_names, unknown_name_error
from commands.arguments import add_action, add_actions, add_names, add_yes, client_of, output_format
from commands.client.attempts import Attempts
from commands.client.deletions import add_dry_run, add_force
from commands.client.names import names_in
from commands.client.settings import ENTRY_COLUMNS, entry_rows, key_value
from commands.terminal.rows import Column, Row, show, warn
from common.exits import OK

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
                add_yes(each)
                add_dry_run(each)
                if kind == "topic":
                    add_force(each)
                elif (verb, kind) == ("set", "group"):
                    each.add_argument("--force", action="store_true", help="allow a dead letter topic that cannot work")
                else:
                    each.set_defaults(force=False)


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
            raise unknown_name_error(key, known, f"{options.kind} setting")
    return [by_key[key] for key in options.keys if key in by_key]


def _run_change(options: argparse.Namespace) -> int:
    from commands.client.setting_changes import change_settings

    settings = dict(options.settings)
    values = {**settings, **dict.fromkeys(options.keys)}
    if not options.any_key:
        _check_keys(options.kind, values)
    attempts = Attempts()
    with client_of(options) as client:
        resources = _resolve_resources(client, options.kind, options.name)
        changed = change_settings(client, options, attempts, options.kind, resources, values)
        if options.kind == "group" and changed:
            warn(*check_group_settings(client, settings))
    if not options.dry_run:
        result = "set" if settings else "unset"
        rows = (
            {"kind": options.kind, "name": each.name, "key": key, "result": result}
            for each in changed
            for key in values
        )
        named = () if options.kind == "cluster" else (Column("name", options.kind),)
        show(rows, (*named, Column("key", "setting"), Column("result")), output_format(options))
    return attempts.code


def _check_keys(kind: str, keys: Iterable[str]) -> None:
    """Raises UnknownNameError for a config key that Apache Kafka does not have.

    The cluster would not always catch a typo. It accepts any key as a broker setting, since the key may belong to a
    plug-in. The cluster also reports no error when an unknown key is removed.
    """
    known = known_keys(kind)
    for key in keys:
        if without_listener(key) not in known:
            raise unknown_name_error(key, known, f"{kind} setting")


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
