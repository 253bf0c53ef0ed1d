"""`kafka-streams-groups`: list, describe and delete streams groups, and change their offsets.

Like the tool of Kafka 4.4, it cannot set offsets that do not exist yet; `barnabas group` can. It deletes an internal
topic only if the topic's name follows Kafka Streams' naming scheme.

Counterpart: StreamsGroupCommand.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from itertools import groupby
from typing import Final

from client.client import Client
from client.groups import EMPTY, STREAMS, Group, Tasks
from client.lag import describe_full_lag
from commands.kafka import internal_topics
from commands.kafka.delete_offsets import delete_and_report
from commands.kafka.group_tool import COMMON, OF_OFFSETS, RELATIVE, GroupTool
from commands.kafka.options import Option, Options, ParsedOptions, ValueMode
from commands.kafka.reset_offsets import committed_inputs, reset
from commands.kafka.tables import Column, lines
from common.escaping import escape

OPTIONS: Final = Options(
    "kafka-streams-groups",
    "This tool helps to list, describe, delete and manage the offsets of streams groups.",
    (
        *COMMON,
        *OF_OFFSETS,
        *RELATIVE,
        Option("input-topic", "a topic, or some of its partitions as TOPIC:0,1 (repeatable)", ValueMode.TEXT, "TOPIC"),
        Option("all-input-topics", "all source topics in which the group has offsets"),
        Option(
            "delete-internal-topic", "after a reset, delete this internal topic (repeatable)", ValueMode.TEXT, "TOPIC"
        ),
        Option("delete-all-internal-topics", "after a reset or with the group, delete its internal topics"),
    ),
    later="topology",
)
_STATES: Final = ("Stable", "Dead", "Empty", "Assigning", "Reconciling", "NotReady")
TOOL: Final = GroupTool(STREAMS, OPTIONS, _STATES, 1, "input-topic", "all-input-topics")
_GROUP: Final = Column("GROUP", 15)


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    return 0 if options is None else TOOL.run(options, _act)


def _act(client: Client, action: str, options: ParsedOptions) -> None:
    match action:
        case "list":
            TOOL.print_list(client, options)
        case "describe":
            for table in client.map(lambda name: _describe(client, name, options), TOOL.named(client, options)):
                print("".join(f"{line}\n" for line in table), end="")
        case "delete":
            _delete(client, TOOL.named(client, options), options)
        case "reset-offsets":
            _reset(client, options)
        case "delete-offsets":
            group, topics = options.needed("group"), options.values("input-topic")
            if options.has("all-input-topics"):
                topics = [f"{topic}:{number}" for topic, number in committed_inputs(client, group)]
            delete_and_report(client, group, topics)


def _delete(client: Client, groups: Sequence[str], options: ParsedOptions) -> None:
    # A deleted group has no topology any more.
    topics = internal_topics.of(client, groups) if options.has("delete-all-internal-topics") else {}
    deleted = [group for group in TOOL.delete(client, groups, "', '") if topics.get(group)]
    if cleared := internal_topics.delete(client, {group: topics[group] for group in deleted}):
        names = escape("', '".join(cleared))
        print(f"Deletion of associated internal topics of the streams groups ('{names}') was successful.")


def _reset(client: Client, options: ParsedOptions) -> None:
    for name in ("delete-all-internal-topics", "delete-internal-topic"):
        if options.has(name) and not options.has("execute"):
            raise OPTIONS.usage(f"Option [{name}] takes [execute] when [reset-offsets] is used.")
    groups = reset(client, TOOL, TOOL.named(client, options), options)
    if options.has("delete-all-internal-topics"):
        topics = internal_topics.of(client, groups)
    else:
        topics = {group: internal_topics.inferred(group, options.values("delete-internal-topic")) for group in groups}
    internal_topics.delete(client, topics)


def _describe(client: Client, name: str, options: ParsedOptions) -> list[str]:
    group, is_verbose = TOOL.described(client, name), options.has("verbose")
    if group.state == EMPTY:
        print(f"\nStreams group '{escape(group.id)}' has no active members.", file=sys.stderr)
    if options.has("state"):
        return _state(group, is_verbose)
    if options.has("members"):
        return _members(group, is_verbose) if group.members else []
    return _offsets(client, group, is_verbose)


def _offsets(client: Client, group: Group, is_verbose: bool) -> list[str]:
    rows = []
    for each in sorted(describe_full_lag(client, group), key=lambda each: each.partition):
        if each.member is not None or each.position is not None:
            offset, epoch = (None, -1) if each.position is None else each.position[:2]
            begin = each.start if offset is None else offset
            lag = None if each.end is None or begin is None else each.end - begin
            more = (offset, epoch if epoch >= 0 else None, each.end) if is_verbose else ()
            rows.append((group.id, *each.partition, *more, lag))
    heads = ("CURRENT-OFFSET", "LEADER-EPOCH", "LOG-END-OFFSET", "OFFSET-LAG")
    last = [Column(head, 15) for head in heads] if is_verbose else [Column("OFFSET-LAG")]
    return lines((_GROUP, Column("TOPIC", 15), Column("PARTITION", 10), *last), rows) if rows else []


def _state(group: Group, is_verbose: bool) -> list[str]:
    epochs = (Column("GROUP-EPOCH", 15), Column("TARGET-ASSIGNMENT-EPOCH", 25)) if is_verbose else ()
    columns = (
        _GROUP,
        Column("COORDINATOR (ID)", 25),
        Column("ASSIGNOR", 15),
        Column("STATE", 25),
        *epochs,
        Column("#MEMBERS"),
    )
    coordinator = f"{group.coordinator.address} ({group.coordinator.id})"
    told = (group.epoch, group.target_epoch)[: len(epochs)]
    return lines(columns, [(group.id, coordinator, group.assignor, group.state, *told, len(group.members))])


def _members(group: Group, is_verbose: bool) -> list[str]:
    assert group.topology is not None
    columns, rows = [Column("MEMBER", 15)], []
    if is_verbose:
        # Kafka's table has no space between the topology epoch and the member.
        epochs = Column("TARGET-ASSIGNMENT-EPOCH", 25), Column("TOPOLOGY-EPOCH", 14)
        columns = [*epochs, *columns, Column("MEMBER-PROTOCOL", 15), Column("MEMBER-EPOCH", 15)]
    for each in group.members:
        assert each.worker is not None
        who = (
            (group.target_epoch, group.topology.epoch, each.id, each.protocol, each.epoch) if is_verbose else (each.id,)
        )
        tasks = _tasks(each.worker.tasks, "") + (_tasks(each.worker.target, "TARGET-") if is_verbose else "")
        rows.append((group.id, *who, each.worker.process_id, each.client_id, tasks))
    return lines((_GROUP, *columns, Column("PROCESS", 15), Column("CLIENT-ID", 15), Column("ASSIGNMENTS")), rows)


def _tasks(tasks: Tasks, prefix: str) -> str:
    """Formats a streams member's tasks as Kafka's tool does: `ACTIVE: 0:[0,1]; 1:[0]; `."""
    text = ""
    for role, of_role in zip(("ACTIVE", "STANDBY", "WARMUP"), tasks, strict=True):
        text += f"{prefix}{role}: " if of_role else ""
        for subtopology, those in groupby(of_role, lambda task: task.subtopology):
            text += f"{subtopology}:[{','.join(str(task.partition) for task in those)}]; "
    return text
