"""Runs a command that needs no cluster."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Callable, Sequence

from commands.examples import CommandParser
from commands.node_arguments import Commands
from common.exits import FAILED


def run_alone(add: Callable[[Commands], None], words: Sequence[str]) -> int:
    """Runs the command that `add` defines, for one of Kafka's tools. `words` begins with the command's name."""
    parser: argparse.ArgumentParser = CommandParser(prog="barnabas")
    commands = parser.add_subparsers()
    add(commands)
    parser.set_defaults(parser=commands.choices[words[0]])
    return run_command(parser, words)


def run_command(parser: argparse.ArgumentParser, words: Sequence[str]) -> int:
    options, unknown = parser.parse_known_args(words)
    if unknown:
        # Use the command's own parser, so that its usage is shown.
        options.parser.error(f"unrecognized arguments: {' '.join(unknown)}")
    run: Callable[[argparse.Namespace], int] = options.run
    try:
        code = run(options)
        sys.stdout.flush()
        return code
    except BrokenPipeError:
        # The output pipe is closed (`| head`); keep the interpreter from complaining at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return FAILED
