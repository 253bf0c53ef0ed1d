"""`kafka-reassign-partitions`: proposes, starts, verifies and cancels partition reassignments. Counterpart:
ReassignPartitionsCommand.

`--generate` uses the planner of `barnabas cluster reassign`, which moves as few replicas as possible. Kafka's tool
instead places all replicas again at random. Throttles are set and cleared exactly as Kafka's tool does it, so a
reassignment that was started with one tool can be verified with the other.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final, Literal

import msgspec

from admin.balance import reassignment, throttle
from admin.balance.layout import PlanError
from client.broker_hosts import ask_hosts
from client.client import Client
from client.configs import BROKER, Resource, alter_configs
from client.errors import ClientError, RefusedError
from client.reassignments import reassign, reassignments
from client.topics import describe_topics, topic_names
from commands.connecting.connection import open_client
from commands.kafka.directory_moves import ANY, DirectoryMoves, current_directories
from commands.kafka.options import (
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    Option,
    Options,
    ParsedOptions,
    UsageError,
    ValueMode,
)
from commands.kafka.partition_files import (
    Int32,
    PartitionEntry,
    broker_ids,
    check_unique,
    joined,
    read_json,
    read_partitions,
)
from common.escaping import escape, escape_lines
from common.machines import Topology
from protocol.ids import TopicPartition
from protocol.throttled_replicas import DIRECTORY_RATE, RATES

OPTIONS: Final = Options(
    "kafka-reassign-partitions",
    "Moves replicas between brokers and log directories.",
    (
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Option("generate", "propose an assignment for --topics-to-move-json-file and --broker-list"),
        Option("execute", "start the moves of --reassignment-json-file"),
        Option("verify", "show their progress, and remove the throttles once they have ended"),
        Option("cancel", "cancel them"),
        Option("list", "list the moves in progress"),
        Option("topics-to-move-json-file", '{"topics": [{"topic": "orders"}]}', ValueMode.TEXT, "FILE"),
        Option("broker-list", "the brokers to assign the replicas to", ValueMode.TEXT, "ID,..."),
        Option("disable-rack-aware", "ignore racks"),
        Option("reassignment-json-file", "an assignment, as --generate prints it", ValueMode.TEXT, "FILE"),
        Option("additional", "start even if other moves are in progress, or change their throttle"),
        Option("throttle", "throttle moves between brokers, in bytes per second", ValueMode.NUMBER, "RATE"),
        Option(
            "replica-alter-log-dirs-throttle",
            "throttle moves between log directories, in bytes per second",
            ValueMode.NUMBER,
            "RATE",
        ),
        Option("preserve-throttles", "keep the throttles with --verify and --cancel"),
        Option("disallow-replication-factor-change", "reject moves that change the number of replicas"),
        Option("timeout", "how long to wait for moves between log directories to start", ValueMode.NUMBER, "MS"),
    ),
    later="bootstrap-controller",
)
Assignment = Mapping[TopicPartition, Sequence[int]]


class _Target(PartitionEntry):
    replicas: list[Int32]
    log_dirs: list[str] | None = None


class _Topic(msgspec.Struct):
    topic: str


class _TopicFile(msgspec.Struct):
    topics: list[_Topic]
    version: Literal[1] = 1


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    if options is None:
        return 0
    actions: dict[str, Callable[[Client, ParsedOptions], None]] = {
        "generate": _generate,
        "execute": _execute,
        "verify": _verify,
        "cancel": _cancel,
        "list": _list,
    }
    chosen = [action for name, action in actions.items() if options.has(name)]
    if len(chosen) != 1:
        raise UsageError(f"Command must include exactly one action: {', '.join(f'--{name}' for name in actions)}")
    with open_client(options.needed("bootstrap-server"), options.value("command-config")) as client:
        try:
            chosen[0](client, options)
        except (ClientError, PlanError) as error:
            print(escape_lines(f"Error: {error}"))  # Kafka's tool writes errors to standard output.
            return 1
    return 0


def _generate(client: Client, options: ParsedOptions) -> None:
    topics = [each.topic for each in read_json(options.needed("topics-to-move-json-file"), _TopicFile).topics]
    brokers = broker_ids(options.needed("broker-list"))
    check_unique(topics, "List of topics to reassign contains duplicate entries")
    check_unique(brokers, "Broker list contains duplicate entries")
    nodes = client.retry(client.view).nodes
    brokers = [each for each in brokers if each in nodes]  # Like Kafka's tool, it proposes only running brokers.
    racks = {} if options.has("disable-rack-aware") else {each: nodes[each].rack for each in brokers}
    if any(racks.values()) and not all(racks.values()):
        raise ClientError("Not all brokers have rack information. Add --disable-rack-aware to ignore racks.")
    current = _assignment(client, topics)
    proposed = {**current, **reassignment.plan(current, brokers, Topology(racks, ask_hosts(client)))}
    print(f"Current partition replica assignment\n{_as_json(current, current_directories(client, current))}\n")
    print(f"Proposed partition reassignment configuration\n{_as_json(proposed, {})}")


def _execute(client: Client, options: ParsedOptions) -> None:
    targets, moves = _read_targets(client, options)
    running = reassignments(client)
    if running and not options.has("additional"):
        raise ClientError(
            "Cannot execute because there is an existing partition assignment. Use --additional to start this one too, "
            "or to change the throttle."
        )
    if unknown := sorted(set().union(*targets.values()).difference(client.retry(client.view).nodes)):
        raise ClientError(f"Unknown broker id {unknown[0]}")
    known = _assignment(client, sorted({name.topic for name in targets}))
    if missing := [name for name in targets if name not in known]:
        raise ClientError(f"Unable to find partition: {joined(missing)}")
    current = {name: known[name] for name in targets}
    print(f"Current partition replica assignment\n\n{_as_json(current, current_directories(client, current))}\n")
    print("Save this to use as the --reassignment-json-file option during rollback")

    copies = {name: (set(each.replicas) - set(each.adding), set(each.adding)) for name, each in running.items()}
    for name, replicas in targets.items():
        sources = copies[name][0] if name in copies else set(current[name])
        copies[name] = (sources, set(replicas) - sources)
    _set_throttles(client, options, copies, moves.brokers)
    keeps = options.has("disallow-replication-factor-change")
    _check(reassign(client, targets, keeps_replication_factor=keeps), "reassigning")
    print(f"Successfully started partition {_plural('reassignment', targets)} for {escape(joined(targets))}")
    moves.start()


def _set_throttles(client: Client, options: ParsedOptions, copies: throttle.Copies, moving: Collection[int]) -> None:
    rate, directory_rate = (int(options.value(name) or -1) for name in ("throttle", "replica-alter-log-dirs-throttle"))
    if rate >= 0 or directory_rate >= 0:
        print(
            "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is "
            "removed."
        )
    if rate >= 0:
        throttle.set_lists(client, copies, [])
        copying = {broker for both in copies.values() for each in both for broker in each}
        throttle.set_rates(client, sorted(copying.intersection(client.retry(client.view).nodes)), RATES, rate)
        print(f"The inter-broker throttle limit was set to {rate} B/s")
    if directory_rate >= 0:
        throttle.set_rates(client, moving, [DIRECTORY_RATE], directory_rate)
        print(f"The replica-alter-dir throttle limit was set to {directory_rate} B/s")


def _verify(client: Client, options: ParsedOptions) -> None:
    targets, moves = _read_targets(client, options)
    running = reassignments(client)
    current = _assignment(client, sorted({name.topic for name in targets}.intersection(topic_names(client))))
    print("Status of partition reassignment:")
    for name, replicas in targets.items():
        if name in running:
            line = f"Reassignment of partition {name} is still in progress."
        elif current.get(name) == replicas:
            line = f"Reassignment of partition {name} is completed."
        else:
            line = (
                f"There is no active reassignment of partition {name}, but replica set is "
                f"{joined(current.get(name, ()))} rather than {joined(replicas)}."
            )
        print(escape(line))
    lines, is_moving = moves.progress()
    print(escape_lines("\n".join(lines)))
    if not running and not is_moving:
        _clear_throttles(client, options, targets)


def _cancel(client: Client, options: ParsedOptions) -> None:
    targets, moves = _read_targets(client, options)
    active = sorted(reassignments(client).keys() & targets)
    if active:
        _check(reassign(client, dict.fromkeys(active)), "cancelling")
        print(f"Successfully cancelled partition {_plural('reassignment', active)} for: {escape(joined(active))}")
    else:
        print("None of the specified partition reassignments are active.")
    if not moves.cancel():
        print("None of the specified partition moves are active.", end="")
    _clear_throttles(client, options, targets)


def _list(client: Client, _: ParsedOptions) -> None:
    running = reassignments(client)
    print("Current partition reassignments:" if running else "No partition reassignments found.")
    for name, each in sorted(running.items()):
        parts = {"replicas": each.replicas, "adding": each.adding, "removing": each.removing}
        print(escape(f"{name}:"), *(f"{label}: {joined(ids)}." for label, ids in parts.items() if ids))


def _clear_throttles(client: Client, options: ParsedOptions, targets: Assignment) -> None:
    if options.has("preserve-throttles"):
        return
    brokers, topics = sorted(client.retry(client.view).nodes), sorted({name.topic for name in targets})
    print(f"Clearing broker-level throttles on {_plural('broker', brokers)} {joined(brokers)}")
    keys = [*RATES, DIRECTORY_RATE]
    client.map_by_key(lambda broker: alter_configs(client, Resource(BROKER, str(broker)), {}, keys), brokers)
    print(f"Clearing topic-level throttles on {_plural('topic', topics)} {escape(joined(topics))}")
    throttle.remove_lists(client, set(topics).intersection(topic_names(client)))


def _read_targets(client: Client, options: ParsedOptions) -> tuple[dict[TopicPartition, list[int]], DirectoryMoves]:
    entries = read_partitions(options.needed("reassignment-json-file"), _Target)
    if not entries:
        raise ClientError("Partition reassignment list cannot be empty")
    paths: dict[tuple[TopicPartition, int], str] = {}
    for name, each in entries.items():
        if not each.replicas:
            raise ClientError(f"Partition replica list cannot be empty: {name}")
        check_unique(each.replicas, f"The replicas of {name} contain duplicate entries")
        directories = [ANY] * len(each.replicas) if each.log_dirs is None else each.log_dirs
        if len(directories) != len(each.replicas):
            raise ClientError(f"{name} has {len(each.replicas)} replicas, but {len(directories)} log_dirs")
        paths |= {(name, broker): path for broker, path in zip(each.replicas, directories, strict=True) if path != ANY}
    moves = DirectoryMoves(client, paths, int(options.value("timeout") or 10_000) / 1000)
    return {name: each.replicas for name, each in entries.items()}, moves


def _assignment(client: Client, topics: Sequence[str]) -> dict[TopicPartition, list[int]]:
    found = describe_topics(client, topics)
    return {TopicPartition(topic.name, each.number): each.replicas for topic in found for each in topic.partitions}


def _as_json(assignment: Assignment, paths: Mapping[tuple[TopicPartition, int], str]) -> str:
    partitions = [
        {
            "topic": name.topic,
            "partition": name.partition,
            "replicas": replicas,
            "log_dirs": [paths.get((name, broker), ANY) for broker in replicas],
        }
        for name, replicas in sorted(assignment.items())
    ]
    return json.dumps({"version": 1, "partitions": partitions}, separators=(",", ":"))


def _check(refused: Mapping[TopicPartition, RefusedError], doing: str) -> None:
    if refused:
        lines = (f"{name}: {error}" for name, error in sorted(refused.items()))
        raise ClientError("\n".join([f"Error {doing} partition(s):", *lines]))


def _plural(word: str, items: Collection[object]) -> str:
    return word if len(items) == 1 else f"{word}s"
