"""Finds the records that retention will treat differently from the source, once the finish lets it run."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from admin.effects.deletions import DeletedRange, TopicDeletion, count_deletions
from admin.effects.readers import Reader, Readers
from admin.effects.retention import estimate_losses, list_retention_rules
from admin.migration.activity import GroupState
from admin.migration.migration import Migration
from client.advice import command
from client.tiered_storage import tiered_partitions
from common.listing import some_of
from config.retention import RETENTION_BYTES, RETENTION_MS
from protocol.extensions.migration_call import CopyResult
from protocol.ids import TopicPartition


def warn_of_retention(
    migration: Migration,
    groups: Mapping[str, GroupState],
    copies: Mapping[TopicPartition, CopyResult],
    source_sizes: Mapping[TopicPartition, int],
) -> list[str]:
    """Warns of unread records that retention may delete, and of purged ones that it will keep.

    Returns the topics of the former. A partition that is not among the `copies` yet is judged by the source's log.
    """
    configs = {each.name: migration.configs.get(each.name) or each.future_config for each in migration.copied}
    client, now_ms = migration.destination.client, migration.read_clock_ms()
    logs = {key: range(each.start_offset, each.end_offset) for key, each in copies.items()}
    sizes = {key: each.size_bytes for key, each in copies.items()}
    for key, each in tiered_partitions(client, client.retry(client.view).nodes).items():
        sizes[key] = max(sizes.get(key, 0), (each.remote_bytes or 0) + each.lag_bytes)
    uncopied = {
        key: range(migration.bounds[key].start, migration.bounds[key].end)
        for key in migration.partitions_of(migration.copied)
        if key not in copies
    }
    rules = {key: list_retention_rules(configs[key.topic].effective) for key in (*logs, *uncopied)}
    losses = estimate_losses(rules, logs, sizes, migration.destination.list_offsets, now_ms)
    losses += estimate_losses(rules, uncopied, source_sizes, migration.source.list_offsets, now_ms)
    losing = _select_losing(losses, logs | uncopied, groups)
    for topic in losing:
        keep = command("topic", "alter", "-c", f"{RETENTION_MS}=-1", "-c", f"{RETENTION_BYTES}=-1", names=[topic.topic])
        migration.reporter.warn(
            f"retention starts within minutes of the finish. {' '.join(topic.describe())} To keep them, run this "
            f"before:\n  {keep}"
        )
    kept_starts = {each.partition: each.end for each in sorted(losses, key=lambda each: each.end)}
    # Nothing is deleted here, because the operator may have chosen a longer retention on purpose.
    if purged := [
        f"{key} before offset {migration.bounds[key].start}"
        for key, each in sorted(logs.items())
        if kept_starts.get(key, each.start) < min(migration.bounds[key].start, each.stop)
    ]:
        migration.reporter.warn(
            f"the copies keep records that the source has deleted: {some_of(purged, 50)}. If they must not be read "
            "again, delete them after the finish with `barnabas topic trim`"
        )
    return sorted(each.topic for each in losing)


def _select_losing(
    losses: Collection[DeletedRange], logs: Mapping[TopicPartition, range], groups: Mapping[str, GroupState]
) -> list[TopicDeletion]:
    """Returns the topics that lose unread records. Without a group, a partition counts only if it loses everything.

    The other losses need no question. Nearly every log has some expired records, which wait for the rest of their
    segment at the source too.
    """
    readers = [
        Reader(name, group.type, {key: each.offset for key, each in group.positions.items()})
        for name, group in sorted(groups.items())
    ]
    read = {key.topic for each in readers for key in each.offsets}
    emptied = {each.partition.topic for each in losses if each.end == logs[each.partition].stop} - read
    return [
        topic
        for topic in count_deletions(losses, {}, Readers(readers)).topics
        if topic.topic in emptied or any(each.records for each in topic.unread)
    ]
