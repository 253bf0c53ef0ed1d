"""Finds the partitions in which a group makes no progress although it does elsewhere, and says how to look at the next
record and skip it.

One record on which the application keeps failing (a poison record) looks like this. So does a call that hangs, which is
why the sentence leaves the decision to the user.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from admin.committed_records import find_first_records
from client.advice import command
from client.client import Client
from protocol.extensions.group_lag import Progress, TimeLag
from protocol.ids import TopicPartition

STALLED_S: Final = 45.0
"""How long records must have waited without a commit. Kafka Streams commits only every 30 seconds."""
PARTITIONS_MAX: Final = 3


class StalledPartition(msgspec.Struct, kw_only=True):
    topic: str
    partition: int
    position: int
    next_record: int | None
    """The offset of the next committed record, which markers can separate from `position`. None if it is unknown."""


def select_stalled(times: Mapping[str, TimeLag], unread: Mapping[str, bool]) -> list[str]:
    """Returns the stalled partitions. `unread` has those with readable records, each with whether it has an owner."""
    known_moves_s = [each.moved.seconds for each in times.values() if not each.moved.is_lower_bound]
    last_move_s = min(known_moves_s, default=None)

    def is_stalled(name: str) -> bool:
        time = times.get(name)
        if time is None or time.waited is None:
            return False
        stalled_s = min(time.waited.seconds, time.moved.seconds)
        is_stuck = time.progress is Progress.STUCK
        if stalled_s < STALLED_S and not is_stuck:
            return False
        # The last commits of a group that has stopped are not simultaneous, so a slightly later one proves nothing.
        have_others_moved = last_move_s is not None and last_move_s < stalled_s / 2
        # Without a commit elsewhere, a shorter wait may be the group's commit interval: 60 s in Kafka Connect.
        is_stuck_alone = is_stuck and len(unread) == 1 and unread[name]
        return have_others_moved or is_stuck_alone

    return list(filter(is_stalled, unread))


def collect_facts(client: Client, unread: Mapping[TopicPartition, range]) -> list[StalledPartition]:
    """Looks up the next record of the first few stalled partitions. Leaves out those in which only markers wait."""
    chosen = {key: unread[key] for key in sorted(unread)[:PARTITIONS_MAX]}
    found = find_first_records(client, chosen) if chosen else {}
    return [
        StalledPartition(topic=key.topic, partition=key.partition, position=offsets.start, next_record=found.get(key))
        for key, offsets in chosen.items()
        if key not in found or found[key] is not None
    ]


def describe(group: str, stalled: StalledPartition) -> str:
    topic, number, offset = stalled.topic, stalled.partition, stalled.next_record
    start = stalled.position if offset is None else offset
    show = command("consume", "-p", str(number), "-o", str(start), "-n", "1", "--read-committed", names=[topic])
    target = "OFFSET" if offset is None else str(offset + 1)
    skip = command("group", "seek", f"--topic={topic}:{number}", "--to", target, names=[group])
    placeholder = ", where OFFSET is the record's offset plus 1" if offset is None else ""
    return (
        f"It makes no progress in {topic}-{number}. To see the next record there, run `{show}`. If the application "
        f"keeps failing on that record, stop its consumers, and skip the record with `{skip}`{placeholder}."
    )
