"""Runs one cluster command.

Exit codes: 0 for success, 1 for failure, 2 for a usage error.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence

from client.advice import advising_for
from client.errors import ClientError, UnreachableError, with_remedy
from client.name_matching import NONE, UnknownNameError
from commands.arguments import Run, target_of
from commands.client import COMMANDS
from commands.connecting.caller import detect_caller
from commands.connecting.target import Target
from commands.examples import CommandParser
from commands.terminal.questions import NotConfirmedError
from commands.terminal.stdio import flush_before_error, give_up_output, prepare, writing_output
from common.escaping import escape_lines
from common.exits import FAILED, UNUSABLE


def main(arguments: Sequence[str]) -> int:
    """Runs a command, and returns its exit code. `arguments` is the command line, starting with the command's name."""
    prepare()
    name, *rest = arguments
    options = parse_options(build_parser(name), rest)
    return run_parsed(name, options, options.run)


def run_parsed(name: str, options: argparse.Namespace, run: Run) -> int:
    """Runs a command against the cluster that its options name, and prints its errors."""
    try:
        # `barnabas profile` connects nowhere, and must be able to replace a broken profile.
        target = Target() if name == "profile" else target_of(options)
    except ClientError as error:
        print(f"barnabas: {escape_lines(str(error))}", file=sys.stderr)
        return FAILED
    profile = getattr(options, "profile", None)
    has_own_address = any(getattr(options, each, None) for each in ("bootstrap_server", "profile"))
    caller = detect_caller(target, has_own_address=has_own_address, is_watcher=name == "doctor" and options.watch)
    with advising_for(
        target.servers, target.config, profile, target.saved_as, is_default_node=target.is_default_node, caller=caller
    ):
        return _run(options, run, target)


def _run(options: argparse.Namespace, run: Run, target: Target) -> int:
    try:
        with writing_output():
            return run(options)
    except ClientError as error:
        flush_before_error()
        text = with_remedy(error)
        if isinstance(error, UnknownNameError) and target.config and not text.endswith(NONE):
            # A cluster hides resources from users without the Describe permission.
            text += "; or this user may not see it"
        print(f"barnabas: {escape_lines(text)}", file=sys.stderr)
        origin = target.explain(is_unreachable=isinstance(error, UnreachableError))
        if origin and not isinstance(error, NotConfirmedError):
            print(escape_lines(origin), file=sys.stderr)
        return FAILED
    except BrokenPipeError:
        give_up_output()
        return FAILED


def parse_options(parser: argparse.ArgumentParser, words: Sequence[str]) -> argparse.Namespace:
    """Parses a command line.

    If the command has no subcommands, options and positional arguments may be mixed in any order.
    """
    has_actions = parser.get_default("run") is None
    if has_actions and not words:
        parser.print_help(sys.stderr)
        parser.exit(UNUSABLE)
    return parser.parse_args(words) if has_actions else parser.parse_intermixed_args(words)


def build_parser(name: str) -> argparse.ArgumentParser:
    parser = CommandParser(prog=f"barnabas {name}", description=f"{COMMANDS[name][0].upper()}{COMMANDS[name][1:]}.")
    add_command(name, parser)
    return parser


def add_command(name: str, parser: argparse.ArgumentParser) -> None:
    """Imports the module of the command `name`, and adds the command's arguments to the parser."""
    match name:
        case "topic":
            from commands.client.topic import add
        case "produce":
            from commands.client.produce import add
        case "consume":
            from commands.client.consume import add
        case "sql":
            from commands.client.sql import add
        case "group":
            from commands.client.group import add
        case "schema":
            from commands.client.schema import add
        case "txn":
            from commands.client.txn import add
        case "config":
            from commands.client.config import add
        case "cluster":
            from commands.client.operations import add
        case "user":
            from commands.client.user import add
        case "acl":
            from commands.client.acl import add
        case "quota":
            from commands.client.quota import add
        case "apply":
            from commands.client.apply import add_apply as add
        case "export":
            from commands.client.apply import add_export as add
        case "backup":
            from commands.client.backup import add
        case "doctor":
            from commands.client.doctor import add
        case "explain":
            from commands.client.explain import add
        case "console":
            from commands.client.console import add
        case "registry":
            from commands.client.gateway import add_registry as add
        case "rest":
            from commands.client.gateway import add_rest as add
        case "top":
            from commands.client.top import add
        case "bundle":
            from commands.client.bundle import add
        case "profile":
            from commands.client.profile import add
    add(parser)
