"""The command lines of `cluster rebalance`, `cluster decommission` and `cluster grow`."""

from __future__ import annotations

import argparse
import re
from typing import Final

from commands.arguments import Actions, Run, add_action
from common.quantities import parse_duration, parse_size

RATE_MIN: Final = 10_000


def add_balance_actions(actions: Actions, run: Run) -> None:
    rebalance = add_action(actions, "rebalance", run, "even out bytes, replicas and leaders", asks=True)
    mode = rebalance.add_mutually_exclusive_group()
    mode.add_argument("--dry-run", action="store_true", help="only show the moves, and the brokers before and after")
    mode.add_argument("--watch", action="store_true", help="keep running, and rebalance whenever that is needed")
    rebalance.add_argument(
        "--interval", type=parse_duration, metavar="TIME", help="the time between checks of --watch (default: 1m)"
    )
    rebalance.add_argument(
        "--tolerance",
        type=_share,
        default="10",
        metavar="PERCENT",
        help="how far a broker may be from the mean (default: 10)",
    )
    rebalance.add_argument(
        "--exclude", type=parse_ids, default=[], metavar="ID,...", help="leave these brokers as they are"
    )

    decommission = add_action(
        actions, "decommission", run, "move all replicas and the vote off a node, running or dead", asks=True
    )
    decommission.add_argument("nodes", metavar="ID", type=int, nargs="+", help="the nodes")
    decommission.add_argument("--dir", dest="directory", metavar="PATH", help="empty only this log directory")
    decommission.add_argument("--keep-vote", action="store_true", help="keep the node as a controller")
    decommission.add_argument("--dry-run", action="store_true", help="only show the moves")

    grow = add_action(
        actions, "grow", run, "give the cluster three voters and three replicas of everything", has_rows=False
    )
    grow.add_argument("--dry-run", action="store_true", help="only check, and show the plan")
    grow.add_argument("--dir", metavar="FOLDER", help="the folder of a node that was set up with `init --dir`")

    for each in (rebalance, decommission, grow):
        rate = each.add_mutually_exclusive_group()
        rate.add_argument(
            "--throttle",
            type=_rate,
            default="50MB",
            metavar="SIZE",
            help="the maximum bytes per second for each broker (default: 50MB)",
        )
        rate.add_argument("--no-throttle", action="store_true", help="copy as fast as possible")
    for each in (rebalance, decommission):
        each.add_argument(
            "--batch",
            type=_positive,
            default=10,
            metavar="N",
            help="the most partitions that a broker copies at once (default: 10)",
        )
        each.add_argument(
            "--max-disk-usage",
            type=_share,
            default="90",
            metavar="PERCENT",
            help="do not fill any disk beyond this percentage (default: 90)",
        )


def parse_ids(text: str) -> list[int]:
    if not all(part.strip().isdecimal() for part in text.split(",")):
        raise argparse.ArgumentTypeError(f"{text!r} must be a comma-separated list of broker ids, such as 1,2,3")
    return sorted({int(part) for part in text.split(",")})


def _share(text: str) -> float:
    found = re.fullmatch(r"(\d+(?:\.\d+)?)%?", text.strip(), re.ASCII)
    if found is None or not 1 <= float(found[1]) <= 100:
        raise argparse.ArgumentTypeError(f"{text!r} must be a percentage from 1 to 100")
    return float(found[1]) / 100


def _positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} must be a number of at least 1")
    return int(text)


def _rate(text: str) -> int:
    rate = parse_size(text)
    if rate < RATE_MIN:
        raise argparse.ArgumentTypeError(f"{text!r} is below 10KB per second: write it as 50MB, or use --no-throttle")
    return rate
