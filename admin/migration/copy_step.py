"""The step that creates the copies and brings them up to date."""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from admin.migration.check_step import count_blocked, run_comparisons
from admin.migration.cluster import CHANGE_CHECK_S, ProgressTimeout, TopicChangedError
from admin.migration.comparison import Comparison, Side
from admin.migration.copier import Copier
from admin.migration.migration import Migration
from admin.migration.plan import Action, Finish, TopicPlan, advise_starting_over
from admin.migration.settings import Origin, decode_origin, may_lack_tombstones
from client.topics import CLUSTER_DEFAULT, NewTopic, create_topics
from common.listing import some_of
from config.migration import SOURCE_KEY
from protocol.errors import ErrorCode
from protocol.ids import uuid_to_string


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
    migration.source.require_same_topics(each.name for each in migration.copied)
    # The advice to delete a copy must never be given for one that applications use by now.
    migration.destination.require_unfinished(migration.configs)


def _prepare(migration: Migration, now_ms: int) -> None:
    """Creates the missing topics and partitions, and adopts the empty topics."""
    created, adopted = migration.select(Action.CREATE), migration.select(Action.ADOPT)
    migration.stored.forget_finishes(
        [each.name for each in (*created, *adopted, *migration.select(Action.UNUSED)) if each.finish is not None]
    )
    if finished := _find_finished(migration, [*created, *adopted]):
        raise TopicChangedError(f"{some_of(finished)} was finished meanwhile")
    create_copies(migration, created, now_ms)
    _adopt(migration, adopted, now_ms)
    _await_copies(migration, [each.name for each in migration.copied])
    # Another run may have finished a topic, and a user have deleted it, between the check above and the creation.
    for name, finish in _find_finished(migration, created).items():
        if name not in migration.problems and finish.copy_id != uuid_to_string(migration.destination.topic_ids[name]):
            migration.destination.delete_copy(name)
            raise TopicChangedError(f"{name} was finished meanwhile")
    migration.destination.add_partitions(
        {
            plan.name: plan.source.partitions
            for plan in migration.select(Action.ADOPT, Action.RESUME, Action.UNUSED)
            if plan.source and plan.existing and plan.existing.partitions < plan.source.partitions
        }
    )
    for plan in (*created, *adopted):
        if plan.settings and plan.settings.left_out:
            left_out = ", ".join(plan.settings.left_out)
            migration.reporter.warn(f"{plan.name} does not get the source's settings {left_out}")


def _find_finished(migration: Migration, plans: Collection[TopicPlan]) -> dict[str, Finish]:
    if plans:
        migration.stored.refresh()
    return {each.name: finish for each in plans if (finish := migration.stored.find_finish(each.name)) is not None}


def _build_origin(migration: Migration, plan: TopicPlan, now_ms: int) -> Origin:
    assert plan.source is not None
    return Origin(migration.cluster_id, plan.source.id_text, now_ms)


def create_copies(
    migration: Migration, plans: Collection[TopicPlan], now_ms: int = 0, *, validate_only: bool = False
) -> None:
    """Creates marked topics. One that the run has just deleted gets its former settings and number of replicas."""
    topics = []
    for plan in plans:
        assert plan.source is not None
        own = (migration.configs.get(plan.name) or plan.future_config).own
        settings = {**own, SOURCE_KEY: _build_origin(migration, plan, now_ms).encode()}
        replicas = CLUSTER_DEFAULT if plan.existing is None else plan.existing.replicas
        topics.append(NewTopic(plan.name, plan.source.partitions, replicas, configs=settings))
    for name, error in create_topics(migration.destination.client, topics, validate_only=validate_only).items():
        if error.code == ErrorCode.TOPIC_ALREADY_EXISTS:
            raise TopicChangedError(f"{name} was created here meanwhile")
        migration.problems[name] = f"it cannot be created: {error}"


def _adopt(migration: Migration, plans: Collection[TopicPlan], now_ms: int) -> None:
    """Turns empty topics into copies.

    Only the leaders can tell that a topic is still empty, and only once they reject producers. So it first gets a
    marker with which no run fills it, and gets the real marker and its settings after that check.
    """
    destination = migration.destination
    origins = {each.name: _build_origin(migration, each, now_ms) for each in plans}
    markers = {name: replace(each, is_adopting=True).encode() for name, each in origins.items()}
    present = {each.name: each.existing.config.own for each in plans if each.existing and each.existing.config}
    added = {
        each.name: {key: text for key, text in each.future_config.own.items() if key not in present[each.name]}
        for each in plans
    }
    # If another run has adopted and finished the topic since the plan was made, it has added these settings.
    destination.change_settings(
        {name: {SOURCE_KEY: marker} for name, marker in markers.items()},
        {name: {**dict.fromkeys(added[name]), SOURCE_KEY: present[name].get(SOURCE_KEY)} for name in markers},
    )
    ends = destination.read_ends(destination.list_partitions(markers))
    unfit = {key.topic for key, each in ends.items() if each.end_offset} | _find_finished(migration, plans).keys()
    destination.change_settings(
        {
            name: {SOURCE_KEY: None} if name in unfit else {**added[name], SOURCE_KEY: origins[name].encode()}
            for name in markers
        },
        {name: {SOURCE_KEY: marker} for name, marker in markers.items()},
    )
    if unfit:
        raise TopicChangedError(f"{some_of(sorted(unfit))} was written or finished here meanwhile")


def release_unadopted(migration: Migration) -> None:
    """Makes the topics writable again whose adoption was interrupted, and cannot be completed."""
    markers = {
        name: each.existing.marker
        for name, each in migration.plans.items()
        if each.existing is not None and each.existing.is_adopting and each.action is not Action.ADOPT
    }
    migration.destination.change_settings(
        {name: {SOURCE_KEY: None} for name in markers}, {name: {SOURCE_KEY: each} for name, each in markers.items()}
    )


def _await_copies(migration: Migration, names: Collection[str], deleted_ids: Collection[bytes] = ()) -> None:
    """Waits until the destination reports the copies, and notes their ids and settings."""
    destination, timeout = migration.destination, ProgressTimeout(migration.destination.client)
    while True:
        topics, configs = destination.list_topics(), destination.read_configs(names)
        origins = {name: decode_origin(each.own.get(SOURCE_KEY, "")) for name, each in configs.items()}
        missing = [
            name
            for name in names
            if name not in topics
            or topics[name].id in deleted_ids
            or not (origin := origins.get(name))
            or origin.is_adopting
        ]
        if not missing:
            break
        problem = f"the destination does not report {some_of(missing)} as an unfinished copy"
        if timeout.waited_s >= CHANGE_CHECK_S:
            raise TopicChangedError(problem)
        timeout.wait(problem)
    # The id of an existing topic stays that of the plan, so that a replaced topic is noticed.
    destination.topic_ids = {name: topics[name].id for name in names} | destination.topic_ids
    migration.configs |= configs


def _create_again(migration: Migration, plans: Collection[TopicPlan], now_ms: int) -> None:
    destination, old_ids = migration.destination, set()
    for plan in plans:
        destination.delete_copy(plan.name)
        old_ids.add(destination.topic_ids.pop(plan.name))
        create_copies(migration, [plan], now_ms)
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
        migration.records.update(copier.records)
        migration.sizes.update(copier.sizes)
        for key, offsets in sorted(copier.overtaken.items()):
            migration.reporter.warn(
                f"the source has deleted the offsets {offsets.start} to {offsets.stop - 1} of {key} before they "
                "were copied, so the copy now starts after them too. To keep such records, run the command more "
                "often, or raise the source's retention"
            )
    migration.problems |= copier.problems
    migration.uncopied |= count_blocked(migration, sources)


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
    incomplete = {*outdated, *unproven, *migration.problems}
    migration.destination.change_settings(
        {
            name: {SOURCE_KEY: replace(origin, complete_ms=began_ms).encode()}
            for name, origin in origins.items()
            if origin.complete_ms != began_ms and name not in incomplete
        }
    )
    return [each for each in doubted if each.name in outdated and each.name not in migration.problems]
