"""Logs whose first records are in tiered storage."""

from __future__ import annotations

import pytest

from protocol.ids import TopicPartition, derived_id
from restore.errors import RestoreError
from restore.plan import Mode
from storage.checkpoints import EpochEntry, encode_leader_epochs
from storage.log import Log
from storage.log_config import LogConfig
from storage.producer_entry import ProducerStateEntry
from storage.producer_snapshot import encode_snapshot
from storage.remote.folder_store import FolderStore
from storage.remote.location import StoreLocation
from storage.remote.segment_format import SegmentFormat, SegmentIndexes, segment_name
from storage.remote.segment_jobs import CopySegment
from storage.remote.segment_metadata import RemoteSegment, SegmentState, encode_event, update_of
from tests.support.files_check import damage_in
from tests.support.memory_files import MemoryFiles
from tests.support.node_in_memory import DATA
from tests.unit.restore.backups import (
    EPOCH,
    START_MS,
    BackupBuilder,
    contents,
    node_config,
    open_log,
    records_of,
    restore_node,
    topic_id,
)

METADATA = "__remote_log_metadata"
CONFIG = node_config(barnabas_tiered_url="file:///tiered")


@pytest.fixture(params=[False, True], ids=["plain", "compressed"])
def tiered(request):
    """Offsets 0 to 3 are in two remote segments that overlap. Offset 3 is of a transaction that is aborted at 5."""
    backup, files = BackupBuilder(), MemoryFiles()
    files.make_dirs("/tiered")
    store = FolderStore(files, StoreLocation("file", "/tiered"))
    backup.topic("events", config={"remote.storage.enable": "true", "local.retention.ms": "1"})
    backup.topic(METADATA)
    for value in (b"0", b"1", b"2"):
        backup.append("events", [value])
    backup.append_in_transaction("events", [b"aborted"], producer_id=7)
    backup.append("events", [b"4"])
    backup.end_transaction("events", 7, False)
    batches = backup.pending_batches("events")
    for start, end, producers in ((0, 1, []), (1, 3, [ProducerStateEntry(7, 0, -1, START_MS, 3)])):
        files.write_bytes("/segment", data := b"".join(batches[start : end + 1]))
        segment = RemoteSegment(
            topic="events",
            topic_id=topic_id("events"),
            partition=0,
            id=derived_id(start),
            start_offset=start,
            end_offset=end,
            max_timestamp_ms=START_MS,
            broker_id=1,
            event_timestamp_ms=START_MS,
            size=len(data),
            leader_epochs=((EPOCH, start),),
        )
        indexes = SegmentIndexes(
            b"", b"", encode_snapshot(producers), encode_leader_epochs([EpochEntry(EPOCH, 0)]), None
        )
        options = SegmentFormat(chunk_bytes=50, compresses=request.param)
        CopySegment(segment_name(segment), len(data), indexes, {}, options, 2**62).run(store, [files.open("/segment")])
        backup.append(
            METADATA, [encode_event(segment), encode_event(update_of(segment, SegmentState.COPY_FINISHED, 1, 0))]
        )
    # As after a restart, the broker knows only where its local log begins.
    backup.change("events", tiered_end_offset=3)
    backup.point()
    return backup, files, store


def aborted_in(log):
    return [(each.first_offset, each.last_offset) for segment in log.segments for each in segment.aborted]


@pytest.mark.parametrize("options", [{"force": True}, {"mode": Mode.READ_ONLY}])
def test_only_the_tail_is_restored_with_the_epochs_and_transactions_before_it(tiered, options):
    backup, files, store = tiered
    before = contents(store)
    restore_node(backup.store, files, CONFIG, **options)
    assert not damage_in(files, [DATA])
    name, config = TopicPartition("events", 0), LogConfig(is_tiered=True)
    log = Log.open(files, f"{DATA}/events-0", name, config, now_ms=START_MS, clean_shutdown=True)
    assert (log.log_start_offset, log.local_start_offset, log.log_end_offset) == (0, 4, 6)
    assert [record.value for record in records_of(log)] == [b"4"]
    assert log.leader_epochs.entries == [(EPOCH, 0)]
    assert aborted_in(log) == [(3, 5)]
    assert contents(store) == before


def test_a_fork_downloads_the_remote_segments_and_forgets_them(tiered, monkeypatch):
    monkeypatch.setattr("restore.tiered._BLOCK_BYTES", 100)
    backup, files, _ = tiered
    restore_node(backup.store, files, CONFIG, mode=Mode.FORK)
    log = open_log(files, "events")
    assert [record.value for record in records_of(log)] == [b"0", b"1", b"2", b"aborted", b"4"]
    assert aborted_in(log) == [(3, 5)]
    (snapshot,) = (name for name in files.list_dir(f"{DATA}/__cluster_metadata-0") if name.endswith(".checkpoint"))
    metadata = files.read_bytes(f"{DATA}/__cluster_metadata-0/{snapshot}")
    assert METADATA.encode() not in metadata and b"remote.storage.enable" not in metadata


def test_the_settings_of_tiered_storage_are_needed_before_the_takeover(tiered):
    backup, files, _ = tiered
    before = contents(backup.store)
    with pytest.raises(RestoreError, match=r"barnabas\.tiered\.url"):
        restore_node(backup.store, files, force=True)
    assert contents(backup.store) == before
