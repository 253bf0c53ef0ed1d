"""`barnabas replay-journal`: completes a crashed node's segments without starting the node."""

from __future__ import annotations

import argparse

from commands.node_arguments import Commands

_HELP = """\
After a crash, a node's latest records may be only in its journal. Its next start copies them into the segments. This
command does that without a start, so that Apache Kafka or an older release can open the directory. Until then, both
refuse to start. After a clean stop, there is nothing to do.

Name the directory with the metadata log; the node's other log directories are found from there.

Exit code 1 means that records may be missing, or that a directory was not found.
"""


def add(commands: Commands) -> None:
    parser = commands.add_parser(
        "replay-journal",
        help="complete a crashed node's segments, before going back to an older release or Kafka",
        description=_HELP,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("directory", nargs="+", metavar="DIR", help="a log directory of the stopped node")
    parser.add_argument("--give-up", action="store_true", help="stop waiting for directories that are lost for good")
    parser.add_argument("--yes", action="store_true", help="do not ask")
    parser.set_defaults(run=run)


def run(options: argparse.Namespace) -> int:
    import logging

    from commands.fsck.replay_journal import replay

    before = logging.root.manager.disable
    logging.disable()  # The command prints the results itself.
    try:
        return replay(options.directory, gives_up=options.give_up, is_agreed=options.yes)
    finally:
        logging.disable(before)
