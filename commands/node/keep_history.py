"""`barnabas keep-history`: chooses which of two metadata histories to keep. Two histories can arise when nodes are
reverted to disk snapshots.
"""

from __future__ import annotations

import argparse

from commands.node_arguments import Commands

_HELP = """\
Keeps one of two histories, after nodes have returned to snapshots and one has stopped with "lacks committed metadata".
Stop all nodes, run this command with the same NODES on each of them, and start them in any order.

The cluster continues with the topics, settings and records of NODES. The other logs are set aside in folders that end
in -stray, and copied again; none is deleted. After an interruption, run the command again.

If the first of NODES has no vote, begin there. The command writes a file; copy it to one voter, and add --metadata FILE
to the command on that voter.
"""


def add(commands: Commands) -> None:
    parser = commands.add_parser(
        "keep-history",
        help="keep one of two histories after a return to snapshots",
        description=_HELP,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "nodes",
        type=_parse_nodes,
        metavar="NODES",
        help="the id of the node whose history is kept, and of other nodes that share it: 3, or 1,2",
    )
    parser.add_argument("directory", nargs="+", metavar="DIR", help="all log directories of this node")
    parser.add_argument("--metadata", metavar="FILE", help="on a voter: the file from a chosen node without a vote")
    parser.add_argument("--dry-run", action="store_true", help="only show the plan")
    parser.add_argument("--yes", action="store_true", help="do not ask")
    parser.set_defaults(run=run)


def _parse_nodes(text: str) -> list[int]:
    parts = [each.strip() for each in text.split(",")]
    if not all(each.isdecimal() for each in parts):
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a node id or a comma-separated list of them, such as 3 or 1,2"
        )
    return [int(each) for each in parts]


def run(options: argparse.Namespace) -> int:
    from commands.fsck.keep_history import keep_history

    return keep_history(
        options.nodes, options.directory, options.metadata, is_dry=options.dry_run, is_agreed=options.yes
    )
