"""Options about schemas that several commands have."""

from __future__ import annotations

import argparse

from commands.schemas.locator import add_registry

_CHOICES = ("schema", "subject", "schema_id", "message")


def add_type(parser: argparse._ActionsContainer) -> None:
    parser.add_argument(
        "--type",
        type=lambda text: text.upper().replace("JSONSCHEMA", "JSON"),
        choices=("AVRO", "JSON", "PROTOBUF"),
        help="schema type, if it cannot be detected from the file",
    )


def add_encoding(parser: argparse.ArgumentParser) -> None:
    """Adds the options with which `produce` chooses the schemas of keys and values."""
    group = parser.add_argument_group("schemas", "With one of these, the input is JSON and the record has a schema.")
    group.add_argument("--encode", action="store_true", help="values have the latest schema of TOPIC-value")
    for prefix, part in (("--", "value"), ("--key-", "key")):
        group.add_argument(f"{prefix}schema", metavar="FILE", help=f"{part}s have this schema, which is registered")
        group.add_argument(f"{prefix}subject", metavar="SUBJECT", help=f"the subject of {part}s; default: TOPIC-{part}")
        group.add_argument(f"{prefix}schema-id", type=number, metavar="N", help=f"{part}s have the schema of this id")
        group.add_argument(
            f"{prefix}message", metavar="NAME", help=f"Protobuf's message of {part}s (default: the first)"
        )
    group.add_argument(
        "--avro-json", action="store_true", help="the input is in Avro's JSON encoding: a decimal is its bytes"
    )
    add_type(group)
    add_registry(group)


def wants_encoding(options: argparse.Namespace) -> bool:
    return wants_value_encoding(options) or wants_key_encoding(options)


def wants_value_encoding(options: argparse.Namespace) -> bool:
    return options.encode or any(getattr(options, name) for name in _CHOICES)


def wants_key_encoding(options: argparse.Namespace) -> bool:
    return any(getattr(options, f"key_{name}") for name in _CHOICES)


def number(text: str) -> int:
    """Parses a schema version or a schema id. For use as `type=` in argparse."""
    if not (text.isascii() and text.isdigit() and 0 < int(text[:11]) < 2**31):
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive number")
    return int(text)
