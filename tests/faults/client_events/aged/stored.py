"""What a log still contains, according to its files. So no response to a fetch is the judge of another."""

from pathlib import Path
from typing import NamedTuple

from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.control import ControlRecordType, decode_control_key
from tests.support.compacted_logs import segments_of
from tests.support.tiering import EARLIEST, LATEST, objects_in, offset_at


class StoredLog(NamedTuple):
    topic: str
    start_offset: int
    end_offset: int
    segments: list[list[RecordBatch]]

    @property
    def batches(self):
        return [batch for segment in self.segments for batch in segment]

    def read(self, start_offset=0, *, with_aborted=True, with_markers=False):
        """Returns the key and value by offset."""
        found, is_aborting = [], {}
        for batch in reversed(self.batches):
            records = list(batch.records())
            if batch.is_control and records:
                is_aborting[batch.producer_id] = is_abort_marker(batch)
            is_aborted = batch.is_transactional and is_aborting.get(batch.producer_id)
            if with_markers if batch.is_control else with_aborted or not is_aborted:
                found += records
        return {
            each.offset: (_as_bytes(each.key), _as_bytes(each.value))
            for each in sorted(found, key=lambda each: each.offset)
            if each.offset >= max(start_offset, self.start_offset)
        }

    def describe(self):
        """Lists the batches as `FIRST-LAST:RECORDS`, with an `m` for a marker, and a `|` between segments."""
        return " | ".join(
            " ".join(f"{each.base_offset}-{each.last_offset}:{each.records_count}{'m' * each.is_control}" for each in s)
            for s in self.segments
        )


def is_abort_marker(batch):
    return batch.is_control and any(decode_control_key(each.key) == ControlRecordType.ABORT for each in batch.records())


def _as_bytes(buffer):
    return None if buffer is None else bytes(buffer)


def load_log(node, topic, store: Path | None = None):
    """Raises FileNotFoundError if the node replaces or deletes a segment meanwhile. `store` is its tiered storage."""
    start_offset, end_offset = (offset_at(node.bootstrap, topic, each) for each in (EARLIEST, LATEST))
    local = segments_of(node.data, topic)
    objects = objects_in(store, f"{topic}-*/0/*.log") if store else []
    # An upload that a stop has interrupted stays for a while, beside the later one that counts.
    remote = {int(path.name[:20]): path for path in sorted(objects, key=lambda path: path.stat().st_mtime_ns)}
    paths = [path for offset, path in sorted(remote.items()) if not local or offset < int(local[0].stem)] + local
    return StoredLog(topic, start_offset, end_offset, [list(iter_batches(each.read_bytes())) for each in paths])
