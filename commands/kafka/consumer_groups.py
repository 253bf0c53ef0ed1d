"""`kafka-consumer-groups`: list, describe and delete groups, and change their offsets.

As Kafka's tool does, it ends with 0 when the cluster has refused something, and prints a line that begins with
"Error:"; a command line that cannot be used ends with 1. Counterpart: ConsumerGroupCommand.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from client.client import Client
from client.errors import Refused
from client.escaping import escape
from client.groups import CONSUMER, delete_offsets, list_groups
from client.offsets import leaders
from commands.kafka.group_tool import COMMON, OF_OFFSETS, GroupTool, chosen, partitions_of
from commands.kafka.java_errors import exception, sentence
from commands.kafka.options import Option, Options, Parsed, Takes
from commands.kafka.tables import Column, lines, print_apart
from protocol.errors import ErrorCode
from protocol.patterns.re2 import compile_re2
from protocol.patterns.syntax import PatternError

OPTIONS: Final = Options(
    "kafka-consumer-groups",
    "This tool helps to list all consumer groups, describe a consumer group, delete consumer group info, "
    "or reset consumer group offsets.",
    (
        *COMMON,
        Option("type", "with --list show the type, and only groups of these", Takes.PERHAPS, "TYPE,..."),
        *OF_OFFSETS,
        Option("shift-by", "reset to so many records later, or earlier", Takes.NUMBER, "N"),
        Option("by-duration", "reset to so long ago, as P1DT12H", Takes.TEXT, "DURATION"),
        Option("validate-regex", "check an expression for subscriptions, without a cluster", Takes.TEXT, "REGEX"),
    ),
)
_STATES: Final = ("Dead", "CompletingRebalance", "PreparingRebalance", "Reconciling", "Stable", "Assigning", "Empty")
_TYPES: Final = ("Consumer", "Classic")
TOOL: Final = GroupTool(CONSUMER, OPTIONS, _STATES)


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    if options is None:
        return 0
    if TOOL.checked_action(options) == "validate-regex":
        _validate_regex(options.needed("validate-regex"))
        return 0
    return TOOL.run(options, _run)


def _run(client: Client, action: str, options: Parsed) -> None:
    match action:
        case "list":
            _list(client, options)
        case "describe":
            from commands.kafka.consumer_group_tables import describe

            describe(client, TOOL.named(client, options), options)
        case "delete":
            TOOL.delete(client, TOOL.named(client, options), ", ")
        case "reset-offsets":
            from commands.kafka.reset_offsets import reset

            reset(client, TOOL, TOOL.named(client, options), options)
        case "delete-offsets":
            _delete_offsets(client, options.needed("group"), options.values("topic"))


def _validate_regex(text: str) -> None:
    try:
        compile_re2(text)
    except PatternError as error:
        print(f"The regular expression `{escape(text)}` is invalid: {escape(str(error))}.")
    else:
        print(f"The regular expression `{escape(text)}` is valid.")


def _list(client: Client, options: Parsed) -> None:
    states = chosen(options.value("state"), _STATES, "state list", "states")
    types = chosen(options.value("type"), _TYPES, "types list", "types")
    groups = list_groups(client, states, types)
    has_type, has_state = options.has("type"), options.has("state")
    if not has_type and not has_state:
        for group in groups:
            print(escape(group.id))
        return
    width = max([15, *(len(escape(group.id)) for group in groups)]) + 10
    columns = [Column("GROUP", width)]
    columns += [Column("TYPE", 20)] if has_type else []
    columns += [Column("STATE", 20)] if has_state else []
    rows = [
        (group.id, *([group.type.capitalize()] if has_type else []), *([group.state] if has_state else []))
        for group in groups
    ]
    print(*lines(columns, rows), sep="\n")


def _delete_offsets(client: Client, group: str, topics: Sequence[str]) -> None:
    named = [partition for topic in topics if ":" in topic for partition in partitions_of(topic)]
    whole = [topic for topic in topics if ":" not in topic]
    there = leaders(client, whole)
    unknown = [topic for topic in whole if not any(partition.topic == topic for partition in there)]
    wanted = sorted({*named, *there})
    whole_error = 0
    try:
        codes = delete_offsets(client, group, wanted) if wanted else {}
    except Refused as error:
        whole_error = error.code
        codes = dict.fromkeys(wanted, error.code)
    if whole_error:
        print(f"\nError: {sentence(whole_error)}")
    elif any(codes.values()):
        print("\nError: Encountered some partition-level error, see the follow-up details.")
    else:
        print(f"Request succeeded for deleting offsets from group {escape(group)}.")
    rows: list[tuple[object, ...]] = [
        (*partition, f"Error: {exception(code)}" if code else "Successful") for partition, code in codes.items()
    ]
    missing = exception(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    rows += [(topic, None, f"Error: {missing}") for topic in unknown]
    print_apart(
        lines((Column("TOPIC", 15), Column("PARTITION", 10), Column("STATUS", 15, grows=False)), sorted(rows, key=str))
    )
