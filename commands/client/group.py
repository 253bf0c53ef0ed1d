"""`barnabas group`: groups of all types and their offsets."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence

from admin.offsets import (
    HELP,
    move_offsets,
    offsets_of_group,
    parse_offset_spec,
    parse_time_spec,
    require_empty_group,
    resolve_offsets,
)
from client.client import Client
from client.coordinators import list_completely
from client.errors import ClientError, check
from client.groups import CLASSIC, SHARE, STREAMS, Group, Listing, Member, delete_group, list_all_groups
from client.name_matching import UnknownNameError, did_you_mean, is_pattern, match_names
from client.offsets import Offsets, leaders, within_log
from client.partial_reader import PartialReader
from client.time_lag import describe_time_lag
from commands.arguments import add_action, add_actions, client_of, output_format, wanted_states
from commands.client.attempts import Attempts
from commands.client.group_progress import PROGRESS_COLUMNS, progress_fields
from commands.client.partitions import partitions_in
from commands.offset_file import offsets_for, read_offsets
from commands.terminal.questions import confirm, describe_names
from commands.terminal.rows import Column, OutputMode, Row, show, show_details, warn
from common.exits import FAILED, OK
from common.listing import some_of
from common.quantities import pluralize
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC

_NAMES = "a name, or a pattern such as 'order*'"
_STATES = (
    *("Empty", "Stable", "PreparingRebalance", "CompletingRebalance"),
    *("Assigning", "Reconciling", "NotReady", "Dead"),
)
_OF_TOPICS = "only in this topic, or in some of its partitions as TOPIC:0,1 (repeatable)"


def add(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)

    listing = add_action(actions, "list", _run_list, "list consumer, share and streams groups")
    listing.add_argument("names", metavar="GROUP", nargs="*", help=f"{_NAMES} (default: all)")
    listing.add_argument(
        "--state", metavar="STATE", action="append", default=[], help="only in this state (repeatable)"
    )
    listing.add_argument(
        "--type",
        choices=("classic", "consumer", "share", "streams"),
        action="append",
        default=[],
        help="only of this type (repeatable)",
    )
    listing.add_argument(
        "--all", action="store_true", help="include groups that read no topics, such as Kafka Connect's"
    )

    describe = add_action(
        actions,
        "describe",
        _run_describe,
        "show offsets, lag and members of groups",
    )
    describe.add_argument("names", metavar="GROUP", nargs="+", help=_NAMES)

    seek = add_action(actions, "seek", _run_seek, "set the offsets of a group", aliases=["reset"], asks=True)
    seek.add_argument("name", metavar="GROUP", help="a group without members, or a new one")
    where = seek.add_mutually_exclusive_group(required=True)
    where.add_argument("--to", type=parse_offset_spec, metavar="PLACE", help=HELP)
    where.add_argument("--by", type=int, metavar="N", help="shift the offsets by N records, which may be negative")
    where.add_argument(
        "--from-file", metavar="FILE", help="the offsets in a file, as `export` or Kafka's tools write it"
    )
    seek.add_argument("-t", "--topic", dest="topics", metavar="TOPIC", action="append", default=[], help=_OF_TOPICS)
    _add_change_options(seek)

    delete = add_action(actions, "delete", _run_delete, "delete groups with their offsets", asks=True)
    delete.add_argument("names", metavar="GROUP", nargs="+", help=_NAMES)

    forget = add_action(
        actions, "delete-offsets", _run_delete_offsets, "delete the offsets of a group in topics", asks=True
    )
    forget.add_argument("name", metavar="GROUP", help="the group")
    forget.add_argument(
        "-t", "--topic", dest="topics", metavar="TOPIC", action="append", required=True, help=_OF_TOPICS
    )

    export = add_action(actions, "export", _run_export, "print the offsets of groups, for `import`")
    export.add_argument("names", metavar="GROUP", nargs="*", help=f"{_NAMES} (default: all)")

    importing = add_action(actions, "import", _run_import, "set offsets of groups from a file", asks=True)
    importing.add_argument("file", metavar="FILE", help="a file with the output of `export`")
    importing.add_argument("names", metavar="GROUP", nargs="*", help="only these groups (default: all in the file)")
    importing.add_argument("--as", dest="other", metavar="GROUP", help="set them for this group instead")
    _add_change_options(importing)

    replay = add_action(actions, "replay", _run_replay, "send a queue's dead letters back to their topics", asks=True)
    replay.add_argument("name", metavar="GROUP", help="a share group with a dead letter topic")
    times = "such as 2h (two hours ago), 2026-01-31T09:30 or @MILLISECONDS"
    replay.add_argument(
        "--since", type=parse_time_spec, metavar="TIME", help=f"only letters from this time on, {times}"
    )
    replay.add_argument("--until", type=parse_time_spec, metavar="TIME", help="only letters before this time")
    replay.add_argument("--dry-run", action="store_true", help="only show what would be sent")


def _add_change_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--share", action="store_true", help="a group that does not exist yet becomes a share group")
    parser.add_argument("--dry-run", action="store_true", help="only show the new offsets")


_LIST_COLUMNS = (
    Column("group"),
    Column("state", drop_order=8),
    Column("type", drop_order=1),
    Column("lag", is_number=True),
    *PROGRESS_COLUMNS,
)


def _run_list(options: argparse.Namespace) -> int:
    wanted, form = wanted_states(options, _STATES), output_format(options)
    with client_of(options) as client:
        reader = PartialReader(client)
        groups = _find_groups(client, options.names, reader, with_others=options.all)
        time_lags = reader.time_lags()
        # A broker that has just timed out would delay the table again.
        lags = _format_lags(client) if groups and form is OutputMode.TABLE and not reader.failed_brokers else {}
    rows = (
        {"group": name, "state": group.state, "type": group.type, **progress_fields(time_lags.get(name))}
        | ({"lag": lags[name]} if name in lags else {})
        for name, group in groups.items()
        if (not wanted or group.state.lower() in wanted) and (not options.type or group.type in options.type)
    )
    show(rows, _LIST_COLUMNS, form)
    return OK if reader.is_complete else FAILED


def _format_lags(client: Client) -> dict[str, str]:
    """Returns the lag of each group for which it is known, with a few requests to each broker."""
    from admin.diagnosis.rates import rates
    from admin.diagnosis.sampler import ClusterSampler

    sampler = ClusterSampler(client, time.monotonic, groups_at_once=sys.maxsize)
    groups = rates(None, sampler.sample(), sampler.snapshot.topics).groups
    return {
        each.group: f"{'at least ' * (not each.lag_is_whole)}{each.lag}"
        for each in groups
        if each.lag or each.lag_is_whole
    }


def _lag_text(row: Row) -> str:
    """Formats a group's total lag for a table.

    If the lag of some partitions is unknown, the text reads `at least N`.
    """
    if row["lag_is_whole"]:
        return str(row["lag"])
    partitions = row["partitions"]
    assert isinstance(partitions, list)
    if not partitions:
        return "unknown: no committed offsets"
    unknown = sum(each["lag"] is None for each in partitions)
    return f"at least {row['lag']}; not known in {pluralize(unknown, 'partition')}"


_GROUP = (Column("group"), Column("state"), Column("assignor"), Column("coordinator"))
_FACTS = (*_GROUP, Column("lag", of_row=_lag_text))
_TYPE = Column("type")
_MEMBER_ID = Column("member", min_width=13)
_MEMBER = (_MEMBER_ID, Column("instance"), Column("client", min_width=13, drop_order=3), Column("host", drop_order=4))
_COUNT = Column("partitions", is_number=True)
_LAG = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("offset", is_number=True, drop_order=5),
    Column("end_offset", is_number=True, drop_order=3),
    Column("lag", is_number=True),
)
_PARTITIONS = (*_LAG, _MEMBER_ID._replace(drop_order=4), *PROGRESS_COLUMNS)
_TASKS = ("active", "standby", "warmup")
_TABLES: Mapping[object, tuple[Sequence[Column], Sequence[Column], Sequence[Column]]] = {
    None: ((*_FACTS, *PROGRESS_COLUMNS), (*_MEMBER, Column("protocol", drop_order=1), _COUNT), _PARTITIONS),
    CLASSIC: ((*_GROUP, _TYPE, Column("protocol")), _MEMBER, ()),
    SHARE: ((*_FACTS, _TYPE), (_MEMBER[0], *_MEMBER[2:], _COUNT), (*_LAG, Column("members", is_number=True))),
    STREAMS: (
        (*_FACTS, _TYPE, Column("topology_epoch"), Column("missing_topics"), *PROGRESS_COLUMNS),
        (*_MEMBER, *(Column(f"{role}_tasks", min_width=10) for role in _TASKS)),
        _PARTITIONS,
    ),
}
"""The columns of three tables (summary, members, partitions) for each group type. Consumer groups use the key None."""


def _run_describe(options: argparse.Namespace) -> int:
    form = output_format(options)
    with client_of(options) as client:
        reader = PartialReader(client)
        names = _find_groups(client, options.names, reader)
        may_lack_groups = not reader.is_complete and any(
            is_pattern(each) or each not in names for each in options.names
        )
        for index, row in enumerate(client.map(lambda name: _group_row(client, name, reader), names)):
            facts, members, partitions = _TABLES[row.get("type")]
            if index and form is OutputMode.TABLE:
                print()
            show_details([row], facts, {"members": members, "partitions": partitions}, form)
    return FAILED if may_lack_groups else OK


def _group_row(client: Client, name: str, reader: PartialReader) -> Row:
    from client.any_group import find_group
    from client.lag import describe_full_lag, sum_lag

    group = find_group(client, name)
    if group is None:
        raise UnknownNameError(f"Group {name} no longer exists")
    reach = describe_full_lag(client, group, reader)
    total, time_lag = sum_lag(group, reach), describe_time_lag(client, group)
    return {
        "group": name,
        "state": group.state,
        "assignor": group.assignor or None,
        "coordinator": f"{group.coordinator.id} ({group.coordinator.address})",
        "lag": total.records,
        "lag_is_whole": total.is_whole,
        **progress_fields(time_lag),
        **_type_fields(group),
        "members": [_member_row(member) for member in group.members],
        "partitions": [
            {
                **each.partition._asdict(),
                "offset": None if each.position is None else each.position.offset,
                "end_offset": each.end,
                "lag": each.lag,
                "member": None if each.member is None else each.member.id,
                **(
                    {"members": len(each.sharers)}
                    if group.type == SHARE
                    else progress_fields(time_lag, str(each.partition))
                ),
            }
            for each in sorted(reach, key=lambda each: each.partition)
        ],
    }


def _type_fields(group: Group) -> Row:
    if group.other_protocol is not None:
        return {"type": CLASSIC, "protocol": group.other_protocol}
    if (topology := group.topology) is not None:
        missing = topology.missing([*topology.sources, *topology.internal])
        return {"type": STREAMS, "topology_epoch": topology.epoch, "missing_topics": missing}
    return {"type": SHARE} if group.type == SHARE else {}


def _member_row(member: Member) -> Row:
    row: dict[str, object] = {
        "member": member.id,
        "instance": member.instance_id,
        "client": member.client_id,
        "host": member.host,
        "protocol": member.protocol,
        "partitions": len(member.assignment),
    }
    if member.worker is not None:
        row["process"] = member.worker.process_id
        row |= {f"{role}_tasks": list(map(str, tasks)) for role, tasks in zip(_TASKS, member.worker.tasks, strict=True)}
    return row


def _run_seek(options: argparse.Namespace) -> int:
    with client_of(options) as client:
        new_types = {options.name: SHARE if options.share else CLASSIC}
        return _change_offsets(client, new_types, lambda _, now: _plan_seek(client, now, options), options)


def _plan_seek(client: Client, positions: Offsets, options: argparse.Namespace) -> Offsets:
    chosen = partitions_in(client, options.topics)
    if options.from_file is not None:
        plan = offsets_for(read_offsets(options.from_file), options.name)
        return within_log(client, {each: plan[each] for each in plan if not options.topics or each in chosen})
    if not positions and not chosen:
        raise ClientError(f"Group {options.name} has no offsets: name topics with --topic")
    partitions = chosen or sorted(positions)
    uncommitted = (
        [] if chosen else sorted(leaders(client, {each.topic for each in positions}).keys() - positions.keys())
    )
    if options.to is not None:
        return resolve_offsets(client, [*partitions, *uncommitted], options.to)
    if uncommitted:
        warn(f"{some_of(uncommitted)} will be skipped, because the group has no offset there from which to count")
    without = [str(each) for each in partitions if each not in positions]
    if without:
        raise ClientError(f"Group {options.name} has no offset in {', '.join(without)} from which to count")
    return within_log(client, {each: positions[each] + options.by for each in partitions})


def _run_delete(options: argparse.Namespace) -> int:
    attempts = Attempts()
    with client_of(options) as client:
        names = list(_find_groups(client, options.names))
        confirm(f"Delete {describe_names(names, 'group')} with all offsets?", options.yes)

        def delete(name: str) -> list[Row]:
            delete_group(client, name)
            return [{"group": name, "result": "deleted"}]

        rows = attempts.run_each(client, delete, names)
    show(rows, (Column("group"), Column("result")), output_format(options))
    return attempts.code


_DELETED_COLUMNS = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("offset", is_number=True),
    Column("result"),
)


def _run_delete_offsets(options: argparse.Namespace) -> int:
    from client.any_group import delete_positions, positions_of

    attempts = Attempts()
    rows: list[Row] = []
    with client_of(options) as client:
        (group,) = _find_groups(client, [options.name]).values()
        positions = positions_of(client, group.id, group.type)
        partitions = [each for each in partitions_in(client, options.topics) if each in positions]
        if not partitions:
            raise ClientError(f"Group {group.id} has no offsets there")
        topics = {each.topic for each in partitions}
        if group.type == SHARE and len(partitions) < sum(each.topic in topics for each in positions):
            raise ClientError(f"Group {group.id} is a share group, which forgets only whole topics: name no partitions")
        confirm(f"Delete the offsets of group {group.id} in {', '.join(map(str, partitions))}?", options.yes)
        for partition, code in delete_positions(client, group.id, group.type, partitions).items():
            with attempts.attempt(str(partition)):
                check(code, operation="read", topic=partition.topic)
                rows.append({**partition._asdict(), "offset": positions[partition].offset, "result": "deleted"})
    show(rows, _DELETED_COLUMNS, output_format(options))
    return attempts.code


_EXPORT_COLUMNS = (Column("group"), Column("topic"), *(Column(key, is_number=True) for key in ("partition", "offset")))


def _run_replay(options: argparse.Namespace) -> int:
    from commands.client import group_replay

    return group_replay.run(options)


def _run_export(options: argparse.Namespace) -> int:
    from client.any_group import positions_of

    with client_of(options) as client:
        groups = _find_groups(client, options.names)
        found = client.map(lambda group: positions_of(client, group.id, group.type), groups.values())
        rows = (
            {"group": name, **partition._asdict(), "offset": position.offset}
            | ({"type": SHARE} if group.type == SHARE else {})  # `import` must create a group of that type.
            for (name, group), positions in zip(groups.items(), found, strict=True)
            for partition, position in sorted(positions.items())
        )
        show(rows, _EXPORT_COLUMNS, output_format(options))
    return OK


def _run_import(options: argparse.Namespace) -> int:
    entries = read_offsets(options.file)
    named = list(dict.fromkeys(each.group for each in entries if each.group is not None))
    groups = match_names(options.names, named, "group") if named else [options.other]
    if groups == [None]:
        raise ClientError(f"{options.file} names no group: name it with --as")
    if options.other is not None and len(groups) != 1:
        raise ClientError(f"{options.file} has offsets of {len(groups)} groups: name the ones for {options.other}")

    def plan(group: str, _: Offsets) -> Offsets:
        return within_log(client, offsets_for(entries, groups[0] if options.other is not None else group))

    shared = {each.group for each in entries if each.type == SHARE}
    new_types = {options.other or each: SHARE if options.share or each in shared else CLASSIC for each in groups}
    with client_of(options) as client:
        return _change_offsets(client, new_types, plan, options)


_CHANGE_COLUMNS = (
    Column("group"),
    Column("topic"),
    Column("partition", is_number=True),
    Column("offset", "offset now", is_number=True),
    Column("new_offset", is_number=True),
    Column("change", is_number=True, drop_order=1),
)


def _change_offsets(
    client: Client, new_types: Mapping[str, str], plan: Callable[[str, Offsets], Offsets], options: argparse.Namespace
) -> int:
    """Shows the new offsets of some groups, asks for confirmation, and sets the offsets. With --dry-run, only shows the
    offsets.

    The keys of `new_types` are the groups to change. A group that does not exist yet is created with its type from
    `new_types`. `plan` takes a group's id and current offsets, and returns the new offsets.
    """
    existing = client.map_by_key(lambda group: require_empty_group(client, group), new_types)
    types = {group: existing[group] or new_type for group, new_type in new_types.items()}
    for group, group_type in types.items():
        if options.share and group_type != SHARE:
            raise ClientError(f"Group {group} is a {group_type} group, and cannot become a share group")
    now = client.map_by_key(lambda group: offsets_of_group(client, group, types[group]), types)
    plans = client.map_by_key(lambda group: plan(group, now[group]), types)
    show(
        (row for group in types for row in _change_rows(group, now[group], plans[group])),
        _CHANGE_COLUMNS,
        output_format(options),
    )
    if not any(plans.values()):
        raise ClientError("There are no offsets to set")
    if options.action == "seek":  # `import` usually fills a new cluster.
        for group in (group for group, group_type in existing.items() if group_type is None):
            warn(f"there is no group {group}, so this creates it{_similar_group(client, group)}")
    if options.dry_run:
        return OK
    confirm(f"Set these offsets of {describe_names(list(types), 'group')}?", options.yes)
    client.map_by_key(lambda group: move_offsets(client, group, types[group], plans[group]), plans)
    return OK


def _similar_group(client: Client, group: str) -> str:
    try:
        return did_you_mean(group, [each.id for each in PartialReader(client).groups()])
    except ClientError:
        return ""  # The offsets can be set without this hint.


def _change_rows(group: str, now: Offsets, offsets: Offsets) -> Iterator[Row]:
    for partition, new in sorted(offsets.items()):
        old = now.get(partition)
        change = None if old is None else new - old
        yield {"group": group, **partition._asdict(), "offset": old, "new_offset": new, "change": change}


def _find_groups(
    client: Client, names: Sequence[str], reader: PartialReader | None = None, *, with_others: bool = False
) -> dict[str, Listing]:
    """Returns the groups that match the names and patterns in `names`, by group id. An empty `names` matches all.

    Some groups consume no topics, such as Kafka Connect's. Such a group is returned only if `names` has its exact id,
    or if `with_others` is set.

    A group whose coordinator is unavailable cannot be listed. Pass a `reader` to skip such groups instead of waiting
    for them.
    """
    listed = list_all_groups(client) if reader is None else reader.groups()
    if reader is None and not (names and {*names} <= {each.id for each in listed}):
        listed = list_completely(client, GROUP_METADATA_TOPIC, lambda: list_all_groups(client))
    groups = {each.id: each for each in listed if each.reads_topics or with_others or each.id in names}
    if reader is None or reader.is_complete or not names:
        return {name: groups[name] for name in match_names(names, groups, "group")}
    found: set[str] = set()
    for name in names:
        try:
            found.update(match_names([name], groups, "group"))
        except UnknownNameError:
            client.warn(f"the group {name} was not found, but a coordinator is unavailable, so it may exist")
    return {name: groups[name] for name in sorted(found)}
