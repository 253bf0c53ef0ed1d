"""`barnabas schema`: the subjects of any Schema Registry. Each action has a module of its own."""

from __future__ import annotations

import argparse
import re
from typing import Final

from commands.clusters.arguments import Actions, add_action, add_actions, add_names
from commands.schemas.finding import add_registry
from commands.schemas.options import add_type, number

LEVELS: Final = (
    *("BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE"),
    *("FULL", "FULL_TRANSITIVE", "NONE"),
)
_NAMES: Final = "a name, or a pattern such as 'order*'"
_SUBJECT: Final = "the subject; that of a topic's values is TOPIC-value"


def add(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    add_registry(parser)

    listing = _action(actions, "list", "listing", "list subjects with their latest versions")
    add_names(listing, "subject", f"{_NAMES}; all unless given", count="*")
    listing.add_argument("--versions", action="store_true", help="with all their versions")
    listing.add_argument("--deleted", action="store_true", help="with all versions, also the soft-deleted ones")

    show = _action(actions, "show", "show", "show a schema")
    add_names(show, "subject", _SUBJECT, count="?", name="subject")
    show.add_argument("--version", type=number, metavar="N", help="this version; else the latest")
    show.add_argument("--id", type=number, metavar="N", help="the schema of this id, instead of a subject's")
    show.add_argument("--text", action="store_true", help="print the schema alone, as for a file")

    register = _action(actions, "register", "register", "register a schema as the next version of a subject")
    check = _action(actions, "check", "check", "check whether a subject would take a schema")
    for each in (register, check):
        add_names(each, "subject", _SUBJECT, name="subject")
        each.add_argument("file", metavar="FILE", help="Avro, JSON Schema or Protobuf; - for standard input")
        add_type(each)
        each.add_argument(
            "-r",
            "--reference",
            type=_reference,
            action="append",
            default=[],
            metavar="NAME=SUBJECT[:VERSION]",
            help="where a type or a file is that the schema uses (repeatable)",
        )
    register.add_argument("--normalize", action="store_true", help="the order of properties makes no new version")
    check.add_argument("--version", type=number, metavar="N", help="against this version; else as the level says")

    delete = _action(actions, "delete", "delete", "delete subjects, or one version", asks=True)
    add_names(delete, "subject", _NAMES, count="+")
    delete.add_argument("--version", type=number, metavar="N", help="this version alone")
    delete.add_argument("--permanent", action="store_true", help="forget the ids too: records become unreadable")

    level = _action(actions, "level", "level", "show or change which new versions count as compatible")
    add_names(level, "subject", f"{_NAMES}; else the default of all subjects", count="*")
    change = level.add_mutually_exclusive_group()
    change.add_argument("--set", type=_level, choices=LEVELS, metavar="LEVEL", help=", ".join(LEVELS))
    change.add_argument("--unset", action="store_true", help="go back to the default")


def _action(actions: Actions, name: str, module: str, text: str, *, asks: bool = False) -> argparse.ArgumentParser:
    parser = add_action(actions, name, f"{__name__}.{module}", text, asks=asks)
    add_registry(parser, is_again=True)
    return parser


def _level(text: str) -> str:
    return text.upper().replace("-", "_")


def _reference(text: str) -> tuple[str, str, int | None]:
    found = re.fullmatch(r"([^=]+)=(.+?)(?::(\d{1,9}))?", text, re.ASCII)
    if found is None:
        raise argparse.ArgumentTypeError(f"{text!r} is no reference: write it as NAME=SUBJECT or NAME=SUBJECT:VERSION")
    return found[1], found[2], None if found[3] is None else int(found[3])
