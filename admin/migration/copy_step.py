"""The step that creates the copies and brings them up to date."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from admin.migration.check_step import run_comparisons
from admin.migration.cluster import ProgressTimeout
from admin.migration.comparison import Comparison, Side
from admin.migration.copier import Copier
from admin.migration.migration import Migration
from admin.migration.plan import Action, TopicPlan, advise_starting_over
from admin.migration.settings import Origin, decode_origin, may_lack_tombstones
from client.topics import NewTopic, everything
from common.listing import some_of
from config.migration import SOURCE_KEY


def copy_topics(migration: Migration) -> None:
    began_ms = migration.read_clock_ms()
    _prepare(migration, began_ms)
    _copy(migration, migration.copied)
    outdated = _verify_tombstones(migration, migration.copied, began_ms)
    if outdated:
        migration.reporter.warn(
            f"the source has deleted keys of {some_of(each.name for each in outdated)}, and has removed their "
            "tombstones before they were copied. Copying again. Run the command more often than delete.retention.ms"
        )
        began_ms = migration.read_clock_ms()
        _create_again(migration, outdated, began_ms)
        _copy(migration, [each for each in outdated if each.name not in migration.problems])
        for plan in _verify_tombstones(
            migration, [each for each in outdated if each.name not in migration.problems], began_ms
        ):
            migration.problems[plan.name] = (
                "the source removes tombstones faster than they are copied. Raise its delete.retention.ms"
            )
    _verify_source_ids(migration)


def _prepare(migration: Migration, now_ms: int) -> None:
    """Creates the missing topics and partitions, and marks the topics as unfinished copies."""
    new = []
    marked = {}
    for plan in migration.select(Action.CREATE, Action.ADOPT):
        assert plan.source is not None
        settings = {} if plan.settings is None else plan.settings.values
        settings = settings | {SOURCE_KEY: Origin(migration.cluster_id, plan.source.id_text, now_ms).encode()}
        if plan.existing is None:
            new.append(NewTopic(plan.name, plan.source.partitions, configs=settings))
        else:
            assert plan.existing.config is not None
            marked[plan.name] = {key: text for key, text in settings.items() if key not in plan.existing.config.own}
    _create(migration, new)
    migration.destination.change_settings(marked)
    migration.destination.add_partitions(
        {
            plan.name: plan.source.partitions
            for plan in migration.select(Action.ADOPT, Action.RESUME, Action.UNUSED)
            if plan.source and plan.existing and plan.existing.partitions < plan.source.partitions
        }
    )
    _await_copies(migration, [each.name for each in migration.copied])
    _release_written(migration, migration.select(Action.ADOPT))


def _create(migration: Migration, topics: Sequence[NewTopic]) -> None:
    for name, error in migration.destination.create(topics).items():
        migration.problems[name] = f"it cannot be created: {error}"


def _await_copies(migration: Migration, names: Collection[str], deleted_ids: Collection[bytes] = ()) -> None:
    """Waits until the destination reports the copies, and notes their ids and settings."""
    destination, timeout = migration.destination, ProgressTimeout(migration.destination.client)
    while True:
        topics, configs = destination.list_topics(), destination.read_configs(names)
        missing = [
            name
            for name in names
            if name not in topics
            or topics[name].id in deleted_ids
            or name not in configs
            or SOURCE_KEY not in configs[name].own
        ]
        if not missing:
            break
        timeout.wait(f"the destination does not report {some_of(missing)} as an unfinished copy")
    destination.topic_ids |= {name: topics[name].id for name in names}
    migration.configs |= configs


def _release_written(migration: Migration, adopted: Collection[TopicPlan]) -> None:
    """Gives back the topics that a producer has written just before they became read-only."""
    ends = migration.destination.read_ends(migration.list_existing(adopted))
    if written := {key.topic for key, each in ends.items() if each.end_offset}:
        migration.destination.make_writable(written)
        migration.problems |= dict.fromkeys(written, "a producer has begun to write to it here. Stop the producer")


def _create_again(migration: Migration, plans: Collection[TopicPlan], now_ms: int) -> None:
    old_ids = [migration.destination.topic_ids[each.name] for each in plans]
    for plan in plans:
        assert plan.source is not None
        origin = Origin(migration.cluster_id, plan.source.id_text, now_ms)
        settings = {**migration.configs[plan.name].own, SOURCE_KEY: origin.encode()}
        topic = NewTopic(plan.name, plan.source.partitions, configs=settings)
        migration.destination.delete_copy(plan.name)
        _create(
            migration, [topic if plan.existing is None else topic._replace(replication_factor=plan.existing.replicas)]
        )
        del migration.records[plan.name], migration.sizes[plan.name]
    _await_copies(migration, [each.name for each in plans if each.name not in migration.problems], old_ids)


def _copy(migration: Migration, plans: Collection[TopicPlan]) -> None:
    copier = Copier(
        migration.source,
        migration.destination,
        compacted_there={each.name for each in plans if each.may_be_compacted},
        compacted_here={each.name for each in plans if migration.configs[each.name].is_compacted},
    )
    sources = migration.source.read_bounds(migration.partitions_of(plans))
    try:
        with migration.reporter.progress("copying") as report:
            copier.run({key: each.stable_end for key, each in sources.items()}, report)
    finally:
        for key, offsets in sorted(copier.overtaken.items()):
            migration.reporter.warn(
                f"the source has deleted the offsets {offsets.start} to {offsets.stop - 1} of {key} before they "
                "were copied, so the copy now starts after them too. To keep such records, run the command more "
                "often, or raise the source's retention"
            )
    migration.problems |= copier.problems
    migration.records.update(copier.records)
    migration.sizes.update(copier.sizes)


def _verify_tombstones(migration: Migration, plans: Collection[TopicPlan], began_ms: int) -> list[TopicPlan]:
    """Returns the compacted copies that have missed a deletion, and records that the others are complete."""
    origins = {
        each.name: origin
        for each in plans
        if each.may_be_compacted and (origin := decode_origin(migration.configs[each.name].own[SOURCE_KEY]))
    }
    now_ms = migration.read_clock_ms()
    doubted = [
        each for each in plans if each.name in origins and may_lack_tombstones(origins[each.name], each.configs, now_ms)
    ]
    ends = migration.destination.read_ends(migration.partitions_of(doubted))
    sources, compacted = migration.source.read_bounds(ends), frozenset([Side.SOURCE])
    comparisons = [
        Comparison(key, max(sources[key].start, each.start_offset), each.end_offset, compacted, follows_keys=True)
        for key, each in ends.items()
    ]
    outdated, unproven = set(), set()
    for each in run_comparisons(migration, comparisons) if comparisons else ():
        name = each.partition.topic
        if each.difference is not None and each.difference.is_missed_deletion:
            outdated.add(name)
        elif each.difference is not None:
            migration.problems[name] = f"the copy differs ({each.difference}). {advise_starting_over(name)}"
        elif each.is_uncertain:
            unproven.add(name)
    migration.destination.change_settings(
        {
            name: {SOURCE_KEY: replace(origin, complete_ms=began_ms).encode()}
            for name, origin in origins.items()
            if origin.complete_ms != began_ms and name not in {*outdated, *unproven, *migration.problems}
        }
    )
    return [each for each in doubted if each.name in outdated and each.name not in migration.problems]


def _verify_source_ids(migration: Migration) -> None:
    with migration.source.naming_errors():
        ids = {each.name: each.id for each in everything(migration.source.client)[1]}
    for plan in migration.copied:
        if plan.source is not None and ids.get(plan.name) != plan.source.id:
            migration.problems[plan.name] = f"it was deleted at the source meanwhile. {advise_starting_over(plan.name)}"
