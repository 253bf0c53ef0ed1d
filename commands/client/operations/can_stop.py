"""`barnabas cluster can-stop`: checks that nodes can stop without an outage. A rolling restart needs this check before
each step.
"""

from __future__ import annotations

import argparse
import sys
import time
from typing import Final, NamedTuple

from client.availability.admin_source import QuorumUnreachableError, observe_for_stop
from client.availability.rules import (
    ALLOW_MIN_ISR_EQUALS_REPLICAS,
    ALLOW_SINGLE_REPLICA,
    QUORUM,
    UNKNOWN,
    Allowances,
    Obstacle,
    describe_obstacles,
    describe_verdict,
)
from client.client import Client
from client.errors import UnreachableError
from client.name_matching import unknown_name_error
from commands.arguments import client_of, output_format, usage_error
from commands.terminal.rows import OutputMode, show
from common.escaping import escape, escape_lines
from common.exits import FAILED, OK
from common.listing import some_of

RETRY_S: Final = 1.0
HINTS: Final = {
    ALLOW_SINGLE_REPLICA: "accepts the downtime of partitions with one replica",
    ALLOW_MIN_ISR_EQUALS_REPLICAS: "accepts that partitions which need all their replicas reject writes",
}


class _Verdict(NamedTuple):
    stopping: frozenset[int]
    obstacles: list[Obstacle]


def run(options: argparse.Namespace) -> int:
    if options.timeout is not None and not options.wait:
        usage_error(options, "--timeout limits --wait: give both")
    with client_of(options) as client:
        stopping, obstacles = _wait(client, options) if options.wait else _check(client, options)
    companions = sorted(stopping - set(options.nodes))
    form = output_format(options)
    if form is OutputMode.TABLE:
        print(escape_lines(describe_verdict(stopping, obstacles)))
        if companions:
            print(f"Node {some_of(companions)} runs in the same service (--processes), and stops with it.")
        for option, hint in HINTS.items():
            if any(each.option == option for each in obstacles):
                print(f"--{option} {hint}.")
    else:
        row = {
            "can_stop": not obstacles,
            "nodes": sorted(set(options.nodes)),
            "also_stopping": companions,
            "obstacles": [each._asdict() for each in obstacles],
        }
        show([row], (), form)
    return FAILED if obstacles else OK


def _check(client: Client, options: argparse.Namespace) -> _Verdict:
    nodes = frozenset(options.nodes)
    try:
        state = observe_for_stop(client, nodes)
    except QuorumUnreachableError as error:
        return _Verdict(nodes, [Obstacle(QUORUM, f"the quorum has no leader, or it cannot be reached ({error})")])
    known = state.known_nodes()
    if unknown := state.stopping - known:
        raise unknown_name_error(str(min(unknown)), map(str, sorted(known)), "node")
    allowances = Allowances(options.allow_single_replica, options.allow_min_isr_equals_replicas)
    return _Verdict(state.stopping, state.obstacles(allowances))


def _wait(client: Client, options: argparse.Namespace) -> _Verdict:
    """Repeatedly checks whether the nodes can stop, until they can or --timeout expires. Returns the last check's
    result.
    """
    deadline = None if options.timeout is None else time.monotonic() + options.timeout
    reported = ""
    while True:
        try:
            verdict = _check(client, options)
        except UnreachableError as error:
            verdict = _Verdict(frozenset(options.nodes), [Obstacle(UNKNOWN, f"the cluster does not respond ({error})")])
        if not verdict.obstacles or (deadline is not None and time.monotonic() + RETRY_S >= deadline):
            return verdict
        first = describe_obstacles(verdict.obstacles)[0]
        if first != reported:
            print(f"waiting: {escape(first)}", file=sys.stderr)
            reported = first
        time.sleep(RETRY_S)
