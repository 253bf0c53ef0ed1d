"""`kafka-groups`: lists groups of all types. Counterpart: GroupsCommand."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from client.groups import CLASSIC, CONSUMER, SHARE, STREAMS, Listing, list_all_groups
from commands.connecting.connection import open_client
from commands.kafka.options import BOOTSTRAP_SERVER, COMMAND_CONFIG, Option, Options, ParsedOptions, ValueMode
from common.escaping import escape

OPTIONS: Final = Options(
    "kafka-groups",
    "This tool helps to list groups of all types.",
    (
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Option("list", "list groups"),
        Option("group-type", "only groups of this type: classic, consumer, share or streams", ValueMode.TEXT, "TYPE"),
        Option("protocol", "only groups with this protocol type, such as connect", ValueMode.TEXT, "PROTOCOL"),
        Option("consumer", "only consumer groups, with the classic or the consumer protocol"),
        Option("share", "only share groups"),
        Option("streams", "only streams groups"),
    ),
)
WIDTH: Final = 20


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    if options is None:
        return 0
    _check(options)
    with open_client(options.needed("bootstrap-server"), options.value("command-config")) as client:
        groups = [each for each in list_all_groups(client) if _is_wanted(each, options)]
    rows = [(escape(each.id), each.type.capitalize(), escape(each.protocol)) for each in groups]
    width = max([WIDTH, *(len(cell) for row in rows for cell in row)])
    print(*(head.ljust(width) for head in ("GROUP", "TYPE", "PROTOCOL")))
    for row in rows:
        print(*(cell.ljust(width) for cell in row), "")
    return 0


def _check(options: ParsedOptions) -> None:
    if not options.has("list"):
        raise OPTIONS.usage("Command must include exactly one action: --list.")
    if (options.value("group-type") or CLASSIC).lower() not in (CLASSIC, CONSUMER, SHARE, STREAMS):
        raise OPTIONS.usage("--group-type must be a valid group type.")
    filters = [name for name in (CONSUMER, SHARE, STREAMS, "group-type", "protocol") if options.has(name)]
    if len(filters) > 1 and filters[0] != "group-type":
        raise OPTIONS.usage(f'Option "[{filters[0]}]" can\'t be used with option "[{filters[1]}]"')


def _is_wanted(group: Listing, options: ParsedOptions) -> bool:
    wanted = options.value("group-type") or next((name for name in (SHARE, STREAMS) if options.has(name)), group.type)
    return (
        group.type == wanted.lower()
        and options.value("protocol") in (None, group.protocol)
        and (group.is_of_consumers or not options.has(CONSUMER))
    )
