"""The growth of a backup: `python -m bench.backup_growth [--hours 24] [--retention-hours H] [--points FOLDER]`.

The planning, consolidation and encoding of points are the product's. The brokers are simulated: a partition gets the
same number of bytes in every interval, and an upload takes no time and yields only sizes.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator, Sequence
from itertools import count
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from broker.backup.draft import Draft
from broker.backup.erasure import Erasure
from broker.backup.maintenance import Maintenance
from broker.backup.messages import Outcome, Position, SpanResult, Task, TaskResult, Uploaded
from broker.backup.writer import POINTS_PER_FULL
from broker.environment.time_slicing import run_to_completion
from protocol.ids import derived_id
from storage.backup.data_objects import EMPTY_OBJECT_BYTES, ENTRY_BYTES, OBJECT_BYTES_MAX
from storage.backup.encoding import HEADER, encode_point
from storage.backup.points import DATA, METADATA, PointHeader, Range, object_key, point_key
from storage.backup.state import BackupState, full_point, incremental_point

INTERVAL_S: Final = 5
POINTS_PER_HOUR: Final = 3600 // INTERVAL_S
RECORD_BYTES: Final = 1000
TOPIC: Final = "load"
CLUSTER_ID: Final = "MkU3OEVBNTcwNTJENDM2Qg"
METADATA_KEY: Final = object_key(METADATA, 1, derived_id(1))


def upload(number: int, tasks: Sequence[Task]) -> Uploaded:
    uploaded, key, position, ranges = Uploaded(), "", OBJECT_BYTES_MAX, 0
    for task in tasks:
        results = []
        for span in task.spans:
            if position >= OBJECT_BYTES_MAX:
                key = object_key(DATA, number, derived_id(number, len(uploaded.object_sizes)))
                position, ranges = HEADER.size, 0
            size = (span.end_offset - span.start_offset) * RECORD_BYTES
            results.append(
                SpanResult(Outcome.DONE, [Range(span.start_offset, span.end_offset, 0, key, position, size, 0)])
            )
            position, ranges = position + size, ranges + 1
            uploaded.object_sizes[key] = position - HEADER.size + EMPTY_OBJECT_BYTES + ranges * ENTRY_BYTES
        uploaded.tasks.append(TaskResult(task.key, results))
    return uploaded


def simulate(partitions: int, bytes_per_s: int, retained_points: int | None) -> Iterator[tuple[BackupState, int]]:
    """Yields the state at each point, and the bytes that were uploaded for it."""
    records = bytes_per_s * INTERVAL_S // partitions // RECORD_BYTES
    keys = [(derived_id(TOPIC), each) for each in range(partitions)]
    draft, maintenance = Draft(None), Maintenance(Erasure())
    header = PointHeader(
        number=1,
        base=1,
        time_ms=0,
        cluster_id=CLUSTER_ID,
        generation=CLUSTER_ID,
        generation_start=1,
        metadata_key=METADATA_KEY,
    )
    for number in count(1):
        start = 0 if retained_points is None else max(number - retained_points, 0) * records
        positions = {key: Position(key, 0, start, number * records) for key in keys}
        base = number if number - header.base >= POINTS_PER_FULL else header.base
        if base == number:
            run_to_completion(maintenance.begin_consolidation(draft))
        optional = run_to_completion(maintenance.plan(draft, positions, bytes_per_s * INTERVAL_S))
        list(draft.plan(positions, optional))
        uploaded = upload(number, draft.tasks())
        list(draft.apply(uploaded))
        run_to_completion(maintenance.advance(draft, has_stale=False))
        header = replace(header, number=number, base=base, last_complete=number, time_ms=number * INTERVAL_S * 1000)
        yield BackupState(header, dict(draft.partitions), draft.object_sizes), sum(uploaded.object_sizes.values())


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.backup_growth", description=__doc__)
    parser.add_argument("--hours", type=int, default=24)
    parser.add_argument("--retention-hours", type=int)
    parser.add_argument("--partitions", type=int, default=1000)
    parser.add_argument("--mb-per-s", type=int, default=20)
    parser.add_argument("--points", type=Path, metavar="FOLDER", help="write the points there, for bench.backup_verify")
    options = parser.parse_args()
    retained = None if options.retention_hours is None else options.retention_hours * POINTS_PER_HOUR
    states = simulate(options.partitions, options.mb_per_s * 1_000_000, retained)
    before, uploaded, most = None, 0, 0
    for number, (state, size) in zip(range(1, options.hours * POINTS_PER_HOUR + 1), states, strict=False):
        uploaded += size
        most = max(most, sum(len(each.ranges) for each in state.partitions.values()))
        if options.points is not None:
            point = full_point(state) if before is None or state.header.is_full else incremental_point(before, state)
            path = options.points / point_key(number)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(encode_point(point))
        before = state
        if number % POINTS_PER_HOUR == 0:
            live = sum(each.size for partition in state.partitions.values() for each in partition.ranges)
            sys.stdout.write(
                f"hour {number // POINTS_PER_HOUR}: {number} points, {live / 1e9:.0f} GB retained, "
                f"at most {most} ranges, {uploaded / 1e9:.0f} GB uploaded\n"
            )
            sys.stdout.flush()
            most = 0


if __name__ == "__main__":
    main()
