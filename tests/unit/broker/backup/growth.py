"""The growth of a backup over many points.

The planning, consolidation and encoding of points are the product's. The brokers are simulated: a partition gets the
same number of bytes in every interval, and an upload takes no time and yields only sizes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import count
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
from storage.backup.encoding import HEADER
from storage.backup.points import DATA, METADATA, PointHeader, Range, object_key
from storage.backup.state import BackupState

INTERVAL_S: Final = 5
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


def simulate(partitions: int, bytes_per_s: int) -> Iterator[tuple[BackupState, int]]:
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
        positions = {key: Position(key, 0, 0, number * records) for key in keys}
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
