"""Builds a client from the options that every command has."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING

from client.addresses import parse_addresses
from client.client import Client
from client.errors import ClientError
from client.settings import Settings, settings_of
from commands.connecting.other_formats import check_java_format
from commands.terminal.rows import warn

if TYPE_CHECKING:
    from admin.node_file import NodeFile


def open_client(
    servers: str,
    config: str | None = None,
    settings: Settings | None = None,
    *,
    of_controllers: bool = False,
    pairs: Sequence[str] = (),
    names_sudo_user: bool = True,
) -> Client:
    """Returns a client for the bootstrap `servers`.

    `settings` has the client's default settings. The properties file at the path `config` overrides those settings. The
    KEY=VALUE texts in `pairs` override the file.
    """
    files = [] if config is None else [config]
    properties = client_properties(*files, servers=servers, of_controllers=of_controllers) | key_values(pairs)
    settings = settings_of(properties, settings or Settings())
    if names_sudo_user:
        settings = with_sudo_user(settings)
    return Client(parse_addresses(servers), settings, of_controllers=of_controllers, warn=warn)


def with_sudo_user(settings: Settings) -> Settings:
    """Adds the name of the person who runs this command under `sudo`, which nodes write to the audit log."""
    return settings._replace(claimed_name=read_sudo_user())


def read_sudo_user() -> str:
    return os.environ.get("SUDO_USER", "")


def key_values(texts: Sequence[str]) -> dict[str, str]:
    """Parses `KEY=VALUE` texts into a dictionary. A value may be empty."""
    pairs = (text.partition("=") for text in texts)
    return {key: value for key, _, value in pairs if key}


def client_properties(*files: str, servers: str | None = None, of_controllers: bool = False) -> dict[str, str]:
    """Reads a client's properties from `files` and KAFKA_OPTS. Later files override earlier ones, and all files
    override KAFKA_OPTS.

    A file may also be a node's server.properties. The client then gets the security settings of one of the node's
    listeners. Normally this is the listener whose port appears in `servers`. With `of_controllers`, it is the
    controller listener.
    """
    from config.java_options import client_java_options

    properties = client_java_options(os.environ)
    for file in files:
        node = node_file(file)
        if node is None:
            properties |= read_properties(file)
        else:
            addresses = parse_addresses(servers) if servers else ()
            properties |= node.client_properties(addresses, of_controllers=of_controllers)
    return properties


def node_file(file: str) -> NodeFile | None:
    """Returns the parsed file if it is a node's server.properties, or None if it holds a client's properties.

    Raises ClientError if the file is in one of the other formats that `barnabas client` writes, such as environment
    variables.
    """
    properties = read_properties(file)
    check_java_format(file, properties.keys())
    if "process.roles" not in properties or "security.protocol" in properties:
        return None
    from admin.node_file import NodeFile  # Few commands need the node's configuration keys.

    return NodeFile(file)


def read_properties(file: str) -> dict[str, str]:
    from config.definition import ConfigError
    from config.property_file import read_properties as entries_of

    try:
        entries = entries_of(Path(file))
    except ConfigError as error:
        raise ClientError(str(error)) from error
    for each in entries:
        is_secret = each.key.endswith(("password", "secret", "user.info", "auth.token"))
        if is_secret and re.search(r"""^(["']).*\1\s*$|\s#""", each.value):
            _warn_of_secret(file, each.line, each.key)
    return {each.key: each.value for each in entries}


@lru_cache(16)  # A command may read a file several times.
def _warn_of_secret(file: str, line: int, key: str) -> None:
    warn(f"line {line} of {file}: in a properties file, quotes or a comment after the value are part of {key}")
