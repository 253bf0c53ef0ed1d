"""Logs whose first records are in tiered storage."""

from __future__ import annotations

import pytest

from protocol.ids import TopicPartition, derived_id
from restore.errors import RestoreError
from restore.plan import Mode
from restore.tiered import TieredAccess
from restore.verification import verify
from storage.backup.chain import Chain
from storage.checkpoints import LOG_START_OFFSET_CHECKPOINT, EpochEntry, decode_offsets, encode_leader_epochs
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
    restore_skipping_damage,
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
    monkeypatch.setattr("restore.remote_reader.BLOCK_BYTES", 100)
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


def problems(backup, files, number=1):
    return verify(backup.store, Chain(backup.store).latest(), number, tiered=TieredAccess(CONFIG, files)).problems


def remote_key(store, start_offset, suffix):
    (key,) = (key for key in contents(store) if f"/{start_offset:020d}-" in key and key.endswith(suffix))
    return key


@pytest.mark.parametrize("number", [1, None])
def test_verify_needs_the_settings_and_reads_the_remote_segments(tiered, number):
    backup, files, store = tiered
    assert problems(backup, files, number) == []
    (problem,) = verify(backup.store, Chain(backup.store).latest(), number).problems
    assert "barnabas.tiered.url" in problem
    key = remote_key(store, 0, ".log")
    store.put(key, [store.get(key)[:-1] + b"?"])
    (problem,) = problems(backup, files, number)
    assert key in problem


def test_verify_reports_every_object_without_which_a_restore_fails(tiered):
    backup, files, store = tiered
    failures = 0
    for place in (backup.store, store):
        for key, data in contents(place).items():
            if key.startswith("points/"):
                continue
            place.delete([key])
            try:
                restore_node(backup.store, files, CONFIG, mode=Mode.FORK)
            except RestoreError:
                failures += 1
                assert any(key in each for each in problems(backup, files)), key
            files.remove_tree(DATA)
            place.put(key, [data])
    assert failures == 5, "two objects of the backup, the records of both remote segments, and the first manifest"


def test_a_fork_skips_a_missing_remote_segment(tiered):
    backup, files, store = tiered
    store.delete([remote_key(store, 0, ".log")])
    _, lost = restore_skipping_damage(backup.store, files, CONFIG, mode=Mode.FORK)
    assert lost == [("events", 0, 2)]
    assert [record.value for record in records_of(open_log(files, "events"))] == [b"2", b"aborted", b"4"]
    assert not damage_in(files, [DATA])


def test_the_tiered_part_ends_earlier_if_its_last_indexes_are_missing(tiered):
    backup, files, store = tiered
    store.delete([remote_key(store, 1, ".indexes")])
    _, lost = restore_skipping_damage(backup.store, files, CONFIG)
    assert lost == [], "the backup still has these records"
    assert [record.value for record in records_of(open_log(files, "events"))] == [b"2", b"aborted", b"4"]


@pytest.mark.parametrize("topics", [["events"], ["ev*"]])
def test_a_partial_copy_has_the_list_of_remote_segments(tiered, topics):
    backup, files, _ = tiered
    restore_node(backup.store, files, CONFIG, mode=Mode.READ_ONLY, topics=topics)
    assert len(records_of(open_log(files, METADATA))) == 4


def test_a_log_starts_after_remote_segments_whose_records_in_the_list_are_lost(tiered):
    backup, files, _ = tiered
    (listed,) = backup.partitions[METADATA, 0].ranges
    data = bytearray(backup.store.get(listed.key))
    data[listed.position + 70] ^= 1
    backup.store.put(listed.key, [data])
    _, lost = restore_skipping_damage(backup.store, files, CONFIG)
    assert lost == [(METADATA, 0, 2), ("events", 0, 1)]
    assert decode_offsets(files.read_bytes(f"{DATA}/{LOG_START_OFFSET_CHECKPOINT}"))[TopicPartition("events", 0)] == 1
    assert not damage_in(files, [DATA])
