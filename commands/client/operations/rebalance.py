"""`barnabas cluster rebalance`: moves replicas to even out bytes, replicas and leaders among the brokers."""

from __future__ import annotations

import argparse
import time
from collections.abc import Collection
from typing import Final, NoReturn

from admin.balance.executor import ROUNDS_MAX, Executor, MoveError, missing_brokers
from admin.balance.layout import Layout, Moves, PlanError, apply_moves, broker_loads, cordon, directory_loads, pin
from admin.balance.observe import Observation
from admin.balance.planner import plan_decommission, plan_rebalance
from admin.balance.replicas import MIN_BAND_BYTES
from admin.balance.watch import WatchPolicy
from client.advice import command
from client.client import Client
from client.errors import UnreachableError
from client.name_matching import unknown_name_error
from commands.arguments import client_of, usage_error
from commands.client.attempts import Attempts
from commands.client.operations.monitor import new_executor, say
from commands.client.operations.plan_output import describe_moves, show_plan
from commands.terminal.questions import confirm
from commands.terminal.rows import warn
from common.exits import FAILED, OK
from common.listing import some_of
from common.quantities import duration_text, pluralize

INTERVAL_S: Final = 60.0


def run(options: argparse.Namespace) -> int:
    if options.interval is not None and not (options.watch and options.interval > 0):
        usage_error(options, "--interval needs --watch, and a duration above zero")
    with client_of(options) as client:
        attempts = Attempts()
        executor = new_executor(client, options, attempts)
        if not options.dry_run:
            executor.remove_throttles()
        found = executor.observe()
        if unknown := set(options.exclude) - found.layout.brokers.keys():
            raise unknown_name_error(str(min(unknown)), map(str, found.layout.brokers), "broker")
        if options.watch:
            _watch(client, executor, options)
        moves = _plan(client, found, options)
        if options.dry_run:
            if moves:
                say(f"This would move {describe_moves(moves, options)}.")
            return OK
        if moves or found.running:
            later = "Wait for the running moves, and then rebalance?"
            confirm(f"Move {describe_moves(moves, options)}?" if moves else later, options.yes)
        for _ in range(ROUNDS_MAX):
            has_waited = any(not missing_brokers(move, found.alive) for move in found.running.values())
            if (executor.run(found.layout, moves) and not has_waited) or attempts.code:
                after = apply_moves(_usable_layout(found, options.exclude), moves)
                return attempts.code or (FAILED if _unrelieved(after) else OK)
            say("Planning again, for the cluster as it is now.")
            found = executor.observe()
            moves = _plan(client, found, options)
    raise MoveError("The cluster keeps changing. Is another tool moving partitions?")


def _plan(client: Client, found: Observation, options: argparse.Namespace) -> Moves:
    layout = _usable_layout(found, options.exclude)
    moves = plan_rebalance(layout, options.tolerance)
    show_plan(client, layout, moves, options)
    after = apply_moves(layout, moves)
    _explain(found, after, options)
    if not moves:
        say("Nothing can move." if _unrelieved(after) else "Nothing has to move.")
    return moves


def _unrelieved(after: Layout) -> list[tuple[int, str]]:
    """Returns (broker, path) for each log directory that is full now, and whose disk would still exceed the usage limit
    after the planned moves. `after` is the replica layout after those moves.

    A directory is left out if it is cordoned, or would have no replicas.
    """
    return [
        (broker, path)
        for (broker, path), load in sorted(directory_loads(after).items())
        if (each := after.brokers[broker].directories[path]).is_full
        and load.replicas
        and each.free_bytes < 0
        and not each.is_cordoned
    ]


def _usable_layout(found: Observation, excluded: Collection[int]) -> Layout:
    """Returns the current replica layout, with two limits for the rebalance planner: the `excluded` brokers get no new
    replicas, and out-of-sync partitions do not move.

    Raises MoveError if a broker is down, has replicas, and is not in `excluded`. A rebalance without that broker would
    leave the cluster unbalanced once the broker returns.
    """
    layout = found.layout
    holding = {broker for each in layout.partitions.values() for broker in each.replicas}
    if down := sorted(holding - found.alive - set(excluded)):
        text = f"Broker {some_of(down)} is down. Start it"
        try:
            plan_decommission(layout, down)
        except PlanError:
            raise MoveError(f"{text}, or replace it with an empty node that has the same id") from None
        remove = command("cluster", "decommission", *map(str, down))
        raise MoveError(f"{text}, or rebuild its replicas elsewhere: `{remove}`")
    return pin(cordon(layout, excluded), found.out_of_sync)


def _explain(found: Observation, after: Layout, options: argparse.Namespace) -> None:
    """Prints everything that limits a rebalance plan, such as out-of-sync replicas and full or cordoned disks."""
    if lagging := sorted(found.out_of_sync - found.running.keys()):
        say(f"{pluralize(len(lagging), 'partition')} with replicas out of sync cannot move: {some_of(lagging)}.")
    if found.running:
        say(f"The plan assumes that the running moves of {some_of(sorted(found.running))} succeed.")
    if found.hidden_topics:
        warn(f"{pluralize(len(found.hidden_topics), 'topic')} cannot be balanced: this user lacks Describe.")
    unrelieved = _unrelieved(after)
    for broker, each in sorted(found.layout.brokers.items()):
        for path, directory in each.directories.items():
            if directory.is_offline:
                say(f"{path} on broker {broker} is offline.")
            elif directory.is_cordoned:
                undo = command("config", "unset", "broker", str(broker), "cordoned.log.dirs")
                say(f"{path} on broker {broker} is cordoned, so it is left as it is. To use it again: `{undo}`")
            elif (broker, path) in unrelieved:
                warn(
                    f"{path} on broker {broker} is full, and keeps replicas that no other disk can take now. Free "
                    "space, or add a disk or a broker."
                )
            elif directory.is_full:
                say(f"{path} on broker {broker} is full, so it gets no replicas and no leaders.")
            elif after.brokers[broker].directories[path].free_bytes < 0:
                limit = f"{options.max_disk_usage:.0%}"
                warn(f"{path} on broker {broker} gets no new replicas: its disk is above --max-disk-usage {limit}.")
    topology = after.build_topology()
    if crowded := [
        name
        for name, each in sorted(after.partitions.items())
        if topology.count_machines(each.replicas) < len(each.replicas)
    ]:
        say(f"{some_of(crowded)} will keep several replicas on one machine, because no other can take them now.")
    loads = broker_loads(after)
    sizes = {broker: loads[broker].bytes for broker, each in after.brokers.items() if each.accepts_replicas}
    if sizes:
        mean, fullest = sum(sizes.values()) / len(sizes), max(sizes, key=sizes.__getitem__)
        if sizes[fullest] - mean > max(options.tolerance * mean, MIN_BAND_BYTES):
            say(
                f"Broker {fullest} stays {sizes[fullest] / mean - 1:.0%} above the mean size: large partitions, racks, "
                "machines, disks or partitions that cannot move allow no better plan."
            )


def _watch(client: Client, executor: Executor, options: argparse.Namespace) -> NoReturn:
    interval_s = options.interval or INTERVAL_S
    confirm(f"Check every {duration_text(interval_s)}, and move partitions without asking again?", options.yes)
    policy = WatchPolicy(options.tolerance)
    last_state = ""
    needs_cleanup = False
    while True:
        try:
            found = executor.observe()
            layout = _usable_layout(found, options.exclude)
            if found.running:
                raise MoveError("Other moves are running")
            if needs_cleanup:
                executor.remove_throttles()
                needs_cleanup = False
            if moves := policy.check(layout):
                show_plan(client, layout, moves, options)
                say(f"Moving {describe_moves(moves, options)}.")
                executor.run(layout, moves)
                last_state = ""
            state = "Watching the cluster."
        except (UnreachableError, MoveError) as error:
            policy.skip()
            needs_cleanup = True
            state = f"Paused: {error}"
        if state != last_state:
            say(state)
        last_state = state
        time.sleep(interval_s)
