"""Collects the client properties of the tools that produce and consume."""

from __future__ import annotations

from collections.abc import Sequence

from commands.connecting.connection import client_properties, key_values
from commands.connecting.library_settings import is_of_java
from commands.kafka.options import ParsedOptions
from commands.terminal.rows import warn


def given_properties(kind: str, options: ParsedOptions, files: Sequence[str], pairs: Sequence[str]) -> dict[str, str]:
    """Returns the producer or consumer properties given on a Kafka tool's command line.

    `files` are the names of the options that take a properties file. `pairs` are the names of the options that take
    KEY=VALUE. A property given as KEY=VALUE overrides the files.
    """
    properties = client_properties(*filter(None, map(options.value, files)), servers=options.value("bootstrap-server"))
    for name in pairs:
        properties |= key_values(options.values(name))
    for key in properties:
        if not is_of_java(kind, key):
            warn(f"The {kind}'s property {key} is not known, and has no effect")
    return properties
