"""The steps that change nothing: reviewing the topics that exist here, and `--check`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from typing import NamedTuple

from admin.migration.activity import Bounds
from admin.migration.checker import Checker, compare_tail, find_last_records
from admin.migration.comparison import Comparison, Side
from admin.migration.migration import Migration
from admin.migration.plan import Action, TopicPlan, advise_starting_over
from admin.migration.settings import describe_deviations
from common.times import time_text


class Checked(NamedTuple):
    records: Counter[str]
    uncopied: Counter[str]
    """The offsets that the source has got since the last run."""
    unverified: set[str]
    """The finished topics without a difference in which late records at the source cannot be ruled out."""


def review(migration: Migration) -> None:
    """Verifies the topics that already have records here, and warns of settings that differ from the source's."""
    plans = migration.select(Action.FINISHED)
    for name, text in _compare(migration, plans, is_whole=False)[1].items():
        migration.problems[name] = (
            f"it already has other records here ({text}). If it is a finished copy, the source was written "
            "afterwards. Leave it out with --exclude, or delete it here"
        )
    for plan in migration.select(Action.RESUME, Action.ADOPT, Action.UNUSED):
        assert plan.existing is not None and plan.existing.config is not None
        config = plan.existing.config
        if plan.settings is not None:
            if plan.action is Action.ADOPT:
                config = config._replace(effective={**config.effective, **plan.settings.values, **config.own})
            if deviations := describe_deviations(plan.settings, config):
                migration.reporter.warn(f"unlike the source, {plan.name} has {', '.join(deviations)}")


def count_uncopied(migration: Migration) -> Counter[str]:
    plans = migration.copied
    copies = migration.destination.read_bounds(migration.list_existing(plans))
    counts: Counter[str] = Counter()
    for key in migration.partitions_of(plans):
        source = migration.bounds[key]
        counts[key.topic] += max(source.stable_end - max(source.start, copies[key].end if key in copies else 0), 0)
    return counts


def check(migration: Migration) -> Checked:
    """Compares every record. Differences become `problems`."""
    for plan in migration.select(Action.CREATE, Action.ADOPT):
        migration.problems[plan.name] = "it has not been copied yet"
    uncopied = count_uncopied(migration)
    comparisons, differences = _compare(migration, migration.select(Action.RESUME, Action.FINISHED), is_whole=True)
    for name, text in differences.items():
        if migration.plans[name].action is Action.RESUME:
            migration.problems[name] = f"the copy differs ({text}). {advise_starting_over(name)}"
        else:
            migration.problems[name] = f"it differs ({text}). Check whether a producer still writes to the source"
    unverified = _find_unverified(migration)
    for name, timestamp in sorted(unverified.items()):
        migration.reporter.warn(
            f"the source's last records of {name} cannot be compared, because retention or compaction has removed "
            f"those offsets here. The newest has the time {time_text(timestamp) or 'unknown'}. If that is after the "
            "finish, a producer has written to the source since"
        )
    records: Counter[str] = Counter()
    for each in comparisons:
        records[each.partition.topic] += 0 if each.is_repetition else each.records_count
    return Checked(records, uncopied, {*unverified})


def _find_unverified(migration: Migration) -> dict[str, int]:
    """Returns the finished topics that lack one of the source's last records, each with the latest such timestamp.

    Nothing stores where a copy was finished, and applications write to the following offsets. So a record that reached
    the source later shows only while this cluster still has its own record at that offset.
    """
    keys = migration.list_existing(migration.select(Action.FINISHED))
    sources, copies = migration.source.read_bounds(keys), migration.destination.read_bounds(keys)
    last = find_last_records(
        migration.source, {key: range(each.start, each.stable_end) for key, each in sources.items()}
    )
    wanted = {key: range(max(each.offset, copies[key].start), each.offset + 1) for key, each in last.items()}
    newest: dict[str, int] = {}
    for key in last.keys() - find_last_records(migration.destination, wanted).keys():
        newest[key.topic] = max(last[key].timestamp, newest.get(key.topic, last[key].timestamp))
    return newest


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
        is_finished = plan.action is Action.FINISHED
        if text := _compare_bounds(source, copy, is_finished=is_finished):
            differences.setdefault(key.topic, f"{key}: {text}")
            continue
        compacted = frozenset((Side if is_finished else [Side.SOURCE]) if plan.may_be_compacted else [])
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


def _compare_bounds(source: Bounds, copy: Bounds, *, is_finished: bool) -> str:
    if is_finished:
        return f"the source has the offsets {copy.end} to {source.end - 1} too" if source.end > copy.end else ""
    if copy.end > source.end:
        return f"the source ends at offset {source.end}, and the copy at {copy.end}"
    return f"the copy lacks the offsets {source.start} to {copy.start - 1}" if copy.start > source.start else ""
