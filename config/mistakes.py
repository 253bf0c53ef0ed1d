"""Settings of a file that may not say what they were meant to: no keys, of a shell or another format, in quotes.

Apache Kafka passes them over, or takes them as they are. So it is here, and they are named: in a warning, or behind the
reasons why a configuration cannot be used. Pure.
"""

from __future__ import annotations

import os.path
import re
from collections.abc import Sequence

from config.checks import BUILT_IN, find_key, refused_unknown, unknown_keys
from config.definition import Type
from config.directories import PATH_KEYS, escape_path, is_quoted
from config.keys import BROKER_KEYS
from config.node_config import NodeConfig
from config.property_file import FileProperty
from config.zookeeper import zookeeper_keys

HINTS_MAX = 10

_SHELL_WORDS = frozenset({"export", "set", "setx", "declare", "env", "-"})
_VARIABLE = "kafka."
_ASSIGNMENT = re.compile(r"(?:-\w+\s+)*[\"']?([A-Za-z][\w.-]*)\s*=")


def unknown_key_warning(name: str, value: str, source: str) -> str:
    """Returns a warning about a key that nobody knows. `source` is put behind the name, and says where it stands."""
    if zookeeper_keys([name]):
        return f"{name}{source} has no effect: there is no ZooKeeper for a node with process.roles"
    similar = similar_key(_assigned(name, value) or name)
    return f"unknown key {name}{source}" + (f"; did you mean {similar}?" if similar else "")


def misspelt_folders(config: NodeConfig) -> list[str]:
    """Returns the reasons against unknown keys that may have been meant to say where the data lies. With the default
    in their place, a node would begin an empty cluster beside its data."""
    found = []
    for name in unknown_keys(config):
        meant = similar_key(_assigned(name, config.original[name]) or name)
        if meant in PATH_KEYS and config.sources.get(meant, BUILT_IN) == BUILT_IN:
            found.append(f"unknown key {name}{config.describe_source(name)}; did you mean {meant}? It is not set")
    return found


def joined_folders(config: NodeConfig) -> list[str]:
    """Returns the reasons against folders whose names look like several paths, unless they are there."""
    return [
        f"log.dirs = {folder}{config.describe_source('log.dirs')}: folders are separated by commas, and there is none "
        "of this name"
        for folder in config.log_dirs
        if re.search(r"[;:\s]\s*/", folder) and not os.path.exists(folder)
    ]


def hints(entries: Sequence[FileProperty]) -> list[str]:
    """Returns hints at what may have kept a file from being understood."""
    if zookeeper_keys(entry.key for entry in entries):
        return []  # That is said, and explains the rest.
    unknown = [entry for entry in entries if find_key(entry.key) is None and refused_unknown(entry.key) is None]
    said = [unknown_key_warning(entry.key, entry.value, f" (line {entry.line})") for entry in unknown[:HINTS_MAX]]
    if len(unknown) == len(entries):
        said.append("no line of the file sets a key of Apache Kafka: is it a properties file, with lines KEY=VALUE?")
    return said


def value_warning(entry: FileProperty) -> str | None:
    """Returns a warning about the value of a known key, where it is not what it looks like."""
    key = BROKER_KEYS[entry.key]
    if key.is_sensitive:
        return None
    if is_quoted(entry.value):
        return "the quotes are part of the value; a properties file needs none"
    if entry.as_latin_1 is not None and key.type is Type.STRING:
        return (
            f"{entry.value} here is {entry.as_latin_1} for Apache Kafka, which reads the file as ISO-8859-1; to have "
            f"everyone read the same, write {escape_path(entry.value)}"
        )
    return None


def similar_key(name: str) -> str | None:
    """Returns the key that an unknown name may have been meant to be."""
    from difflib import get_close_matches  # by those alone who have made a mistake

    plain = name.lower().replace("_", ".").removeprefix(_VARIABLE)
    matches = get_close_matches(plain, BROKER_KEYS, 1, 0.8)
    return matches[0] if matches else None


def _assigned(name: str, value: str) -> str | None:
    """Returns what a line such as `export KAFKA_LOG_DIRS=/data` sets, whose first word is taken for a key."""
    match = _ASSIGNMENT.match(value) if name.lower() in _SHELL_WORDS else None
    return match.group(1) if match else None
