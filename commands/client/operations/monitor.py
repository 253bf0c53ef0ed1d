"""Waits for replica moves, and shows their progress or why they are stalled."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Collection
from typing import Final

from admin.balance import throttle
from admin.balance.executor import POLL_S, Executor, MoveError, Reporter, missing_brokers, retry
from admin.balance.layout import Moves
from client.advice import command
from client.client import Client
from client.log_dirs import describe_log_dirs
from client.reassignments import reassignments
from commands.client.attempts import Attempts
from commands.terminal.progress import is_watched, progress
from commands.terminal.rows import warn
from common.escaping import escape
from common.listing import some_of
from common.quantities import pluralize, size_text

FIRST_POLL_S: Final = 0.05
REPORT_S: Final = 60.0
BROKER_TIMEOUT_S: Final = 5.0
FULL_DISK_S: Final = 30.0
"""How long a replica move may be stalled by a full disk before the command fails. During that time, retention or the
deletion of other replicas may free space."""


def say(text: str) -> None:
    sys.stdout.flush()
    print(escape(text), file=sys.stderr, flush=True)


def wait(client: Client, moves: Moves, *, skips_blocked: bool = False) -> None:
    """Waits until the replica moves have ended. With `skips_blocked`, moves that are blocked by a broker that is down
    are not waited for.

    Raises MoveError if the moves make no progress because a destination disk stays full.
    """
    total = sum(move.copied_bytes for move in moves.values())
    pause_s = FIRST_POLL_S
    reported_s, reported_bytes = time.monotonic(), total
    stalled_since_s, last_left = reported_s, total
    reported_down: set[int] = set()
    reported_full: set[int] = set()
    with progress("moving", total or None) as tell:
        while True:
            alive = client.retry(client.fresh_view).nodes
            moves, left, full = _unfinished(client, moves, alive)
            if skips_blocked:
                moves = {each: move for each, move in moves.items() if not missing_brokers(move, alive)}
            if not moves:
                return
            tell(total - left)
            down = set().union(*(missing_brokers(move, alive) for move in moves.values()))
            if down - reported_down:
                remove = command("cluster", "decommission", *map(str, sorted(down)))
                say(f"Waiting for broker {some_of(sorted(down))}, which is down. If it is lost, run `{remove}`.")
            if full - reported_full:
                say(f"Waiting up to {FULL_DISK_S:g} s for broker {some_of(sorted(full))}, whose disk is full.")
            if not (full and reported_full) or left < last_left:
                stalled_since_s = time.monotonic()
            elif time.monotonic() - stalled_since_s >= FULL_DISK_S:
                raise MoveError(
                    f"The disk of broker {some_of(sorted(full))} is full, so the moves to it cannot finish. They "
                    f"continue once it has space. To undo them, run `{command('cluster', 'reassign', '--cancel')}`"
                )
            reported_down, reported_full, last_left = down, full, left
            if time.monotonic() - reported_s >= REPORT_S:
                _report(moves, left, is_stalled=left >= reported_bytes and not (down or full))
                reported_s, reported_bytes = time.monotonic(), left
            time.sleep(pause_s)
            pause_s = min(pause_s * 1.5, POLL_S)


def _report(moves: Moves, left: int, *, is_stalled: bool) -> None:
    state = f"{size_text(left)} of {pluralize(len(moves), 'partition')} left to copy"
    if is_stalled:
        warn(
            f"No progress for {REPORT_S:g} s: {state} ({some_of(sorted(moves))}). A throttle must be above the "
            "rate at which they are written, and the new replicas need free disk space."
        )
    elif not is_watched():
        say(f"{state}.")


def _unfinished(client: Client, moves: Moves, alive: Collection[int]) -> tuple[Moves, int, set[int]]:
    """Checks the progress of replica moves.

    Returns a tuple: (the unfinished moves, the bytes left to copy, the ids of the destination brokers with full disks).
    """
    reassigning = retry(client, lambda: reassignments(client))
    moves = {each: move for each, move in moves.items() if each in reassigning or move.relocated}
    involved = {broker for move in moves.values() for broker in (*move.before, *move.after)}
    with client.timeout(BROKER_TIMEOUT_S):
        directories, _ = describe_log_dirs(client, sorted(involved.intersection(alive)), moves)
    responding = {each.broker for each in directories}
    sizes = {(name, each.broker): size for each in directories for name, size in each.sizes.items()}
    futures = {(name, each.broker): size for each in directories for name, size in each.future_sizes.items()}
    unfinished, left = {}, 0
    for name, move in moves.items():
        copied = [sizes.get((name, broker), 0) for broker in move.added if name in reassigning]
        copied += [
            futures.get((name, broker), 0)
            for broker in move.relocated
            if (name, broker) in futures or broker not in responding
        ]
        if copied or name in reassigning:
            unfinished[name] = move
            # The partition grows meanwhile, so the planned size would hide a copy that falls behind.
            size = max((sizes[name, broker] for broker in move.before if (name, broker) in sizes), default=move.size)
            left += sum(max(size - each, 0) for each in copied)
    full = {
        each.broker
        for each in directories
        if each.is_full
        for name, move in unfinished.items()
        if name in each.future_sizes or (each.broker in move.added and name in each.sizes)
    }
    # A broker without any space may not even have created its replica.
    without_space = responding - {each.broker for each in directories if not (each.is_full or each.error)}
    full |= without_space & {broker for move in unfinished.values() for broker in move.added}
    return unfinished, left, full


def new_executor(client: Client, options: argparse.Namespace, attempts: Attempts) -> Executor:
    rate = None if options.no_throttle else throttle.marked_rate(options.throttle)
    return Executor(client, rate, options.batch, options.max_disk_usage, Reporter(say, wait, attempts.fail))
