"""`barnabas cluster`: operations on nodes and on the whole cluster.

Start with this module, which defines the command-line options. Each action is implemented in its own module.
"""

from __future__ import annotations

import argparse

from commands.arguments import Actions, add_action, add_actions, add_names
from commands.client.operations.balance_options import add_balance_actions, parse_ids
from commands.terminal.time_zone import saying_time_zone
from common.quantities import parse_duration, parse_size


def add(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    add_action(actions, "info", _run, "show the nodes, the quorum and the feature levels")
    health = add_action(actions, "health", _run, "show in one line whether the cluster is healthy (exit code 1 if not)")
    health.add_argument(
        "--wait",
        type=parse_duration,
        metavar="TIME",
        help="wait this long, such as 60s, for it to start and be healthy",
    )

    directories = add_action(actions, "dirs", _run, "show how full the log directories are")
    directories.add_argument("brokers", metavar="BROKER", type=int, nargs="*", help="the brokers (default: all)")

    scrub = add_action(
        actions,
        "scrub",
        _run,
        "read all segments now, repair damage and compare replicas (exit code 1 if a problem remains)",
    )
    scrub.add_argument("brokers", metavar="BROKER", type=int, nargs="*", help="the brokers (default: all)")
    scrub.add_argument(
        "--throttle", type=parse_size, metavar="SIZE", help="the maximum bytes per second for each broker, such as 50MB"
    )

    _add_connections(actions)
    _add_differences(actions)
    _add_audit(actions)
    _add_can_stop(actions)
    add_balance_actions(actions, _run)
    _add_reassign(actions)
    _add_controllers(actions)

    elect = add_action(actions, "elect", _run, "elect the preferred replicas as leaders", asks=True)
    add_names(elect, "topic", "the topics (default: all)", count="*")
    elect.add_argument(
        "--unclean",
        action="store_true",
        help="elect an out-of-sync replica if no other can lead (TOPIC or TOPIC:0,1): records that it lacks are lost",
    )

    unregister = add_action(actions, "unregister", _run, "unregister a node that is permanently gone", asks=True)
    unregister.add_argument("node", metavar="ID", type=int, help="its id")
    unregister.add_argument(
        "--controller", action="store_true", help="unregister the controller with this id, not the broker"
    )

    upgrade = add_action(
        actions, "upgrade", _run, "raise feature levels, once all nodes run the new release", asks=True
    )
    upgrade.add_argument(
        "levels",
        metavar="FEATURE=LEVEL",
        nargs="*",
        help="such as metadata.version=4.4 (default: all to the highest)",
    )
    upgrade.add_argument("--dry-run", action="store_true", help="only show the levels that would be raised")


def _add_connections(actions: Actions) -> None:
    connections = add_action(
        actions, "connections", _run, "list the connected applications (exit code 1 if a broker is missing)"
    )
    add_names(connections, "user", "only these users: names or patterns (default: all)", count="*")
    for option, text in (("--client-id", "client id"), ("--address", "IP address or network")):
        connections.add_argument(
            option, action="append", default=[], metavar="PATTERN", help=f"only this {text}; can be repeated"
        )
    connections.add_argument("--each", action="store_true", help="show a row for each connection")
    connections.add_argument(
        "--all", action="store_true", help="include the nodes, the administrators' tools and this command"
    )


def _add_differences(actions: Actions) -> None:
    differences = add_action(actions, "differences", _run, "print the records in which replicas differ (exit code 1)")
    keep = add_action(
        actions, "keep-replica", _run, "keep one side of replicas that differ, and set the other logs aside", asks=True
    )
    keep.add_argument("broker", metavar="BROKER", type=int, help="a broker of the side whose records are kept")
    for each in (differences, keep):
        add_names(each, "topic", "TOPIC or TOPIC:0,1 (default: all partitions that differ)", count="*")
    differences.add_argument(
        "-n", "--num", type=int, default=1, metavar="N", help="how many records of each side to print (default: 1)"
    )
    keep.add_argument("--dry-run", action="store_true", help="only check, and show the replicas that would be copied")
    keep.add_argument("--discard", action="store_true", help="delete records if a disk has no space to set them aside")


def _add_audit(actions: Actions) -> None:
    audit = add_action(actions, "audit", _run, "show who has changed what (exit code 1 if a node does not tell)")
    audit.add_argument(
        "--since",
        type=saying_time_zone("--since", _parse_time),
        metavar="TIME",
        help="only changes from this time on: 2026-01-31T09:30, or 2h",
    )
    audit.add_argument(
        "--until", type=saying_time_zone("--until", _parse_time), metavar="TIME", help="only changes before this time"
    )
    for names, metavar, text in (
        (["--user"], "NAME", "by this user, or by this person under sudo"),
        (["-t", "--topic"], "TOPIC", "of this topic, its ACLs and its schemas"),
        (["-g", "--group"], "GROUP", "of this group and its ACLs"),
        (["--address"], "ADDRESS", "from this IP address or network"),
    ):
        described = f"only changes {text}; can be a pattern, and be repeated"
        audit.add_argument(*names, action="append", default=[], metavar=metavar, help=described)
    audit.add_argument("--routine", action="store_true", help="include routine changes, such as Kafka Streams' purges")
    count = audit.add_mutually_exclusive_group()
    count.add_argument("-n", "--num", type=int, default=100, metavar="N", help="the newest N changes (default: 100)")
    count.add_argument("--all", action="store_true", help="all changes that the nodes have kept")


def _parse_time(text: str) -> int:
    from admin.offsets import parse_time_spec  # See `_run`.

    return parse_time_spec(text)


def _add_can_stop(actions: Actions) -> None:
    can_stop = add_action(actions, "can-stop", _run, "check that nodes can stop without an outage (exit code 1 if not)")
    can_stop.add_argument("nodes", metavar="ID", type=int, nargs="+", help="the nodes that would be down together")
    can_stop.add_argument("--wait", action="store_true", help="wait until they can")
    can_stop.add_argument(
        "--timeout", type=parse_duration, metavar="TIME", help="the limit of --wait, such as 10m (default: none)"
    )
    can_stop.add_argument(
        "--allow-single-replica", action="store_true", help="accept the downtime of partitions with one replica"
    )
    can_stop.add_argument(
        "--allow-min-isr-equals-replicas",
        action="store_true",
        help="accept that partitions which need all their replicas reject writes",
    )


def _add_reassign(actions: Actions) -> None:
    reassign = add_action(
        actions,
        "reassign",
        _run,
        "move partitions to other brokers, or show moving ones",
        asks=True,
    )
    add_names(reassign, "topic", "the topics (default: all)", count="*")
    reassign.add_argument(
        "--brokers",
        metavar="ID,...",
        type=parse_ids,
        help="spread the replicas over these brokers; as few as possible move",
    )
    reassign.add_argument("-r", "--replicas", type=int, metavar="N", help="the replication factor")
    reassign.add_argument(
        "--throttle",
        type=parse_size,
        metavar="SIZE",
        help="the maximum bytes per second for each broker, such as 50MB",
    )
    mode = reassign.add_mutually_exclusive_group()
    mode.add_argument("--dry-run", action="store_true", help="only show the replicas that would move")
    mode.add_argument("--no-wait", action="store_true", help="do not wait for the move to finish")
    mode.add_argument("--wait", action="store_true", help="wait for the move to finish, and remove its throttle")
    mode.add_argument("--cancel", action="store_true", help="cancel the move, and remove its throttle")


def _add_controllers(actions: Actions) -> None:
    add = add_action(
        actions,
        "add-controller",
        _run,
        "add a new controller, or one that has lost its disk, to the voters",
        asks=True,
    )
    add.add_argument(
        "controller",
        metavar="ID",
        type=int,
        nargs="?",
        help="its id; default: that of the node whose file --command-config names",
    )
    remove = add_action(actions, "remove-controller", _run, "remove a controller from the voters", asks=True)
    remove.add_argument("controller", metavar="ID", type=int, help="its id")
    for each in (add, remove):
        each.add_argument("--dry-run", action="store_true", help="only show the change")


def _run(options: argparse.Namespace) -> int:
    """Imports and runs the chosen action.

    The other actions are not imported. This keeps startup fast for `cluster health`, which health probes run often.
    """
    match options.action:
        case "info":
            from commands.client.operations.info import run
        case "health":
            from commands.client.operations.health import run
        case "can-stop":
            from commands.client.operations.can_stop import run
        case "dirs":
            from commands.client.operations.directories import run
        case "connections":
            from commands.client.operations.connections import run
        case "scrub":
            from commands.client.operations.scrub import run
        case "audit":
            from commands.client.operations.audit import run
        case "differences":
            from commands.client.operations.differences import run
        case "keep-replica":
            from commands.client.operations.keep_replica import run
        case "elect":
            from commands.client.operations.elect import run
        case "unregister":
            from commands.client.operations.unregister import run
        case "upgrade":
            from commands.client.operations.upgrade import run
        case "rebalance":
            from commands.client.operations.rebalance import run
        case "decommission":
            from commands.client.operations.decommission import run
        case "grow":
            from commands.client.operations.grow import run
        case "reassign":
            from commands.client.operations.reassign import run
        case "add-controller":
            from commands.client.operations.add_controller import run
        case "remove-controller":
            from commands.client.operations.remove_controller import run
    return run(options)
