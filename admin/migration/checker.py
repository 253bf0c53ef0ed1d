"""Runs comparisons: fetches each range from the source once, and the same offsets from the copy."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from typing import Final

from admin.migration.activity import Bounds
from admin.migration.cluster import ProgressTimeout
from admin.migration.comparison import Comparison, Difference, Side
from admin.migration.fetcher import ROUND_BYTES, Fetcher, reporting_damage
from protocol.constants import LATEST, READ_COMMITTED
from protocol.ids import TopicPartition
from protocol.records.fetched import Fetched, next_offset

PARTITIONS_AT_ONCE: Final = 256
KEYS_MAX: Final = 300_000
"""How many keys all running comparisons may remember, at about 130 bytes each."""
TAIL_OFFSETS: Final = 16
TAIL_BYTES: Final = 32 << 10


def compare_tail(partition: TopicPartition, source: Bounds, copy: Bounds, compacted: frozenset[Side]) -> Comparison:
    """Returns a comparison of the last offsets that both sides have, which tells a copy from another log."""
    end = min(source.stable_end, copy.stable_end)
    return Comparison(partition, max(source.start, copy.start, end - TAIL_OFFSETS), end, compacted, follows_keys=False)


class Checker:
    def __init__(self, source: Fetcher, destination: Fetcher) -> None:
        self._clusters = {Side.SOURCE: source, Side.COPY: destination}

    def run(
        self, comparisons: Iterable[Comparison], on_progress: Callable[[int], None] = lambda offsets: None
    ) -> list[Comparison]:
        """Completes the comparisons, and returns them. A partition appears several times if it has too many keys."""
        waiting = deque(comparisons)
        done: list[Comparison] = []
        while waiting:
            running: dict[TopicPartition, Comparison] = {}
            while waiting and len(running) < PARTITIONS_AT_ONCE and waiting[0].partition not in running:
                running[waiting[0].partition] = waiting[0]
                waiting.popleft()
            waiting += self._complete(running, on_progress)
            done += running.values()
        return done

    def _complete(
        self, running: Mapping[TopicPartition, Comparison], on_progress: Callable[[int], None]
    ) -> list[Comparison]:
        """Returns further comparisons, for the keys that did not fit into memory."""
        postponed = []
        # Most of a large fetch would be wasted on a short range, so the size begins small.
        size = TAIL_BYTES
        timeout = ProgressTimeout(self._clusters[Side.SOURCE].client)
        while positions := {key: each.position for key, each in running.items() if not each.is_done}:
            fetched = self._fetch(Side.SOURCE, positions, size, running)
            self._compare({each.partition: each for each in fetched}, size, running)
            size = min(4 * size, max(ROUND_BYTES // len(positions), 1 << 20))
            advanced = sum(running[key].position - position for key, position in positions.items())
            on_progress(advanced)
            if advanced or any(running[key].is_done for key in positions):
                timeout.reset()
            else:
                timeout.wait(f"offsets of {next(iter(positions))} are out of range")
            while sum(each.keys_count for each in running.values()) > KEYS_MAX:
                postponed.append(max(running.values(), key=lambda each: each.keys_count).split())
        for side in Side:
            self._read_later(side, {key: each for key, each in running.items() if each.needs_later_records(side)})
        for each in running.values():
            each.conclude()
        return postponed

    def _compare(
        self, originals: dict[TopicPartition, Fetched], size: int, running: Mapping[TopicPartition, Comparison]
    ) -> None:
        ends = {}
        for key, each in originals.items():
            with reporting_damage(key):
                ends[key] = next_offset(each)
        while positions := {
            key: running[key].position
            for key, end in ends.items()
            if running[key].position < end and not running[key].is_done
        }:
            copies = self._fetch(Side.COPY, positions, 2 * size, running)
            for copy in copies:
                with reporting_damage(copy.partition):
                    running[copy.partition].compare(originals[copy.partition], copy)
            if not copies:
                return

    def _fetch(
        self,
        side: Side,
        positions: Mapping[TopicPartition, int],
        size: int,
        running: Mapping[TopicPartition, Comparison],
    ) -> list[Fetched]:
        """Returns the fetched batches. A comparison whose offset is out of range skips ahead, or ends."""
        cluster = self._clusters[side]
        fetched = cluster.fetch(positions, size)
        for key, bounds in cluster.read_bounds([each.partition for each in fetched if each.error_code]).items():
            if bounds.start > positions[key]:
                running[key].skip_to(bounds.start)
            elif bounds.end < positions[key]:
                running[key].difference = Difference(key, f"{side.value} was truncated to offset {bounds.end}")
        return [each for each in fetched if not each.error_code]

    def _read_later(self, side: Side, wanted: Mapping[TopicPartition, Comparison]) -> None:
        """Reads what one side has beyond the compared range.

        Its end is listed only now, so that it includes whatever has replaced a record during the comparison.
        """
        cluster = self._clusters[side]
        ends = cluster.list_offsets(dict.fromkeys(wanted, LATEST), READ_COMMITTED)
        positions = {key: each.end for key, each in wanted.items()}
        while positions := {
            key: at for key, at in positions.items() if at < ends[key] and wanted[key].needs_later_records(side)
        }:
            for each in cluster.fetch(positions):
                if each.error_code:  # Retention has passed the compared range.
                    wanted[each.partition].skip_to(ends[each.partition])
                    continue
                with reporting_damage(each.partition):
                    wanted[each.partition].add_later(side, each)
                    positions[each.partition] = next_offset(each)
