"""Tracks the log ends of a topic's partitions for the live view, which shows records as they arrive.

If more than 500 records arrive at once, the live view shows the newest ones and says how many it skipped. While the
user is searching, no records are skipped.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from client.client import Client
from client.offsets import offsets_at
from gateway.console.records.cursor import Span
from protocol.constants import EARLIEST, LATEST
from protocol.ids import TopicPartition

NOT_STARTED: Final = Span(10**18 - 1, 10**18 - 1)
"""The live view's read position for a partition that has had no leader since the user opened the view.

The offset is deliberately beyond the end of every real log. Once the partition has a leader, the live view moves the
position back to the log end. So the view shows only the records that arrive from then on.
"""


def follow_ends(
    client: Client, topic: str, spans: Mapping[int, Span], partitions: Collection[int]
) -> tuple[dict[int, Span], list[int]]:
    """Extends each partition's unread range to the current end of its log. If a partition is not in `spans` yet, its
    range begins at the log start offset.

    Returns (unread range by partition number, truncated partitions). A partition counts as truncated if its log now
    ends before the read position.
    """
    wanted = [TopicPartition(topic, number) for number in partitions]
    starts = offsets_at(client, [each for each in wanted if each.partition not in spans], EARLIEST)
    followed, truncated = {}, []
    for partition, end in offsets_at(client, wanted, LATEST).items():
        number = partition.partition
        at = starts[partition] if partition in starts else spans[number].at
        if end < at < NOT_STARTED.at:
            truncated.append(number)
        followed[number] = Span(min(at, end), end)
    return followed, sorted(truncated)


def keep_newest(spans: Mapping[int, Span], count: int) -> dict[int, Span]:
    """Shortens the offset ranges to at most `count` offsets in total, keeping the newest offsets of each range.

    The ranges share `count` equally, and a short range leaves its unused share to the others. For example, with a
    `count` of 100, ranges of 10, 200 and 300 offsets keep 10, 45 and 45.
    """
    kept = {}
    by_length = sorted(spans.items(), key=lambda item: item[1].limit - item[1].at)
    for place, (number, (at, limit)) in enumerate(by_length):
        length = min(limit - at, count // (len(spans) - place))
        kept[number], count = Span(limit - length, limit), count - length
    return kept
