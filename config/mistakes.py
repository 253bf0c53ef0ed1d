"""Detects likely mistakes in a properties file: misspelt keys, quoted values, and foreign syntax such as a shell's.

Like Apache Kafka, the node ignores unknown keys and takes values literally. But the node warns about likely mistakes.
If the configuration is invalid, the likely mistakes are instead shown as hints after the error messages. The functions
here have no side effects.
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
    """Returns a warning about an unknown configuration key.

    `source` is a phrase that says where the key was set. The phrase is printed after the key's name.
    """
    if zookeeper_keys([name]):
        return f"{name}{source} has no effect: there is no ZooKeeper for a node with process.roles"
    similar = similar_key(_assigned_variable(name, value) or name)
    return f"unknown key {name}{source}" + (f"; did you mean {similar}?" if similar else "")


def misspelt_folders(config: NodeConfig) -> list[str]:
    """Returns an error for each unknown key that looks like a misspelling of a data directory key, such as log.dirs.

    If the node ignored the misspelt key, it would not open its data. It would create an empty cluster in the default
    directory.
    """
    found = []
    for name in unknown_keys(config):
        meant = similar_key(_assigned_variable(name, config.original[name]) or name)
        if meant in PATH_KEYS and config.sources.get(meant, BUILT_IN) == BUILT_IN:
            found.append(f"unknown key {name}{config.describe_source(name)}; did you mean {meant}? It is not set")
    return found


def joined_folders(config: NodeConfig) -> list[str]:
    """Returns an error for each entry of log.dirs that looks like several paths with a wrong separator.

    An example is `/a;/b`. An entry is accepted if a directory with that exact name exists.
    """
    return [
        f"log.dirs = {folder}{config.describe_source('log.dirs')}: directories are separated by commas, and none has "
        "this name"
        for folder in config.log_dirs
        if re.search(r"[;:\s]\s*/", folder) and not os.path.exists(folder)
    ]


def hints(entries: Sequence[FileProperty]) -> list[str]:
    """Returns hints about why a properties file may have been parsed differently than the user intended."""
    if zookeeper_keys(entry.key for entry in entries):
        return []  # That error is already reported, and explains the rest.
    unknown = [entry for entry in entries if find_key(entry.key) is None and refused_unknown(entry.key) is None]
    said = [unknown_key_warning(entry.key, entry.value, f" (line {entry.line})") for entry in unknown[:HINTS_MAX]]
    if len(unknown) == len(entries):
        said.append("no line of the file sets a key of Apache Kafka: is it a properties file, with lines KEY=VALUE?")
    return said


def value_warning(entry: FileProperty) -> str | None:
    """Returns a warning if the value of a known key may not mean what the user expects, such as a quoted value."""
    key = BROKER_KEYS[entry.key]
    if key.is_sensitive:
        return None
    if is_quoted(entry.value):
        return "the quotes are part of the value; a properties file needs none"
    if entry.as_latin_1 is not None and key.type is Type.STRING:
        return (
            f"{entry.value} here is {entry.as_latin_1} for Apache Kafka, which reads the file as ISO-8859-1; to remove "
            f"the ambiguity, write {escape_path(entry.value)}"
        )
    return None


def similar_key(name: str) -> str | None:
    """Returns the known configuration key that is most similar to `name`, or None if no key is similar."""
    from difflib import get_close_matches  # imported only after a mistake

    plain = name.lower().replace("_", ".").removeprefix(_VARIABLE)
    matches = get_close_matches(plain, BROKER_KEYS, 1, 0.8)
    return matches[0] if matches else None


def _assigned_variable(name: str, value: str) -> str | None:
    """Returns the variable's name if a line of a properties file is really a shell assignment, and otherwise None.

    For example, `export KAFKA_LOG_DIRS=/data` is parsed as a property whose `name` is `export`. The result is then
    `KAFKA_LOG_DIRS`.
    """
    match = _ASSIGNMENT.match(value) if name.lower() in _SHELL_WORDS else None
    return match.group(1) if match else None
