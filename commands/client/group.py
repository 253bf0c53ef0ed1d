"""`barnabas group`: groups of all types and their offsets."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Mapping, Sequence

from admin.effects.offsets import Deletion, Move, describe_deletions, describe_moves, predict_deletions, predict_moves
from admin.offsets import (
    HELP,
    move_offsets,
    offsets_of_group,
    parse_offset_spec,
    plan_seek,
    require_empty_group,
)
from admin.stream_jobs import leave_out_internal_topics, warn_of_kept_state
from client.client import Client
from client.coordinators import list_completely
from client.errors import ClientError, check, with_remedy
from client.groups import CLASSIC, SHARE, STREAMS, Group, Listing, Member, Position, delete_group, list_all_groups
from client.name_matching import UnknownNameError, did_you_mean, is_pattern, match_names
from client.offsets import Offsets
from client.partial_reader import PartialReader
from client.time_lag import as_lower_bound, describe_time_lag
from commands.arguments import add_action, add_actions, client_of, output_format, wanted_states
from commands.client.attempts import Attempts
from commands.client.group_progress import PROGRESS_COLUMNS, progress_fields
from commands.client.partitions import partitions_in
from commands.client.replay_options import add_replay_options
from commands.offset_file import offsets_by_group, read_offsets
from commands.result_rule import ResultRule, add_allow_partial
from commands.terminal.questions import confirm, describe_names
from commands.terminal.rows import NOTHING, Column, OutputMode, Row, note, show, show_details, warn
from commands.terminal.time_zone import saying_time_zone
from common.exits import FAILED, OK
from common.listing import some_of
from common.quantities import pluralize
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

_NAMES = "a name, or a pattern such as 'order*'"
_STATES = (
    *("Empty", "Stable", "PreparingRebalance", "CompletingRebalance"),
    *("Assigning", "Reconciling", "NotReady", "Dead"),
)
_OF_TOPICS = "only in this topic, or in some of its partitions as TOPIC:0,1 (repeatable)"
_ONLY_EFFECT = "only show the change, and how many records would be skipped or read again"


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
    where.add_argument("--to", type=saying_time_zone("--to", parse_offset_spec), metavar="PLACE", help=HELP)
    where.add_argument("--by", type=int, metavar="N", help="shift by N offsets, markers included; N may be negative")
    where.add_argument(
        "--from-file", metavar="FILE", help="the offsets in a file, as `export` or Kafka's tools write it"
    )
    seek.add_argument("-t", "--topic", dest="topics", metavar="TOPIC", action="append", default=[], help=_OF_TOPICS)
    _add_change_options(seek)

    delete = add_action(actions, "delete", _run_delete, "delete groups with their offsets", asks=True)
    delete.add_argument("names", metavar="GROUP", nargs="+", help=_NAMES)
    delete.add_argument("--dry-run", action="store_true", help=_ONLY_EFFECT)

    forget = add_action(
        actions, "delete-offsets", _run_delete_offsets, "delete the offsets of a group in topics", asks=True
    )
    forget.add_argument("name", metavar="GROUP", help="the group")
    forget.add_argument(
        "-t", "--topic", dest="topics", metavar="TOPIC", action="append", required=True, help=_OF_TOPICS
    )
    forget.add_argument("--dry-run", action="store_true", help=_ONLY_EFFECT)

    export = add_action(actions, "export", _run_export, "print the offsets of groups, for `import`")
    export.add_argument("names", metavar="GROUP", nargs="*", help=f"{_NAMES} (default: all)")
    add_allow_partial(export, "only warn if the offsets of some groups cannot be read")

    importing = add_action(actions, "import", _run_import, "set offsets of groups from a file", asks=True)
    importing.add_argument("file", metavar="FILE", help="a file with the output of `export`")
    importing.add_argument("names", metavar="GROUP", nargs="*", help="only these groups (default: all in the file)")
    importing.add_argument("--as", dest="other", metavar="GROUP", help="set them for this group instead")
    _add_change_options(importing)

    replay = add_action(actions, "replay", _run_replay, "send a queue's dead letters back to their topics", asks=True)
    replay.add_argument("name", metavar="GROUP", help="a share group with a dead letter topic")
    add_replay_options(replay)


def _add_change_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--share", action="store_true", help="a group that does not exist yet becomes a share group")
    parser.add_argument("--dry-run", action="store_true", help=_ONLY_EFFECT)


def _format_listed_lag(row: Row) -> str:
    if row["lag"] is None:
        return NOTHING
    return str(row["lag"]) if row["lag_is_whole"] else f"at least {row['lag']}"


_LIST_COLUMNS = (
    Column("group"),
    Column("state", drop_order=8),
    Column("type", drop_order=1),
    Column("lag", is_number=True, of_row=_format_listed_lag),
    *PROGRESS_COLUMNS,
)


def _run_list(options: argparse.Namespace) -> int:
    wanted, form = wanted_states(options, _STATES), output_format(options)
    with client_of(options) as client:
        reader = PartialReader(client)
        groups = _find_groups(client, options.names, reader, with_others=options.all)
        time_lags = reader.time_lags()
        # A broker that has just timed out would delay the list again.
        lags = _read_lags(client) if groups and not reader.failed_brokers else {}
    for name, time_lag in time_lags.items():
        if name not in lags or not lags[name]["lag_is_whole"]:
            time_lag.total = as_lower_bound(time_lag.total)
    rows = (
        {"group": name, "state": group.state, "type": group.type}
        | lags.get(name, {"lag": None, "lag_is_whole": False})
        | dict(progress_fields(time_lags.get(name)))
        for name, group in groups.items()
        if (not wanted or group.state.lower() in wanted) and (not options.type or group.type in options.type)
    )
    show(rows, _LIST_COLUMNS, form)
    return OK if reader.is_complete else FAILED


def _read_lags(client: Client) -> dict[str, dict[str, object]]:
    """Returns the lag fields of each group for which it is known, with a few requests to each broker."""
    from admin.diagnosis.rates import rates
    from admin.diagnosis.sampler import ClusterSampler

    sampler = ClusterSampler(client, time.monotonic, groups_at_once=sys.maxsize)
    groups = rates(None, sampler.sample(), sampler.snapshot.topics).groups
    return {
        each.group: {"lag": each.lag, "lag_is_whole": each.lag_is_whole}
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
    if not unknown:
        return f"at least {row['lag']}; its topics are unknown during the rebalance"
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
    if time_lag is not None and not total.is_whole:
        time_lag.total = as_lower_bound(time_lag.total)
    return {
        "group": name,
        "state": group.state,
        "assignor": group.assignor or None,
        "coordinator": f"{group.coordinator.id} ({group.coordinator.address})",
        "lag": total.records,
        "lag_is_whole": total.is_whole,
        **progress_fields(time_lag),
        **_type_fields(group),
        "members": [_member_row(member, group) for member in group.members],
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


def _member_row(member: Member, group: Group) -> Row:
    row: dict[str, object] = {
        "member": member.id,
        "instance": member.instance_id,
        "client": member.client_id,
        "host": member.host,
        "protocol": member.protocol,
        "partitions": None if group.hides_topics else len(member.assignment),
    }
    if member.worker is not None:
        row["process"] = member.worker.process_id
        row |= {f"{role}_tasks": list(map(str, tasks)) for role, tasks in zip(_TASKS, member.worker.tasks, strict=True)}
    return row


def _run_seek(options: argparse.Namespace) -> int:
    with client_of(options) as client:
        types = _check_groups(client, {options.name: SHARE if options.share else CLASSIC}, options)
        return _change_offsets(client, types, {options.name: _plan_seek(client, types[options.name], options)}, options)


def _plan_seek(client: Client, group_type: str, options: argparse.Namespace) -> Offsets:
    group, chosen = options.name, set(partitions_in(client, options.topics))
    if options.from_file is not None:
        plan = offsets_by_group(read_offsets(options.from_file), [group])[group]
        return {each: plan[each] for each in plan if not chosen or each in chosen}
    now = offsets_of_group(client, group, group_type)
    if not now and not chosen:
        raise ClientError(f"Group {group} has no offsets: name topics with --topic")
    if not chosen and group_type != SHARE:
        now, warnings = leave_out_internal_topics(client, group, now)
        warn(*warnings)
    seek = plan_seek(client, group, now, chosen, options.by if options.to is None else options.to)
    warn(*seek.warnings)
    return seek.offsets


_EFFECT_COLUMNS = (
    Column("may_skip", is_number=True, drop_order=2),
    Column("may_reread", is_number=True, drop_order=1),
    Column("result"),
)
_DRY_RESULT = "would be deleted"


def _run_delete(options: argparse.Namespace) -> int:
    from client.any_group import positions_of

    attempts = Attempts()
    with client_of(options) as client:
        types = {name: group.type for name, group in _find_groups(client, options.names).items()}
        # Deleting a group does not need its offsets, so a failure to read them must not prevent it.
        positions = client.map_successes(lambda name: positions_of(client, name, types[name]), types)
        if unread := [name for name in types if name not in positions]:
            warn(f"The records of {describe_names(unread, 'group')} cannot be counted: the offsets are unavailable")
        deletions = _ask_to_delete(
            client, types, positions, f"Delete {describe_names(list(types), 'group')} with all offsets?", options
        )

        def delete(name: str) -> list[Row]:
            if not options.dry_run:
                delete_group(client, name)
            lost = deletions.get(name)
            return [
                {
                    "group": name,
                    "may_skip": None if lost is None else _sum_if_known([each.may_skip for each in lost]),
                    "may_reread": None if lost is None else _sum_if_known([each.may_reread for each in lost]),
                    "result": _DRY_RESULT if options.dry_run else "deleted",
                }
            ]

        rows = attempts.run_each(client, delete, types)
    show(rows, (Column("group"), *_EFFECT_COLUMNS), output_format(options))
    return attempts.code


def _sum_if_known(counts: Sequence[int | None]) -> int | None:
    return None if None in counts else sum(each or 0 for each in counts)


_DELETED_COLUMNS = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("offset", is_number=True),
    *_EFFECT_COLUMNS,
)


def _run_delete_offsets(options: argparse.Namespace) -> int:
    from client.any_group import delete_positions, positions_of

    attempts = Attempts()
    rows: list[Row] = []
    with client_of(options) as client:
        (group,) = _find_groups(client, [options.name]).values()
        positions = positions_of(client, group.id, group.type)
        chosen = {each: positions[each] for each in partitions_in(client, options.topics) if each in positions}
        if not chosen:
            raise ClientError(f"Group {group.id} has no offsets there")
        topics = {each.topic for each in chosen}
        if group.type == SHARE and len(chosen) < sum(each.topic in topics for each in positions):
            raise ClientError(f"Group {group.id} is a share group, which forgets only whole topics: name no partitions")
        question = f"Delete the offsets of group {group.id} in {some_of(chosen)}?"
        (deletions,) = _ask_to_delete(client, {group.id: group.type}, {group.id: chosen}, question, options).values()
        codes = {} if options.dry_run else delete_positions(client, group.id, group.type, list(chosen))
        for partition, offset, may_skip, may_reread in deletions:
            with attempts.attempt(str(partition)):
                if not options.dry_run:
                    check(
                        codes.get(partition, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
                        operation="read",
                        topic=partition.topic,
                    )
                result = _DRY_RESULT if options.dry_run else "deleted"
                rows.append(
                    partition._asdict()
                    | {"offset": offset, "may_skip": may_skip, "may_reread": may_reread, "result": result}
                )
    show(rows, _DELETED_COLUMNS, output_format(options))
    return attempts.code


def _ask_to_delete(
    client: Client,
    types: Mapping[str, str],
    positions: Mapping[str, Mapping[TopicPartition, Position]],
    question: str,
    options: argparse.Namespace,
) -> dict[str, list[Deletion]]:
    """Says what the groups lose with these positions, and asks for confirmation, except in a dry run."""
    deletions = predict_deletions(client, positions)
    for sentence in describe_deletions(deletions, types):
        note(sentence, output_format(options))
    confirm(question, options.yes or options.dry_run)
    return deletions


_EXPORT_COLUMNS = (Column("group"), Column("topic"), *(Column(key, is_number=True) for key in ("partition", "offset")))


def _run_replay(options: argparse.Namespace) -> int:
    from commands.client import group_replay

    return group_replay.run(options)


def _run_export(options: argparse.Namespace) -> int:
    from admin.offset_export import export_offsets

    rule: ResultRule = options.result_rule
    with client_of(options) as client:
        groups = _find_groups(client, options.names, PartialReader(client) if rule.is_accepted else None)
        exports = client.map_outcomes(lambda name: export_offsets(client, name, groups[name].type), groups)
    rows: list[Row] = []
    for name, export in exports.items():
        if isinstance(export, ClientError):
            rule.reject(f"The offsets of group {name} cannot be read: {with_remedy(export)}")
            continue
        type_field = {"type": SHARE} if groups[name].type == SHARE else {}  # `import` must create a group of that type.
        for partition, offset in sorted(export.offsets.items()):
            rows.append({"group": name, **partition._asdict(), "offset": offset, **type_field})
        if export.may_repeat:
            warn(
                f"the queue {name} is not known to have finished {some_of(sorted(export.may_repeat))}, so the export "
                "has the start offset there. After an import, finished jobs behind that offset run again"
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

    shared = {each.group for each in entries if each.type == SHARE}
    new_types = {options.other or each: SHARE if options.share or each in shared else CLASSIC for each in groups}
    requested = {options.other or group: offsets for group, offsets in offsets_by_group(entries, groups).items()}
    with client_of(options) as client:
        return _change_offsets(client, _check_groups(client, new_types, options), requested, options)


_CHANGE_COLUMNS = (
    Column("group"),
    Column("topic"),
    Column("partition", is_number=True),
    Column("offset", "offset now", is_number=True),
    Column("new_offset", is_number=True),
    Column("change", is_number=True, drop_order=1),
    Column("skips", is_number=True, drop_order=3),
    Column("rereads", is_number=True, drop_order=2),
)


def _check_groups(client: Client, new_types: Mapping[str, str], options: argparse.Namespace) -> dict[str, str]:
    """Checks that the groups in `new_types` can be moved, and returns their types.

    A group that does not exist yet will be created with its type from `new_types`.
    """
    existing = client.map_by_key(lambda group: require_empty_group(client, group), new_types)
    for group, group_type in existing.items():
        if options.share and group_type not in (SHARE, None):
            raise ClientError(f"Group {group} is a {group_type} group, and cannot become a share group")
        if group_type is None and options.action == "seek":  # `import` usually fills a new cluster.
            warn(f"there is no group {group}, so this creates it{_similar_group(client, group)}")
    return {group: existing[group] or new_type for group, new_type in new_types.items()}


def _change_offsets(
    client: Client, types: Mapping[str, str], requested: Mapping[str, Offsets], options: argparse.Namespace
) -> int:
    """Shows the new offsets of some groups and their effect, asks for confirmation, and sets the offsets."""
    form, moves = output_format(options), predict_moves(client, types, requested)
    show((_move_row(group, each) for group in types for each in moves[group]), _CHANGE_COLUMNS, form)
    if not any(moves.values()):
        raise ClientError("There are no offsets to set")
    for sentence in describe_moves(moves, types):
        note(sentence, form)
    warn(*warn_of_kept_state(client, moves, types))
    if options.dry_run:
        return OK
    confirm(f"Set these offsets of {describe_names(list(types), 'group')}?", options.yes)

    def move(group: str) -> None:
        move_offsets(client, group, types[group], {each.partition: each.new_offset for each in moves[group]})

    attempts, outcomes = Attempts(), client.map_outcomes(move, types)
    for group, error in outcomes.items():
        if error is not None:
            attempts.fail(group, error)
    if attempts.code != OK and (moved := [group for group, error in outcomes.items() if error is None]):
        note(f"All offsets of {describe_names(moved, 'group')} were set.", form)
    return attempts.code


def _similar_group(client: Client, group: str) -> str:
    try:
        return did_you_mean(group, [each.id for each in PartialReader(client).groups()])
    except ClientError:
        return ""  # The offsets can be set without this hint.


def _move_row(group: str, move: Move) -> Row:
    return {
        "group": group,
        **move.partition._asdict(),
        "offset": move.offset,
        "new_offset": move.new_offset,
        "change": None if move.offset is None else move.new_offset - move.offset,
        "skips": move.skips,
        "rereads": move.rereads if move.is_known else None,
        "is_exact": move.is_known and move.is_exact,
    }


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
