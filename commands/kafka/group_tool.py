"""The parts that `kafka-consumer-groups`, `kafka-share-groups` and `kafka-streams-groups` have in common."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from client.any_group import describe_of_type
from client.client import Client
from client.errors import ClientError, RefusedError
from client.groups import CONSUMER, Group, Listing, delete_group, list_all_groups, list_groups
from client.settings import Settings
from commands.connecting.connection import open_client
from commands.kafka.java_errors import exception
from commands.kafka.options import (
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    Option,
    Options,
    ParsedOptions,
    UsageError,
    ValueMode,
)
from commands.kafka.tables import Column, lines
from common.escaping import escape
from common.quantities import is_whole_number
from protocol.ids import TopicPartition

TIMEOUT_S: Final = 30.0
SCENARIOS: Final = (
    *("to-current", "to-latest", "by-duration", "to-datetime", "from-file", "shift-by", "to-offset", "to-earliest"),
)
COMMON: Final = (
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    Option("list", "list groups"),
    Option("describe", "show offsets, lag and members of groups"),
    Option("delete", "delete groups without members"),
    Option("group", "the group (repeatable)", ValueMode.TEXT, "GROUP"),
    Option("all-groups", "all groups"),
    Option("offsets", "describe offsets (the default)"),
    Option("members", "describe members"),
    Option(
        "state",
        "describe the state; with --list: show each group's state, and list only groups in the given states",
        ValueMode.PERHAPS,
        "STATE,...",
    ),
    Option("verbose", "show more details"),
    Option("timeout", "how long to wait for the cluster (30000)", ValueMode.NUMBER, "MS"),
)
OF_OFFSETS: Final = (
    Option("reset-offsets", "set the offsets of groups without members"),
    Option("delete-offsets", "delete the offsets of a group in topics"),
    Option("to-earliest", "reset to the first record"),
    Option("to-latest", "reset to the end"),
    Option("to-current", "keep the group's offsets"),
    Option("to-offset", "reset to an offset", ValueMode.NUMBER, "OFFSET"),
    Option("to-datetime", "reset to a time, as 2026-01-31T09:30:00.000", ValueMode.TEXT, "TIME"),
    Option("from-file", "reset to the offsets in a file, as --export prints it", ValueMode.TEXT, "FILE"),
    Option("dry-run", "only show the new offsets"),
    Option("execute", "set it"),
    Option("export", "print offsets as CSV"),
)
TOPICS: Final = (
    Option("topic", "a topic, or some of its partitions as TOPIC:0,1 (repeatable)", ValueMode.TEXT, "TOPIC"),
    Option("all-topics", "all topics in which the group has offsets"),
)
RELATIVE: Final = (
    Option("shift-by", "shift the offsets forward or back", ValueMode.NUMBER, "N"),
    Option("by-duration", "reset to this long ago, as P1DT12H", ValueMode.TEXT, "DURATION"),
)
_ACTIONS: Final = ("list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex")
_FITTING: Final = {
    "group": ("describe", "delete", "reset-offsets", "delete-offsets"),
    "all-groups": ("describe", "delete", "reset-offsets"),
    "topic": ("reset-offsets", "delete-offsets"),
    "all-topics": ("reset-offsets",),
    "input-topic": ("reset-offsets", "delete-offsets"),
    "all-input-topics": ("reset-offsets", "delete-offsets"),
    "delete-internal-topic": ("reset-offsets",),
    "delete-all-internal-topics": ("reset-offsets", "delete"),
    "members": ("describe",),
    "offsets": ("describe",),
    "state": ("describe", "list"),
    "type": ("list",),
    "verbose": ("describe",),
    **dict.fromkeys((*SCENARIOS, "dry-run", "execute", "export"), ("reset-offsets",)),
}


class GroupTool(NamedTuple):
    type: str
    options: Options
    states: Sequence[str]
    failure_code: int = 0
    """The tool's exit code when a request to the cluster fails."""
    topic_option: str = "topic"
    all_topics_option: str = "all-topics"

    def has_topics(self, options: ParsedOptions) -> bool:
        return options.has(self.topic_option) or options.has(self.all_topics_option)

    def checked_action(self, options: ParsedOptions) -> str:
        usage = self.options.usage
        known = [action for action in _ACTIONS if any(each.name == action for each in self.options.all)]
        actions = [action for action in known if options.has(action)]
        if len(actions) != 1:
            raise usage(f"Command must include exactly one action: {', '.join(f'--{action}' for action in known)}")
        (action,) = actions
        if action != "validate-regex":
            options.needed("bootstrap-server")
        has_group, all_groups = options.has("group"), options.has("all-groups")
        if action not in ("list", "validate-regex") and not has_group and not all_groups:
            raise usage(f"Option [{action}] takes one of these options: [group], [all-groups]")
        if has_group and all_groups:
            raise usage('Option "[group]" can\'t be used with option "[all-groups]"')
        for option, fitting in _FITTING.items():
            if options.has(option) and action not in fitting:
                raise usage(f'Option "[{option}]" can\'t be used with option "[{action}]"')
        if action == "describe" and sum(map(options.has, ("members", "offsets", "state"))) > 1:
            raise usage("Option [describe] takes at most one of these options: [members], [offsets], [state]")
        if action == "delete-offsets" and not self.has_topics(options):
            raise usage(f"Option [delete-offsets] takes the following options: [{self.topic_option}], [group]")
        return action

    def run(self, options: ParsedOptions, act: Callable[[Client, str, ParsedOptions], None]) -> int:
        """Validates the command line, connects to the cluster, and calls `act`. Returns the exit code.

        `act` receives the client, the action that the command line selects (such as `list`), and the options.
        """
        action, timeout_ms = self.checked_action(options), options.number("timeout")
        settings = Settings(
            api_timeout_s=TIMEOUT_S if timeout_ms is None else timeout_ms / 1000,
            has_fixed_deadlines=timeout_ms is not None,
        )
        with open_client(options.needed("bootstrap-server"), options.value("command-config"), settings) as client:
            try:
                act(client, action, options)
            except ClientError as error:
                print(f"\nError: Executing {self.type} group command failed due to {escape(str(error))}")
                return self.failure_code
        return 0

    def listed(self, client: Client, states: Collection[str] = ()) -> list[Listing]:
        if self.type == CONSUMER:
            return list_groups(client, states)
        return [each for each in list_all_groups(client, states) if each.type == self.type]

    def named(self, client: Client, options: ParsedOptions) -> list[str]:
        if options.has("all-groups"):
            return [group.id for group in self.listed(client)]
        return list(dict.fromkeys(options.values("group")))

    def print_list(self, client: Client, options: ParsedOptions) -> None:
        groups = self.listed(client, chosen(options.value("state"), self.states, "state list", "states"))
        if options.has("state"):
            print(*lines((Column("GROUP", 15), Column("STATE")), [(each.id, each.state) for each in groups]), sep="\n")
        else:
            print("".join(f"{escape(each.id)}\n" for each in groups), end="")

    def described(self, client: Client, name: str) -> Group:
        try:
            return describe_of_type(client, name, self.type)
        except RefusedError as error:
            raise ClientError(exception(error.code, str(error))) from error

    def delete(self, client: Client, groups: Collection[str], separator: str) -> list[str]:
        """Deletes groups, prints the result, and returns the ids of the deleted groups.

        `separator` goes between the group ids in the printed result. `kafka-share-groups` deletes only share groups,
        and `kafka-streams-groups` only streams groups. Both report any other group as a failure.
        """
        own = groups if self.type == CONSUMER else {each.id for each in self.listed(client)}
        failed = {group: f"Group '{group}' is not a {self.type} group." for group in groups if group not in own}
        outcomes = client.map_outcomes(partial(delete_group, client), [each for each in groups if each in own])
        for group, error in outcomes.items():
            if error is not None:
                failed[group] = exception(error.code) if isinstance(error, RefusedError) else str(error)
        deleted = [each for each in groups if each not in failed]
        self._report(escape(separator.join(deleted)), failed)
        return deleted

    def _report(self, deleted: str, failed: Mapping[str, str]) -> None:
        if not failed:
            print(f"Deletion of requested {self.type} groups ('{deleted}') was successful.")
            return
        print(f"\nError: Deletion of some {self.type} groups failed:")
        for group, why in failed.items():
            print(f"* Group '{escape(group)}' could not be deleted due to: {escape(why)}")
        if deleted:
            print(f"\nThese {self.type} groups were deleted successfully: '{deleted}'")


def chosen(text: str | None, known: Sequence[str], what: str, which: str) -> list[str]:
    """Parses a comma-separated list of names, each of which must be in `known`. Case is ignored.

    Raises UsageError for any other name. `what` and `which` are words for the error message. With "state list" and
    "states", the message is `Invalid state list 'x'. Valid states are: ...`.
    """
    if text is None:
        return []
    by_name = {name.lower(): name for name in known}
    names = [name.strip().lower() for name in text.split(",")]
    if not all(name in by_name for name in names):
        raise UsageError(f"Invalid {what} '{escape(text)}'. Valid {which} are: {', '.join(known)}")
    return [by_name[name] for name in names]


def partitions_of(text: str) -> list[TopicPartition]:
    """Parses `topic:0,1` into partitions. Raises UsageError for an invalid partition number."""
    topic, _, numbers = text.partition(":")
    partitions: list[TopicPartition] = []
    for number in numbers.split(","):
        if not is_whole_number(number):
            raise UsageError(f"Invalid partition '{escape(number)}' specified in topic arg '{escape(text)}'")
        partitions.append(TopicPartition(topic, int(number)))
    return partitions
