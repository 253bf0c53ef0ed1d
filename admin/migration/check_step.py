"""The steps that change nothing: reviewing the topics that exist here, and `--check`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple

from admin.migration.activity import Bounds
from admin.migration.checker import Checker, compare_tail
from admin.migration.comparison import Comparison, Side
from admin.migration.migration import Migration
from admin.migration.plan import ADVICE_FOR_FINISHED, Action, TopicPlan, advise_starting_over
from admin.migration.settings import describe_deviations
from common.listing import some_of
from common.quantities import pluralize
from protocol.ids import TopicPartition

_CANNOT_TELL: Final = (
    "cannot tell whether it has all records of the source, because no finish is stored for it, as after one by 0.9.0. "
    "The offsets that both sides still have are equal. Leave it out with --exclude"
)


class Checked(NamedTuple):
    records: Counter[str]
    uncopied: Counter[str]
    """The offsets that the source has got since the last run, or that wait behind an open transaction."""
    unknown: set[str]
    """The topics without a stored finish, in which no difference was found."""


def review(migration: Migration) -> None:
    """Verifies the topics that are in use here, and warns of settings that differ from the source's."""
    _find_late_offsets(migration)
    plans = migration.select(Action.UNRECORDED)
    comparisons, differences = _compare(migration, plans, is_whole=False)
    equal = {each.partition.topic for each in comparisons if each.records_count}
    with_records = {key.topic for key, each in migration.bounds.items() if each.start < each.end}
    for plan in plans:
        if plan.name in differences or (plan.name in with_records and plan.name not in equal):
            evidence = differences.get(plan.name, "none of the source's last records is here")
            migration.problems[plan.name] = (
                f"it already has other records here ({evidence}), and no finish is stored for it. If 0.9.0 has "
                "finished it, or applications use it, leave it out with --exclude. Otherwise delete it here"
            )
    for plan in migration.select(Action.RESUME, Action.ADOPT, Action.UNUSED):
        config = plan.existing.config if plan.existing and plan.action is Action.UNUSED else plan.future_config
        if plan.settings and config and (deviations := describe_deviations(plan.settings, config)):
            migration.reporter.warn(f"unlike the source, {plan.name} has {', '.join(deviations)}")


def _find_late_offsets(migration: Migration) -> None:
    """Compares the source's ends with those that the finish has stored."""
    for key in migration.partitions_of(migration.select(Action.FINISHED)):
        finish, end = migration.plans[key.topic].finish, migration.bounds[key].end
        assert finish is not None
        if end > (stored := finish.end_of(key.partition)):
            event = (
                f"the source has got the offsets {stored} to {end - 1} of {key} since, which are not here. Check "
                "whether a producer still writes there"
            )
        elif end < stored:
            event = f"the source has truncated {key} from offset {stored} to {end} since"
        else:
            continue
        migration.problems.setdefault(key.topic, f"it was {finish}, and {event}. {ADVICE_FOR_FINISHED}")


def count_uncopied(migration: Migration) -> Counter[str]:
    plans = migration.copied
    copies = migration.destination.read_bounds(migration.list_existing(plans))
    sources = {key: migration.bounds[key] for key in migration.partitions_of(plans)}
    count_blocked(migration, sources)
    counts: Counter[str] = Counter()
    for key, source in sources.items():
        counts[key.topic] += max(source.end - max(source.start, copies[key].end if key in copies else 0), 0)
    return counts


def count_blocked(migration: Migration, sources: Mapping[TopicPartition, Bounds]) -> Counter[str]:
    """Counts the offsets that wait behind open transactions, and warns of them."""
    blocked = {key: each for key, each in sorted(sources.items()) if each.stable_end < each.end}
    counts: Counter[str] = Counter()
    for key, each in blocked.items():
        counts[key.topic] += each.end - each.stable_end
    if blocked:
        places = some_of(f"{key} at offset {each.stable_end}" for key, each in blocked.items())
        migration.reporter.warn(
            f"{pluralize(counts.total(), 'offset')} cannot be copied yet, because a transaction is open at the "
            f"source, in {places}. If the next run names the same offset, it may hang: abort it there"
        )
    return counts


def check(migration: Migration) -> Checked:
    """Compares every record. Differences become `problems`."""
    for plan in migration.select(Action.CREATE, Action.ADOPT):
        migration.problems[plan.name] = "it has not been copied yet"
    _find_late_offsets(migration)
    uncopied = count_uncopied(migration)
    plans = migration.select(Action.RESUME, Action.FINISHED, Action.UNRECORDED)
    comparisons, differences = _compare(migration, plans, is_whole=True)
    # A copy that is finished meanwhile gets other records, and must not be reported as one to delete.
    migration.destination.require_unfinished([each.name for each in plans if each.action is Action.RESUME])
    for name, text in differences.items():
        if migration.plans[name].action is Action.RESUME:
            migration.problems[name] = f"the copy differs ({text}). {advise_starting_over(name)}"
        else:
            migration.problems[name] = f"it differs from the source ({text})"
    unknown = {each.name for each in migration.select(Action.UNRECORDED)}
    migration.problems |= dict.fromkeys(unknown, _CANNOT_TELL)
    records: Counter[str] = Counter()
    for each in comparisons:
        records[each.partition.topic] += 0 if each.is_repetition else each.records_count
    return Checked(records, uncopied, unknown)


def _compare(
    migration: Migration, plans: Collection[TopicPlan], *, is_whole: bool
) -> tuple[list[Comparison], dict[str, str]]:
    """Compares existing topics with the source. Returns the comparisons, and each topic's first difference."""
    copies = migration.destination.read_bounds(migration.list_existing(plans))
    sources = migration.source.read_bounds(migration.partitions_of(plans))
    differences: dict[str, str] = {}
    comparisons = []
    for key, source in sources.items():
        plan, copy = migration.plans[key.topic], copies.get(key, Bounds(0, 0, 0))
        is_writable = plan.action is not Action.RESUME
        if text := _compare_bounds(source, copy, is_writable=is_writable):
            differences.setdefault(key.topic, f"{key}: {text}")
            continue
        compacted = frozenset((Side if is_writable else [Side.SOURCE]) if plan.may_be_compacted else [])
        start, end = max(source.start, copy.start), min(source.stable_end, copy.stable_end)
        comparisons.append(
            Comparison(key, start, end, compacted, follows_keys=True)
            if is_whole
            else compare_tail(key, source, copy, compacted)
        )
    done = (
        run_comparisons(migration, comparisons)
        if is_whole
        else Checker(migration.source, migration.destination).run(comparisons)
    )
    for each in done:
        if each.difference is not None:
            differences.setdefault(each.partition.topic, str(each.difference))
    return done, differences


def run_comparisons(migration: Migration, comparisons: Sequence[Comparison]) -> list[Comparison]:
    remaining = sum(max(each.end - each.position, 0) for each in comparisons)
    with migration.reporter.progress("comparing") as report:

        def advance(offsets: int) -> None:
            nonlocal remaining
            remaining = max(remaining - offsets, 0)
            report(remaining)

        report(remaining)
        return Checker(migration.source, migration.destination).run(comparisons, advance)


def _compare_bounds(source: Bounds, copy: Bounds, *, is_writable: bool) -> str:
    if is_writable:
        return f"the source has the offsets {copy.end} to {source.end - 1} too" if source.end > copy.end else ""
    if copy.end > source.end:
        return f"the source ends at offset {source.end}, and the copy at {copy.end}"
    return f"the copy lacks the offsets {source.start} to {copy.start - 1}" if copy.start > source.start else ""
