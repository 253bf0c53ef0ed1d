"""The step `--finish`.

No topic is finished while any has a problem. The groups get their offsets, then the finish is stored, and the topics
become writable last. So a finish that fails or is killed can be repeated, and a writable copy is always recorded.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import Final

from admin.migration import activity
from admin.migration.activity import Activity, Bounds, GroupState
from admin.migration.cluster import SourceError
from admin.migration.copy_step import copy_topics
from admin.migration.destination import Destination
from admin.migration.group_transfer import commit_groups, copy_group_settings, plan_transfer, read_own_groups
from admin.migration.groups import read_groups, remember_groups
from admin.migration.inventory import Choices, list_partitions
from admin.migration.migration import Migration
from admin.migration.plan import Action, Finish, select_topics
from admin.migration.retention import warn_of_retention
from admin.migration.settings import SourceId, decode_origin
from admin.migration.stored_state import StoredState
from client.errors import ClientError
from common.listing import some_of
from config.migration import SOURCE_KEY
from protocol.ids import TopicPartition, uuid_to_string

OBSTACLES_NAMED_MAX: Final = 50


def finish(migration: Migration, *, is_forced: bool) -> dict[str, GroupState] | None:
    """Returns the groups whose offsets were copied, or None if a topic has a problem."""
    if migration.problems:
        return None
    _warn_of_finished_groups(migration)
    if not migration.moving:
        return {}
    remember_groups(migration)
    # The groups are read before the last records, so that no offset is beyond a snapshot's end.
    observed = _observe(migration)
    quiet_until_s = time.monotonic() + activity.QUIET_S
    if not is_forced:
        _require_quiet(list(activity.find_users(observed)))
    copy_topics(migration)
    if migration.problems:
        return None
    destination, partitions = migration.destination, migration.partitions_of(migration.copied)
    if losing := warn_of_retention(migration, observed.groups, destination.read_ends(partitions), {}):
        migration.reporter.confirm(f"Finish, although retention may then delete unread records of {some_of(losing)}?")
    if not is_forced:
        migration.source.client.pause(max(quiet_until_s - time.monotonic(), 0))
        before, observed = observed, _observe(migration)
        _require_quiet([*activity.find_users(observed), *activity.find_changes(before, observed)])
    groups, obstacles = plan_transfer(migration, observed.groups)
    _require_no_obstacles(obstacles)
    copy_group_settings(migration, groups)
    # This also shows that no other run has finished the topics, whose groups may be in use by now.
    ends = dict.fromkeys(migration.partitions_of(migration.moving), 0)
    ends |= {key: each.end_offset for key, each in destination.read_ends(partitions).items()}
    if is_forced:  # A consumer with read_uncommitted can be beyond an open transaction.
        groups = {name: _clamp(group, ends) for name, group in groups.items()}
    else:
        _require_complete(observed.bounds, ends)
    commit_groups(destination.client, groups)
    sources = {
        each.name: SourceId(migration.cluster_id, each.source.id_text) for each in migration.moving if each.source
    }
    _store(migration.stored, destination, sources, ends)
    destination.make_writable([each.name for each in migration.copied])
    return groups


def finish_without_source(destination: Destination, choices: Choices) -> list[str]:
    """Makes the chosen copies writable as they are, for a source that is gone. Returns their names."""
    destination.check_support()
    topics = destination.list_topics()
    names, _ = select_topics(choices.patterns, choices.excluded, topics, ())
    configs = destination.read_configs(names)
    origins = {name: decode_origin(each.own[SOURCE_KEY]) for name, each in configs.items() if SOURCE_KEY in each.own}
    if not origins:
        raise ClientError(f"No unfinished copy matches {', '.join(choices.patterns)}")
    destination.topic_ids = {name: topics[name].id for name in origins}
    sources = {name: each.source for name, each in origins.items() if each is not None and not each.is_adopting}
    ends = {key: each.end_offset for key, each in destination.read_ends(list_partitions(topics, sources)).items()}
    _store(StoredState(destination), destination, sources, ends)
    destination.make_writable(origins)
    return sorted(origins)


def _store(
    stored: StoredState, destination: Destination, sources: Mapping[str, SourceId], ends: Mapping[TopicPartition, int]
) -> None:
    by_topic: dict[str, list[int]] = {}
    for key in sorted(ends):
        by_topic.setdefault(key.topic, []).append(ends[key])
    now_ms = Migration.read_clock_ms()
    stored.store_finishes(
        {
            name: Finish(*source, uuid_to_string(destination.topic_ids[name]), by_topic[name], now_ms)
            for name, source in sources.items()
        }
    )


def _observe(migration: Migration) -> Activity:
    names = [each.name for each in migration.moving]
    groups, obstacles = read_groups(migration, names)
    _require_no_obstacles(obstacles)
    return Activity(migration.source.read_bounds(migration.source.list_partitions(names)), groups)


def _warn_of_finished_groups(migration: Migration) -> None:
    """Names the groups that are further at the source in a topic that is already writable, as after a rehearsal.

    Their offsets are never copied again, because applications may already use them here.
    """
    if not (topics := [each.name for each in migration.select(Action.FINISHED, Action.UNRECORDED)]):
        return
    ours = read_own_groups(migration.destination.client, topics)
    for name, group in read_groups(migration, topics).groups.items():
        known = ours[name].positions if name in ours else {}
        if behind := {
            key.topic for key, each in group.positions.items() if key not in known or known[key].offset < each.offset
        }:
            migration.reporter.warn(
                f"group {name} is further at the source than here in {some_of(sorted(behind))}, which was finished "
                "earlier and gets no offsets now. If that was a rehearsal, delete the copy, and add --again"
            )


def _require_complete(sources: Mapping[TopicPartition, Bounds], ends: Mapping[TopicPartition, int]) -> None:
    # This also finds partitions and first records that the source has got just after the plan was made.
    if behind := sorted(key for key in {*sources, *ends} if key not in sources or sources[key].end != ends.get(key)):
        raise SourceError(f"Nothing was finished, because {some_of(behind)} changed meanwhile. Repeat the command")


def _clamp(group: GroupState, ends: Mapping[TopicPartition, int]) -> GroupState:
    positions = {key: each._replace(offset=min(each.offset, ends.get(key, 0))) for key, each in group.positions.items()}
    return group._replace(positions=positions)


def _require_quiet(users: Sequence[str]) -> None:
    if users:
        advice = "Stop these applications, and repeat the command. For a snapshot of a running source, add --force."
        raise SourceError(_format_list("Nothing was finished, because the source is still in use:", users, advice))


def _require_no_obstacles(obstacles: Sequence[str]) -> None:
    if obstacles:
        raise SourceError(describe_obstacles("Nothing was finished", obstacles))


def describe_obstacles(outcome: str, obstacles: Sequence[str]) -> str:
    advice = "To move without a group's offsets, add --exclude-group NAME."
    return _format_list(f"{outcome}, because not all groups can be copied:", obstacles, advice)


def _format_list(heading: str, lines: Sequence[str], advice: str) -> str:
    rest = [f"and {len(lines) - OBSTACLES_NAMED_MAX:,} more"] if len(lines) > OBSTACLES_NAMED_MAX else []
    return "\n  ".join([heading, *lines[:OBSTACLES_NAMED_MAX], *rest]) + f"\n{advice}"
