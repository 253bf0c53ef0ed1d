"""`barnabas cluster reassign`: plans a reassignment, starts it with a throttle, and waits for it.

It can also list, wait for or cancel reassignments that are already running.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Collection, Mapping
from contextlib import suppress

from admin.balance import throttle
from admin.balance.layout import Move, Moves, PlanError
from admin.balance.observe import largest_sizes, running_moves
from admin.balance.reassignment import plan
from client.advice import command
from client.availability.admin_source import MIN_ISR, needed_in_sync
from client.broker_hosts import ask_hosts
from client.client import Client
from client.errors import ClientError, RefusedError
from client.log_dirs import Directory, describe_log_dirs
from client.name_matching import match_names
from client.reassignments import Reassignment, reassign, reassignments
from client.topics import Topic, all_topics
from commands.arguments import client_of, output_format, usage_error
from commands.client.attempts import Attempts
from commands.client.operations.monitor import wait
from commands.client.operations.nodes import known_brokers
from commands.client.operations.plan_output import MOVE_COLUMNS, move_row
from commands.terminal.questions import confirm
from commands.terminal.rows import Column, Row, show, warn
from common.exits import OK
from common.interrupts import cleanup_on_interrupt
from common.listing import some_of
from common.machines import Topology
from common.quantities import pluralize, size_text
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

_MOVING = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("replicas"),
    Column("adding"),
    Column("removing"),
)


def run(options: argparse.Namespace) -> int:
    begins = options.brokers is not None or options.replicas is not None
    if begins and (options.wait or options.cancel):
        usage_error(options, "--wait and --cancel are for a move that has begun: leave out --brokers and --replicas")
    if not begins and (options.dry_run or options.no_wait or options.throttle is not None):
        usage_error(options, "specify the brokers or the number of replicas: --brokers ID,..., or --replicas N")
    if options.replicas is not None and options.replicas < 1:
        usage_error(options, f"--replicas {options.replicas}: it must be at least 1")
    with client_of(options) as client:
        if begins:
            return _begin(client, options)
        if options.cancel:
            return _cancel(client, options)
        moving = reassignments(client)
        show(
            [_moving_row(partition, each) for partition, each in sorted(moving.items())],
            _MOVING,
            output_format(options),
        )
        attempts = Attempts()
        if options.wait:
            wait(client, running_moves(moving, _directories(client, moving)))
            _end_throttles(client, attempts, moving)
    return attempts.code


def _begin(client: Client, options: argparse.Namespace) -> int:
    topics = {topic.name: topic for topic in all_topics(client)}
    names = match_names(options.names, topics, "topic")
    moves = _plan_moves(client, [topics[name] for name in names], options)
    show([move_row(partition, move) for partition, move in moves.items()], MOVE_COLUMNS, output_format(options))
    _warn_of_held_up_writes(client, moves)
    if options.dry_run:
        return OK
    if not moves:
        print("Nothing has to move.", file=sys.stderr)
        return OK
    copies = sum(len(move.added) for move in moves.values())
    size = sum(move.copied_bytes for move in moves.values())
    sys.stdout.flush()
    confirm(
        f"Move {pluralize(len(moves), 'partition')}, and copy {pluralize(copies, 'replica')} with {size_text(size)}?",
        options.yes,
    )
    attempts = Attempts()
    refused = _start_moves(client, moves, options.throttle, attempts)
    if options.no_wait and options.throttle is not None:
        _print_resume_hint()
    if options.no_wait or len(refused) == len(moves):
        return attempts.code
    with cleanup_on_interrupt(lambda: _print_resume_hint("\n")):  # after the ^C
        wait(client, {partition: move for partition, move in moves.items() if partition not in refused})
    _end_throttles(client, attempts, {})
    return attempts.code


def _warn_of_held_up_writes(client: Client, moves: Moves) -> None:
    """Warns about topics that will reject acks=all writes until their new replicas have caught up.

    Such writes need min.insync.replicas replicas in sync, or all replicas if the partition has fewer than that. Adding
    replicas raises that requirement immediately, before the new replicas are in sync. For example, a topic with
    min.insync.replicas=2 that grows from one replica to three rejects writes until a second replica has caught up.
    """
    needed: dict[str, int] = {}
    with suppress(RefusedError):  # A reassignment does not require the DescribeConfigs permission.
        needed = needed_in_sync(client, {partition.topic for partition in moves})
    held_up = sorted(
        {
            partition.topic
            for partition, move in moves.items()
            if len(move.before) < min(needed.get(partition.topic, 1), len({*move.before, *move.after}))
        }
    )
    if held_up:
        lower = command("config", "set", "topic", names=[held_up[0], f"{MIN_ISR}=1"])
        warn(
            f"Until the copies are complete, nothing can be written with acks=all to {some_of(held_up)}: "
            f"{MIN_ISR} is above the number of replicas in sync. Lower it before, and reset it afterwards: `{lower}`"
        )


def _start_moves(client: Client, moves: Moves, rate: int | None, attempts: Attempts) -> Collection[TopicPartition]:
    """Sets the throttle, starts the reassignments, and returns the partitions that the cluster rejected.

    If all are rejected, the throttle is removed again.
    """
    unused = client.clone()

    def give_up() -> None:
        with unused.clone() as own:  # Ctrl-C can also interrupt this function.
            if moves.keys() & reassignments(own).keys():
                _print_resume_hint()
            _end_throttles(own, attempts, {})

    try:
        with cleanup_on_interrupt(give_up):
            if rate is not None:
                _end_throttles(client, attempts, {})  # left over from moves that no command waited for
                throttle.set_rate(client, {each: (move.before, move.added) for each, move in moves.items()}, rate)
            refused = reassign(client, {partition: move.after for partition, move in moves.items()})
    except ClientError:
        with suppress(ClientError):
            give_up()
        raise
    for partition, error in refused.items():
        attempts.fail(str(partition), error)
    if len(refused) == len(moves):
        _end_throttles(client, attempts, {})
    return refused


def _print_resume_hint(before: str = "") -> None:
    resume = command("cluster", "reassign", "--wait")
    text = f"The move continues in the background. `{resume}` waits for it to finish, and removes the throttle."
    print(f"{before}{text}", file=sys.stderr)


def _end_throttles(client: Client, attempts: Attempts, ended: Mapping[TopicPartition, Reassignment]) -> None:
    """Removes the throttles of finished reassignments. `ended` may include reassignments that other tools started."""
    copies = {
        partition: ([broker for broker in each.replicas if broker not in each.adding], each.adding)
        for partition, each in ended.items()
    }
    for broker in client.retry(lambda: throttle.end(client, reassignments(client), copies)):
        attempts.fail(f"broker {broker}", ClientError(throttle.why_left(broker)))


def _plan_moves(client: Client, topics: Collection[Topic], options: argparse.Namespace) -> Moves:
    present = {TopicPartition(topic.name, each.number): each.replicas for topic in topics for each in topic.partitions}
    moving = sorted(present.keys() & reassignments(client).keys())
    if moving:
        raise ClientError(f"{moving[0]} is already being reassigned: wait for that (--wait), or cancel it (--cancel)")
    racks = {node.id: node.rack for node in client.retry(client.view).nodes.values()}
    topology = Topology(racks, ask_hosts(client))
    try:
        planned = plan(present, known_brokers(client, options.brokers or ()), topology, options.replicas)
    except PlanError as error:
        raise ClientError(str(error)) from None
    sizes = largest_sizes(_directories(client, planned))
    return {
        partition: Move(list(present[partition]), after, sizes.get(partition, 0))
        for partition, after in planned.items()
    }


def _directories(client: Client, partitions: Collection[TopicPartition]) -> list[Directory]:
    """Returns the brokers' log directories, each listing its replicas of `partitions`.

    Brokers that do not respond are left out.
    """
    return describe_log_dirs(client, client.retry(client.view).nodes, partitions)[0]


def _cancel(client: Client, options: argparse.Namespace) -> int:
    moving = reassignments(client)
    names = set(match_names(options.names, {partition.topic for partition in moving}, "moving topic"))
    wanted = {partition: moving[partition] for partition in sorted(moving) if partition.topic in names}
    attempts = Attempts()
    refused = reassign(client, dict.fromkeys(wanted)) if wanted else {}
    for partition, error in refused.items():
        if error.code != ErrorCode.NO_REASSIGNMENT_IN_PROGRESS:  # It has just ended.
            attempts.fail(str(partition), error)
    _end_throttles(client, attempts, wanted)
    show([_moving_row(each, wanted[each]) for each in wanted if each not in refused], _MOVING, output_format(options))
    return attempts.code


def _moving_row(partition: TopicPartition, moving: Reassignment) -> Row:
    return {"topic": partition.topic, "partition": partition.partition, **moving._asdict()}
