"""`barnabas profile`: saves a cluster's addresses and credentials as a named profile. Counterpart: `rpk profile`."""

from __future__ import annotations

import argparse
import os
import re
from collections.abc import Mapping
from typing import Final

from client.addresses import parse_addresses
from client.errors import ClientError
from client.settings import REGISTRY_URL, Settings, with_timeouts
from commands.arguments import Run, add_output_mode, output_format
from commands.connecting import profiles
from commands.connecting.connection import node_file, read_properties
from commands.connecting.library_settings import check_numbers
from commands.connecting.profiles import NO_PROFILE
from commands.connecting.target import (
    BOOTSTRAP,
    COMMAND_CONFIG,
    PROFILE,
    SCHEMA_REGISTRY,
    SERVERS,
    selected_profile,
    with_default_port,
)
from commands.terminal.questions import confirm
from commands.terminal.rows import Column, note, show, warn
from common.exits import OK

_PATH_KEYS: Final = (".location", ".file", "java.security.auth.login.config", "java.security.krb5.conf")
"""The suffixes of the property keys whose values are file paths."""
_PUBLIC_KEYS: Final = (
    *_PATH_KEYS,
    REGISTRY_URL,
    ".credentials.source",
    "store.type",
    "partitioner",
    ".ms",
    ".bytes",
    ".size",
)
"""The suffixes of client property keys whose values are safe to print.

When a profile is printed, `is_secret` decides which values to hide. That function treats every unknown key as secret,
and does not know most client properties. These suffixes override `is_secret`, so that harmless values stay visible.
"""

_LIST_COLUMNS = (Column("profile"), Column("in_use"), Column("brokers", min_width=24), Column("registry", drop_order=1))


def add(parser: argparse.ArgumentParser) -> None:
    actions = parser.add_subparsers(title="actions", metavar="ACTION", required=True)

    def add_action(name: str, run: Run, text: str, *aliases: str) -> argparse.ArgumentParser:
        action = actions.add_parser(name, help=text, aliases=aliases, description=f"{text[0].upper()}{text[1:]}.")
        add_output_mode(action)
        action.set_defaults(run=run, parser=action)
        return action

    create = add_action("create", _create, "save a profile, and use it from now on")
    create.add_argument("name", metavar="NAME", help="a name, such as staging")
    create.add_argument("--no-use", action="store_true", help="keep using the current profile")
    create.add_argument(
        "--set", dest="pairs", metavar="KEY=VALUE", action="append", default=[], help="a client property (repeatable)"
    )
    use = add_action("use", _use, "choose the profile of later commands")
    use.add_argument("name", metavar="PROFILE", help=f"a profile, or {NO_PROFILE}")
    add_action("list", _list, "list the profiles", "ls")
    shown = add_action("show", _show, "show a profile without its secrets", "print")
    shown.add_argument("name", metavar="PROFILE", nargs="?", help="default: the one in use")
    change = add_action("set", _set, "change a profile")
    change.add_argument("pairs", metavar="KEY=VALUE", nargs="*", help="client properties")
    change.add_argument("--profile", dest="name", metavar="PROFILE", help="default: the one in use")
    change.add_argument("--unset", metavar="KEY", action="append", default=[], help="remove a property (repeatable)")
    for each in (create, change):
        each.add_argument("-b", "--bootstrap-server", metavar="HOST:PORT,...", help="addresses of brokers")
        each.add_argument("--command-config", metavar="FILE", help="properties of a Kafka client, which are copied")
        each.add_argument("--schema-registry", metavar="URL", help="the address of the registry")
    delete = add_action("delete", _delete, "delete a profile")
    delete.add_argument("name", metavar="PROFILE", help="a profile")
    delete.add_argument("-y", "--yes", action="store_true", help="do not ask for confirmation")


def _create(options: argparse.Namespace) -> int:
    if os.path.exists(profiles.profile_path(options.name)):
        raise ClientError(f"Profile {options.name} exists; `barnabas profile set --profile {options.name}` changes it")
    _save(options.name, _given_properties(options))
    note(f"Created profile {options.name}.", output_format(options))
    return OK if options.no_use else _use(options)


def _use(options: argparse.Namespace) -> int:
    if options.name == NO_PROFILE:
        profiles.set_current_profile(None)
        note("Commands now use no profile.", output_format(options))
    else:
        servers = _read(options.name).get(SERVERS)
        profiles.set_current_profile(options.name)
        note(f"Commands now use profile {options.name} ({servers}).", output_format(options))
    for variable in (PROFILE, BOOTSTRAP, COMMAND_CONFIG, SCHEMA_REGISTRY):
        if os.environ.get(variable, "").strip():
            warn(f"${variable} is set, and takes precedence")
    return OK


def _list(options: argparse.Namespace) -> int:
    rows = []
    for name in profiles.profile_names():
        try:
            properties = _without_secrets(_read(name))
        except ClientError as error:
            warn(str(error))
            properties = {}
        rows.append(
            {
                "profile": name,
                "in_use": name == selected_profile(),
                "brokers": properties.get(SERVERS),
                "registry": properties.get(REGISTRY_URL),
            }
        )
    show(rows, _LIST_COLUMNS, output_format(options))
    return OK


def _show(options: argparse.Namespace) -> int:
    name = _name(options)
    rows = [{"profile": name, "key": key, "value": value} for key, value in _without_secrets(_read(name)).items()]
    show(rows, (Column("key"), Column("value", min_width=16)), output_format(options))
    note(f"Profile {name} is in {profiles.profile_path(name)}.", output_format(options))
    return OK


def _set(options: argparse.Namespace) -> int:
    name = _name(options)
    changes = _given_properties(options)
    if not changes and not options.unset:
        options.parser.error("specify a change, such as KEY=VALUE or -b HOST:PORT")
    properties = _read(name)
    for key in options.unset:
        if properties.pop(key, None) is None:
            raise ClientError(f"Profile {name} has no {key}")
    _save(name, properties | changes)
    note(f"Changed profile {name}.", output_format(options))
    return OK


def _delete(options: argparse.Namespace) -> int:
    profiles.find_profile(options.name)
    confirm(f"Delete profile {options.name}, with any password in it?", options.yes)
    profiles.delete_profile(options.name)
    note(f"Deleted profile {options.name}.", output_format(options))
    return OK


def _name(options: argparse.Namespace) -> str:
    name: str | None = options.name or selected_profile()
    if name is None:
        raise ClientError("No profile is in use, so name one; `barnabas profile list` shows all, and `create` adds one")
    return name


def _read(name: str) -> dict[str, str]:
    return read_properties(str(profiles.find_profile(name)))


def _given_properties(options: argparse.Namespace) -> dict[str, str]:
    properties: dict[str, str] = {}
    if (file := options.command_config) is not None:
        if (node := node_file(file)) is None:
            copied = read_properties(file)
        else:
            servers = with_default_port(options.bootstrap_server or node.brokers() or "")
            copied = {SERVERS: servers, **node.client_properties(parse_addresses(servers), of_controllers=False)}
        properties |= {key: _absolute(key, value, os.path.dirname(file)) for key, value in copied.items()}
    for pair in options.pairs:
        key, equals, value = pair.partition("=")
        if not equals:
            # The word is not repeated, because it may be a password.
            options.parser.error("each property must be KEY=VALUE; `profile set` takes a name after --profile")
        properties[key.strip()] = _absolute(key.strip(), value, "")
    named = {SERVERS: options.bootstrap_server, REGISTRY_URL: options.schema_registry}
    return properties | {key: value for key, value in named.items() if value}


def _absolute(key: str, value: str, folder: str) -> str:
    """Returns a property's value, made absolute if it is a path.

    A relative path is looked up in the working directory, as Kafka does, and then in `folder`, the directory of the
    properties file.
    """
    if not key.endswith(_PATH_KEYS) or not value.strip():
        return value
    path = os.path.expanduser(value.strip())
    for candidate in (path, os.path.join(folder, path)):
        if os.path.exists(candidate):
            return os.path.abspath(candidate)
    raise ClientError(f"{key}: there is no file {path}")


def _save(name: str, properties: dict[str, str]) -> None:
    from admin.settings import parse_unit
    from client.schemas.transport import endpoints_of

    if not properties.get(SERVERS, "").strip():
        raise ClientError("A profile needs the addresses of brokers: give -b HOST:PORT")
    if not all(re.fullmatch(r"[\w.-]+", key) for key in properties):
        raise ClientError("A property has an invalid key: keys have letters, digits, dots, hyphens and underscores")
    properties[SERVERS] = with_default_port(properties[SERVERS])
    parse_addresses(properties[SERVERS])
    properties = {key: parse_unit(key, value) for key, value in properties.items()}
    with_timeouts(properties, Settings())
    for kind in ("producer", "consumer"):
        check_numbers(kind, properties)
    if properties.get(REGISTRY_URL):
        endpoints_of(properties[REGISTRY_URL])
    profiles.write_profile(name, properties)


def _without_secrets(properties: Mapping[str, str]) -> dict[str, str]:
    from admin.diagnosis.redaction import is_secret
    from admin.settings import HIDDEN

    return {
        # A URL may have a password before its host.
        key: HIDDEN if is_secret(key) and not key.endswith(_PUBLIC_KEYS) else re.sub(r"[^/]*@", f"{HIDDEN}@", value)
        for key, value in properties.items()
    }
