"""`kafka-consumer-groups`: lists, describes and deletes groups, and changes their offsets.

If the cluster rejects a request, the command prints an "Error:" line and exits with 0, like Kafka's tool. A usage error
exits with 1. Counterpart: ConsumerGroupCommand.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from client.client import Client
from client.groups import CONSUMER, list_groups
from commands.kafka.group_tool import COMMON, OF_OFFSETS, RELATIVE, TOPICS, GroupTool, chosen
from commands.kafka.options import Option, Options, ParsedOptions, ValueMode
from commands.kafka.tables import Column, lines
from common.escaping import escape
from protocol.patterns.re2 import compile_re2
from protocol.patterns.syntax import PatternError

OPTIONS: Final = Options(
    "kafka-consumer-groups",
    "This tool helps to list all consumer groups, describe a consumer group, delete consumer group info, "
    "or reset consumer group offsets.",
    (
        *COMMON,
        Option(
            "type",
            "with --list: show each group's type, and list only groups of the given types",
            ValueMode.PERHAPS,
            "TYPE,...",
        ),
        *OF_OFFSETS,
        *TOPICS,
        *RELATIVE,
        Option(
            "validate-regex", "validate a subscription regex, without connecting to a cluster", ValueMode.TEXT, "REGEX"
        ),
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


def _run(client: Client, action: str, options: ParsedOptions) -> None:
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
            from commands.kafka.delete_offsets import delete_and_report

            delete_and_report(client, options.needed("group"), options.values("topic"))


def _validate_regex(text: str) -> None:
    try:
        compile_re2(text)
    except PatternError as error:
        print(f"The regular expression `{escape(text)}` is invalid: {escape(str(error))}.")
    else:
        print(f"The regular expression `{escape(text)}` is valid.")


def _list(client: Client, options: ParsedOptions) -> None:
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
