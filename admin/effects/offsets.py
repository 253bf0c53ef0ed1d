"""Works out how many records a group will skip or read again if its offsets are moved or deleted, and says so."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import NamedTuple

from admin.committed_records import count_records
from admin.effects.logs import LogReader
from client.any_group import positions_of
from client.client import Client
from client.groups import SHARE, Position
from client.offsets import Offsets, offsets_at
from common.listing import NAMED_MAX, some_of
from common.quantities import pluralize
from protocol.constants import EARLIEST, LATEST
from protocol.ids import TopicPartition


class Move(NamedTuple):
    """A group's new offset in one partition."""

    partition: TopicPartition
    offset: int | None
    """The group's offset now."""
    requested: int
    new_offset: int
    """The offset within the log that is closest to the requested one."""
    skips: int
    """The number of records before the new offset that the group is not known to have read."""
    rereads: int
    is_known: bool
    """Whether the group has an offset that tells what it has read. One beyond the end of the log does not."""
    is_exact: bool = True
    """False if the numbers are upper bounds. They count offsets, which may be transaction markers, aborted records or
    gaps. Also, a queue does not report which later records it has finished.
    """
    counted: range = range(0)
    """The offsets among which those of `skips` and `rereads` are."""
    has_records: bool = True
    """False if `counted` is known to have no committed record."""


class Deletion(NamedTuple):
    """A group's offset that is to be deleted. The numbers are None if the partition's leader does not respond."""

    partition: TopicPartition
    offset: int
    may_skip: int | None
    """The number of unread records, which the group skips if it starts again at the end."""
    may_reread: int | None
    """The number of records that the group reads again if it starts again at the beginning."""


def predict_moves(client: Client, types: Mapping[str, str], requested: Mapping[str, Offsets]) -> dict[str, list[Move]]:
    """Returns the moves of each group to its `requested` offsets. `types` has the type of each group.

    Raises ClientError if a partition has no leader.
    """
    partitions = {each for offsets in requested.values() for each in offsets}
    # The ends come first. A queue's lag then includes every record before them, so none seems finished by mistake.
    starts, ends = (offsets_at(client, partitions, place) for place in (EARLIEST, LATEST))
    positions = client.map_by_key(lambda group: positions_of(client, group, types[group]), requested)
    moves = {
        group: [
            predict_move(each, positions[group].get(each), offset, range(starts[each], ends[each]))
            for each, offset in sorted(offsets.items())
        ]
        for group, offsets in requested.items()
    }
    return _check_counts(client, moves)


def _check_counts(client: Client, moves: Mapping[str, Sequence[Move]]) -> dict[str, list[Move]]:
    """Leaves a move exact only if each offset that it counts is seen to be a committed record."""
    ranges: dict[TopicPartition, range] = {}
    for move in chain.from_iterable(moves.values()):
        if move.counted:
            known = ranges.get(move.partition, move.counted)
            ranges[move.partition] = range(min(known.start, move.counted.start), max(known.stop, move.counted.stop))
    counts = count_records(client, ranges) if ranges else {}

    def check(move: Move) -> Move:
        if not move.counted:
            return move
        count = counts.get(move.partition)
        return move._replace(is_exact=move.is_exact and count == len(ranges[move.partition]), has_records=count != 0)

    return {group: list(map(check, of_group)) for group, of_group in moves.items()}


def predict_move(partition: TopicPartition, position: Position | None, requested: int, log: range) -> Move:
    new = min(max(requested, log.start), log.stop)
    offset = None if position is None else position.offset
    if position is None or position.offset > log.stop:
        return Move(
            partition, offset, requested, new, new - log.start, 0, is_known=False, counted=range(log.start, new)
        )
    first, unread = _find_unread(position, log)
    finished_later = log.stop - first - unread
    skips = min(max(new - first, 0), unread)
    rereads = max(first - new, 0) + min(finished_later, log.stop - new)
    is_exact = not (finished_later and unread and first < new < log.stop)
    counted = range(min(first, new), log.stop if finished_later else max(first, new))
    return Move(partition, offset, requested, new, skips, rereads, is_known=True, is_exact=is_exact, counted=counted)


def predict_deletions(
    client: Client, positions: Mapping[str, Mapping[TopicPartition, Position]]
) -> dict[str, list[Deletion]]:
    """Returns what each group loses with these `positions`. A broker that is down does not prevent the deletion."""
    logs = LogReader(client).read_offsets({each for of_group in positions.values() for each in of_group})

    def predict(partition: TopicPartition, position: Position) -> Deletion:
        if (log := logs.get(partition)) is None:
            return Deletion(partition, position.offset, None, None)
        _, unread = _find_unread(position, log)
        return Deletion(partition, position.offset, unread, len(log) - unread)

    return {group: [predict(*each) for each in sorted(of_group.items())] for group, of_group in positions.items()}


def _find_unread(position: Position, log: range) -> tuple[int, int]:
    """Returns the offset of the first unread record, and the number of unread records, which a queue reports itself."""
    first = min(max(position.offset, log.start), log.stop)
    return first, log.stop - first if position.lag is None else min(position.lag, log.stop - first)


def describe_moves(moves: Mapping[str, Sequence[Move]], types: Mapping[str, str]) -> list[str]:
    """Returns the sentences about these moves, by group. The groups that skip the most are named first."""
    weights = {group: sum(each.skips for each in of_group if each.is_known) for group, of_group in moves.items()}
    sentences = [
        sentence
        for subject, groups in _name_groups(weights, types)
        for sentence in _describe_moves_of(subject, [each for group in groups for each in moves[group]])
    ]
    every = [each for of_group in moves.values() for each in of_group]
    if empty := sorted({each.partition for each in every if each.skips and not each.has_records}):
        sentences.append(
            f"The skipped offsets of {some_of(empty)} have no committed record, only transaction markers, aborted "
            "records or gaps. To skip a record, move to its offset plus 1."
        )
    if late := sorted({each.partition for each in every if each.requested > each.new_offset}):
        sentences.append(f"The target is after the last record of {some_of(late)}, so the new offset is the end.")
    if early := sorted({each.partition for each in every if each.requested < each.new_offset}):
        sentences.append(f"The target is before the first record of {some_of(early)}, so the new offset is the start.")
    return sentences


def _describe_moves_of(subject: str, moves: Sequence[Move]) -> Iterator[str]:
    known = [each for each in moves if each.is_known]
    bound = "" if all(each.is_exact for each in known) else "up to "
    clauses = []
    if skipping := [each for each in known if each.skips]:
        count = pluralize(sum(each.skips for each in skipping), "unread record")
        clauses.append(f"skip {bound}{count} of {_name_topics(skipping)}")
    if rereading := [each for each in known if each.rereads]:
        count = pluralize(sum(each.rereads for each in rereading), "record")
        clauses.append(f"read {bound}{count} of {_name_topics(rereading)} again")
    if clauses:
        yield f"{subject} will {', and '.join(clauses)}."
    if starting := [each for each in moves if each.skips and not each.is_known]:
        bound = "" if all(each.is_exact for each in starting) else "up to "
        yield (
            f"{subject} will start after {bound}{pluralize(sum(each.skips for each in starting), 'record')} of "
            f"{_name_topics(starting)}, in {pluralize(len(starting), 'partition')} without a valid offset so far."
        )
    elif not clauses:
        yield f"{subject} will skip no records{', and read none again' if len(known) == len(moves) else ''}."


def describe_deletions(deletions: Mapping[str, Sequence[Deletion]], types: Mapping[str, str]) -> list[str]:
    """Returns the sentences about these deletions, by group. The groups that may skip the most are named first."""
    weights = {group: sum(each.may_skip or 0 for each in of_group) for group, of_group in deletions.items() if of_group}
    sentences = []
    for subject, groups in _name_groups(weights, types):
        lost = [each for group in groups for each in deletions[group]]
        setting = "share.auto.offset.reset" if all(types[each] == SHARE for each in groups) else "auto.offset.reset"
        bound = "at least " if any(each.may_skip is None for each in lost) else ""
        skipped = pluralize(sum(each.may_skip or 0 for each in lost), "unread record")
        reread = pluralize(sum(each.may_reread or 0 for each in lost), "record")
        sentences.append(
            f"{subject} will start again in {_name_topics(lost)} where {setting} says: latest, the default, skips "
            f"{bound}{skipped} and all that arrive until then; earliest reads {bound}{reread} again."
        )
    if unknown := sorted({each.partition for lost in deletions.values() for each in lost if each.may_skip is None}):
        sentences.append(f"The records of {some_of(unknown)} cannot be counted, because a leader does not respond.")
    return sentences


def _name_groups(weights: Mapping[str, int], types: Mapping[str, str]) -> list[tuple[str, list[str]]]:
    """Returns the subjects of sentences, each with its groups. Those with the least weight share one subject."""
    groups = sorted(weights, key=lambda group: (-weights[group], group))
    count = len(groups) if len(groups) <= NAMED_MAX + 1 else NAMED_MAX
    named = [(f"The queue {each}" if types[each] == SHARE else each, [each]) for each in groups[:count]]
    return [*named, (pluralize(len(others), "other group"), others)] if (others := groups[count:]) else named


def _name_topics(changes: Iterable[Move | Deletion]) -> str:
    return some_of(sorted({each.partition.topic for each in changes}))
