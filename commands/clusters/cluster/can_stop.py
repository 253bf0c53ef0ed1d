"""`barnabas cluster can-stop`: the gate of a rolling restart."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Set

from admin.availability import check_stop
from client.availability import SINGLE_REPLICA, UNKNOWN, Obstacle, describe_obstacles, describe_verdict
from client.client import Client
from client.errors import UnreachableError
from client.escaping import escape, escape_lines
from client.exits import FAILED, OK
from commands.clusters.arguments import client_of, output_format, usage_error
from commands.terminal.rows import OutputMode, show

RETRY_S = 1.0


def run(options: argparse.Namespace) -> int:
    if options.timeout is not None and not options.wait:
        usage_error(options, "--timeout limits --wait: give both")
    stopping = frozenset(options.nodes)
    with client_of(options) as client:
        if options.wait:
            obstacles = _wait(client, stopping, options)
        else:
            obstacles = check_stop(client, stopping, allows_single_replica=options.allow_single_replica)
    form = output_format(options)
    if form is OutputMode.TABLE:
        print(escape_lines(describe_verdict(stopping, obstacles)))
        if any(each.kind == SINGLE_REPLICA for each in obstacles):
            print("--allow-single-replica accepts the downtime of partitions with one replica.")
    else:
        row = {
            "can_stop": not obstacles,
            "nodes": sorted(stopping),
            "obstacles": [each._asdict() for each in obstacles],
        }
        show([row], (), form)
    return FAILED if obstacles else OK


def _wait(client: Client, stopping: Set[int], options: argparse.Namespace) -> list[Obstacle]:
    """Repeats the check until it passes or the time is up, and returns the last obstacles."""
    deadline = None if options.timeout is None else time.monotonic() + options.timeout
    reported = ""
    while True:
        try:
            obstacles = check_stop(client, stopping, allows_single_replica=options.allow_single_replica)
        except UnreachableError as error:
            obstacles = [Obstacle(UNKNOWN, f"the cluster does not respond ({error})")]
        if not obstacles or (deadline is not None and time.monotonic() + RETRY_S >= deadline):
            return obstacles
        first = describe_obstacles(obstacles)[0]
        if first != reported:
            print(f"waiting: {escape(first)}", file=sys.stderr)
            reported = first
        time.sleep(RETRY_S)
