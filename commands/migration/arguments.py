"""The options of `barnabas migrate topics`."""

from __future__ import annotations

import argparse
from typing import Final

from commands.arguments import add_common, add_yes
from commands.client.main import run_parsed
from commands.terminal.stdio import prepare

_HELP: Final = """\
Copies topics from another Kafka cluster. Every record keeps its partition and its offset. The source is only read.

  1. Run it while the applications keep running, as often as you like. Each run copies what is new, and exits.
  2. With --check, it compares every record.
  3. Stop the applications, and run it with --finish. It copies the rest and the groups' offsets.

The copies are read-only until the finish.
"""


def add(parser: argparse.ArgumentParser) -> None:
    parser.description, parser.formatter_class = _HELP, argparse.RawDescriptionHelpFormatter
    parser.add_argument("topics", nargs="+", metavar="PATTERN", help="names of topics, or patterns such as '*'")
    parser.add_argument("--from", dest="source", metavar="HOST:PORT,...", help="brokers of the source")
    parser.add_argument("--from-config", metavar="FILE", help="properties of a Kafka client, for the source's login")
    parser.add_argument(
        "--exclude", action="append", default=[], metavar="PATTERN", help="topics to leave out (repeatable)"
    )
    parser.add_argument(
        "--group",
        action="append",
        default=[],
        metavar="NAME",
        help="a group that the source does not list (repeatable)",
    )
    parser.add_argument(
        "--exclude-group", action="append", default=[], metavar="PATTERN", help="groups to leave out (repeatable)"
    )
    parser.add_argument(
        "--again", action="store_true", help="copy topics that were finished and deleted since, as after a rehearsal"
    )
    steps = parser.add_mutually_exclusive_group()
    steps.add_argument("--dry-run", action="store_true", help="only list the topics and groups, and what would fail")
    steps.add_argument("--check", action="store_true", help="compare every record; exit with 1 at a difference")
    steps.add_argument("--finish", action="store_true", help="copy the rest and the groups, and allow writes")
    parser.add_argument(
        "--force",
        action="store_true",
        help="finish although the source is in use; without --from, allow writes to the copies as they are",
    )
    add_yes(parser)
    add_common(parser)
    parser.set_defaults(run=_run, parser=parser)


def _run(options: argparse.Namespace) -> int:
    from commands.migration.command import run  # Its imports would slow down the help.

    prepare()
    return run_parsed("migrate", options, run)
