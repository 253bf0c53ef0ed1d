"""Defines the arguments of `uninstall`. `barnabas serve` imports this module too, so it must import little."""

from __future__ import annotations

import argparse

from commands.node_arguments import Commands
from commands.setup.arguments import add_dry_run, add_yes, run_setup
from common.quantities import parse_duration


def add(commands: Commands) -> None:
    text = "remove this machine's services and program, but not its data, settings or key"
    uninstall = commands.add_parser("uninstall", help=text, description=f"{text.capitalize()}.")
    add_stop_options(uninstall, "30s")
    uninstall.set_defaults(run=_run)


def add_stop_options(parser: argparse.ArgumentParser, timeout: str) -> None:
    """Adds --dry-run, --yes and --timeout to a command that stops the node to upgrade or uninstall Barnabas."""
    add_dry_run(parser)
    add_yes(parser)
    text = f"how long to wait until the node can stop (default: {timeout})"
    parser.add_argument("--timeout", metavar="TIME", type=parse_duration, default=timeout, help=text)


def _run(options: argparse.Namespace) -> int:
    from commands.installer.uninstall import run

    return run_setup(run, options)
