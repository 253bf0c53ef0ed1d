"""The command line of `barnabas package-installer`.

Two scripts run this command: the self-extracting package `barnabas-VERSION.run`, and `barnabas-rollback`.
"""

from __future__ import annotations

import argparse
import os
import sys
from pathlib import Path

from client.errors import ClientError
from commands.installer import install
from commands.installer.arguments import add_stop_options
from commands.installer.local_node import LocalNode
from commands.installer.releases import Releases
from commands.installer.rules import choose_rollback
from commands.installer.self_check import check_program
from commands.installer.switch import Switch
from commands.setup.plan import Plan
from common.escaping import escape_lines
from common.exits import FAILED, OK


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="barnabas package-installer")
    commands = parser.add_subparsers(required=True)
    for name, program, text, run in (
        ("install", "sh barnabas-VERSION.run", "Install or upgrade Barnabas.", install.run),
        ("rollback", "barnabas-rollback", "Go back to this machine's previous release.", roll_back),
    ):
        # The package's script reads --prefix too, and knows no abbreviations.
        command = commands.add_parser(name, prog=program, description=text, allow_abbrev=False)
        command.add_argument("--prefix", type=Path, required=True, help=argparse.SUPPRESS)
        add_stop_options(command, "10m")
        command.set_defaults(run=run, parser=command)
    check = commands.add_parser("check")
    check.add_argument("settings", nargs="?", type=Path)
    check.set_defaults(run=lambda options: check_program(options.settings), parser=check)
    options, unknown = parser.parse_known_args(arguments)
    if unknown:
        options.parser.error(f"unrecognized arguments: {' '.join(unknown)}")
    os.umask(0o022)  # The service's user has to read the program.
    try:
        options.run(options)
    except (ClientError, OSError) as error:
        print(f"barnabas: {escape_lines(str(error))}", file=sys.stderr)
        return FAILED
    return OK


def roll_back(options: argparse.Namespace) -> None:
    releases = Releases(options.prefix)
    node = LocalNode(releases)
    Switch(releases, node, choose_rollback(releases.read_upgrade(), releases.read_active())).run(Plan(), options)
