"""The step `--finish`.

No topic is finished while any has a problem, and the topics become writable last. So a finish that fails or is killed
can be repeated.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence

from admin.migration import activity
from admin.migration.activity import Activity, Bounds, GroupState
from admin.migration.cluster import SourceError
from admin.migration.copy_step import copy_topics
from admin.migration.groups import commit_groups, drop_known, find_running, read_groups
from admin.migration.migration import Migration
from admin.migration.plan import Action
from admin.migration.settings import RETENTION_BYTES, RETENTION_MS
from client.advice import command
from client.errors import ClientError
from client.offsets import UNKNOWN
from common.listing import some_of
from protocol.ids import TopicPartition


def read_source_groups(migration: Migration) -> dict[str, GroupState]:
    groups, warnings = read_groups(migration.source, _list_moving(migration))
    for each in warnings:
        migration.reporter.warn(each)
    return groups


def _list_moving(migration: Migration) -> list[str]:
    return [each.name for each in (*migration.copied, *migration.select(Action.UNUSED))]


def _observe(migration: Migration) -> Activity:
    groups = read_source_groups(migration)
    return Activity(migration.source.read_bounds(migration.source.list_partitions(_list_moving(migration))), groups)


def finish(migration: Migration, *, is_forced: bool) -> dict[str, GroupState] | None:
    """Returns the groups whose offsets were copied, or None if a topic has a problem."""
    if migration.problems:
        return None
    _warn_of_finished_groups(migration)
    # The groups are read before the last records, so that no offset is beyond a snapshot's end.
    observed = _observe(migration)
    quiet_until_s = time.monotonic() + activity.QUIET_S
    if not is_forced:
        _require_quiet(list(activity.find_users(observed)))
    elif blocked := activity.find_blocked(observed):
        migration.reporter.warn(f"the snapshot of {some_of(blocked)} ends before a transaction that is still open")
    copy_topics(migration)
    if migration.problems:
        return None
    if not is_forced and _list_moving(migration):
        migration.source.client.pause(max(quiet_until_s - time.monotonic(), 0))
        before, observed = observed, _observe(migration)
        _require_quiet([*activity.find_users(observed), *activity.find_changes(before, observed)])
        _require_complete(migration, observed.bounds)
    groups = _copy_groups(migration, observed.groups, is_forced=is_forced)
    warn_of_retention(migration, observed.groups, observed.bounds)
    migration.destination.make_writable([each.name for each in migration.copied])
    return groups


def _warn_of_finished_groups(migration: Migration) -> None:
    """Names the groups that are further at the source in a topic that is already writable, as after a rehearsal.

    Their offsets are never copied again, because applications may already use them here.
    """
    if not (topics := [each.name for each in migration.select(Action.FINISHED)]):
        return
    ours = read_groups(migration.destination, topics)[0]
    for name, group in sorted(read_groups(migration.source, topics)[0].items()):
        known = ours[name].positions if name in ours else {}
        if behind := {
            key.topic for key, each in group.positions.items() if key not in known or known[key].offset < each.offset
        }:
            migration.reporter.warn(
                f"group {name} is further at the source than here in {some_of(sorted(behind))}, which was finished "
                "earlier and gets no offsets now. If that was a rehearsal, delete the copy and start again"
            )


def _require_complete(migration: Migration, sources: Mapping[TopicPartition, Bounds]) -> None:
    ends = migration.destination.read_ends(migration.partitions_of(migration.copied))
    copied = {each.name for each in migration.copied}
    # This also finds partitions and first records that the source has got just after the plan was made.
    if behind := [
        key
        for key, source in sources.items()
        if key not in migration.bounds or source.end != (ends[key].end_offset if key.topic in copied else 0)
    ]:
        raise SourceError(f"Nothing was finished, because {some_of(behind)} changed meanwhile. Repeat the command")


def _copy_groups(migration: Migration, groups: Mapping[str, GroupState], *, is_forced: bool) -> dict[str, GroupState]:
    client = migration.destination.client
    wanted = drop_known(client, groups, {each.name for each in migration.select(Action.UNUSED)})
    running = find_running(client, wanted)
    if running and not is_forced:
        raise ClientError(
            f"Nothing was finished, because group {some_of(running)} has members at the destination, and so "
            "cannot get its offsets. Stop them, and repeat the command"
        )
    for name in running:
        migration.reporter.warn(f"group {name} has members at the destination, so its offsets were not copied")
        del wanted[name]
    if is_forced:  # A consumer with read_uncommitted can be beyond an open transaction.
        ends = migration.destination.read_ends(migration.partitions_of(migration.copied))
        wanted = {
            name: _clamp(group, {key: each.end_offset for key, each in ends.items()}) for name, group in wanted.items()
        }
    for name, group in sorted(read_groups(migration.destination, [each.name for each in migration.copied])[0].items()):
        if own := sorted(group.positions.keys() - (groups[name].positions if name in groups else ())):
            migration.reporter.warn(
                f"group {name} has committed in {some_of(own)} here, but not at the source. It continues at those "
                "offsets, unless you reset them with `barnabas group seek`"
            )
    commit_groups(client, wanted)
    return wanted


def warn_of_retention(
    migration: Migration, groups: Mapping[str, GroupState], sources: Mapping[TopicPartition, Bounds]
) -> None:
    """Warns of unread records that retention may delete after the finish, and of purged ones that it will keep."""
    configs = {
        each.name: each.existing.config
        for each in migration.select(Action.RESUME)
        if each.existing is not None and each.existing.config is not None
    }
    configs |= migration.configs
    copies = migration.destination.read_ends(migration.destination.list_partitions(configs))
    configs = {name: each for name, each in configs.items() if "delete" in each.policies}
    ends = {key: each for key, each in copies.items() if key.topic in configs}
    bounds = {key: Bounds(each.start_offset, each.end_offset, each.end_offset) for key, each in ends.items()}
    kept_ms = {name: int(each.effective[RETENTION_MS]) for name, each in configs.items()}
    now_ms = migration.read_clock_ms()
    recent = migration.destination.list_offsets(
        {key: now_ms - kept_ms[key.topic] for key in ends if 0 <= kept_ms[key.topic] < now_ms}
    )
    kept_starts = {
        key: activity.estimate_kept_start(
            bounds[key],
            each.end_offset if recent.get(key) == UNKNOWN else recent.get(key, 0),
            each.size_bytes,
            int(configs[key.topic].effective[RETENTION_BYTES]),
        )
        for key, each in ends.items()
    }
    for name, text in activity.find_unread_losses(bounds, kept_starts, groups).items():
        keep = command("topic", "alter", "-c", f"{RETENTION_MS}=-1", "-c", f"{RETENTION_BYTES}=-1", names=[name])
        migration.reporter.warn(f"within minutes of the finish, retention may delete {text}. To keep them:\n  {keep}")
    # Nothing is deleted here, because the operator may have chosen a longer retention on purpose.
    if purged := [
        f"{key} before offset {sources[key].start}"
        for key, each in sorted(copies.items())
        if key in sources and kept_starts.get(key, each.start_offset) < min(sources[key].start, each.end_offset)
    ]:
        migration.reporter.warn(
            f"the copies keep records that the source has deleted: {some_of(purged, 50)}. If they must not be read "
            "again, delete them after the finish with `barnabas topic trim`"
        )


def _clamp(group: GroupState, ends: Mapping[TopicPartition, int]) -> GroupState:
    positions = {key: each._replace(offset=min(each.offset, ends.get(key, 0))) for key, each in group.positions.items()}
    return group._replace(positions=positions)


def _require_quiet(users: Sequence[str]) -> None:
    if users:
        advice = "Stop these applications, and repeat the command. For a snapshot of a running source, add --force."
        raise SourceError(
            "\n  ".join(["Nothing was finished, because the source is still in use:", *users]) + f"\n{advice}"
        )
