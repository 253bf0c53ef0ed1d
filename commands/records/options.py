"""The options that `produce` and `consume` share, and the client properties derived from them."""

from __future__ import annotations

import argparse
from collections.abc import Mapping
from typing import Final

from client.errors import ClientError
from commands.arguments import add_common, bootstrap_of
from commands.connecting.connection import client_properties, key_values
from commands.connecting.library_settings import has_counterpart, is_of_java
from commands.records.template import Part, TemplateError, parse_template
from common.escaping import escape

JSON: Final = "json"
"""The name of the format with one JSON object per record. `consume` uses it when its output is a pipe."""
CSV: Final = "csv"
JSON_VALUES: Final = "jsonl"
"""The name of a `produce` input format. In this format, each JSON value becomes one record's value."""
PARQUET: Final = "parquet"
TABLE_FORMATS: Final = (CSV, JSON_VALUES, PARQUET)
"""The input formats of `produce` that have only values, with named columns or fields."""


def add_client(parser: argparse.ArgumentParser, kind: str) -> None:
    """Adds the options that choose the cluster, and -X for client properties. `kind` is `producer` or `consumer`."""
    parser.add_argument(
        "-X",
        dest="client_properties",
        metavar="KEY=VALUE",
        action="append",
        default=[],
        help=f"a property of the {kind}, under Kafka's name (repeatable)",
    )
    add_common(parser)


def merge_properties(
    kind: str, options: argparse.Namespace, defaults: Mapping[str, str], told: Mapping[str, str | None]
) -> dict[str, str]:
    """Merges the client properties from all sources.

    Each source overrides the ones before it:

    1. `defaults`.
    2. The properties file.
    3. The argument `told`: the properties derived from the command's options. Its None values are ignored.
    4. The properties given with -X.
    """
    in_files, typed = _properties_in_files(options), key_values(options.client_properties)
    for key in typed:
        if not is_of_java(kind, key):
            raise ClientError(f"-X {escape(key)}: Kafka's {kind}s have no such property")
    return {
        **defaults,
        # The file may serve other clients as well.
        **{key: value for key, value in in_files.items() if has_counterpart(kind, key)},
        **{key: value for key, value in told.items() if value is not None},
        **typed,
        "bootstrap.servers": bootstrap_of(options),
    }


def has_chosen_partitioner(options: argparse.Namespace) -> bool:
    """Whether the user has named a partitioner, with -X or in the properties file."""
    return "partitioner" in key_values(options.client_properties) | _properties_in_files(options)


def _properties_in_files(options: argparse.Namespace) -> dict[str, str]:
    files = [] if options.command_config is None else [options.command_config]
    return client_properties(*files, servers=bootstrap_of(options))


def record_format(text: str) -> tuple[Part, ...] | str:
    """Parses the value of `--format`. An argparse type."""
    if text in (JSON, CSV):
        return text
    try:
        return parse_template(text)
    except TemplateError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
