"""Remote segments are written and read back, in every format, through the caches."""

import asyncio
import json
import logging
import random
from functools import cache

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from msgspec.structs import replace

from broker.environment.environment import Environment, SystemRandom
from broker.environment.local_store_client import LocalStoreClient
from broker.environment.store_clients import Lane
from broker.tiering import storage_manager, store_settings
from broker.tiering.block_cache import PASSED_BLOCKS
from broker.tiering.storage_manager import RemoteStorageManager
from config.properties import load_node_config
from protocol.errors import ApiError
from protocol.ids import Uuid
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage import transaction_index
from storage.offset_index import OffsetIndex
from storage.remote.errors import CorruptObjectError, LocalFileError, ObjectNotFoundError, StoreAccessError
from storage.remote.manifest import decode_chunk_sizes, decode_manifest, encode_chunk_sizes
from storage.remote.segment_format import SegmentIndexes, segment_keys, segment_name
from storage.remote.segment_jobs import DownloadRange
from storage.remote.segment_metadata import RemoteSegment
from storage.time_index import TimeIndex
from storage.transaction_index import AbortedTransaction
from tests.support.clock import ManualClock
from tests.support.loop_executor import LoopExecutor, Slowness
from tests.support.memory_files import MemoryFiles
from tests.support.waiting import until

START = 1000
ABORTED = [AbortedTransaction(7, 990, 1003, 1004)]
COMPRESSED = {"compression.enabled": "true"}


class SourceSegment:
    """Batches of random sizes, with gaps between offsets and with timestamps out of order."""

    def __init__(self, seed=0, compression=0, empty=()):
        rng, offset = random.Random(seed), START
        offsets, times = OffsetIndex(START), TimeIndex(START)
        self.batches, self.records, self.data, largest = [], [], b"", (-1, START)
        for number in range(40):
            offset += rng.choice((0, 0, 0, 3))
            value = rng.randbytes(rng.choice((1, 30, 400)))
            records = [
                Record(offset=each, timestamp=each * 10 + rng.randrange(60), key=None, value=value)
                for each in range(offset, offset + rng.randint(1, 4))
            ]
            offset = records[-1].offset + 1
            batch = bytes(build_batch(records, compression=compression))
            if number in empty:
                batch = build_batch((), base_offset=records[0].offset, last_offset=offset - 1, max_timestamp=0)
            largest = max(largest, (max(each.timestamp for each in records), offset - 1), key=lambda pair: pair[0])
            if self.data and rng.random() < 0.3:
                offsets.append(offset - 1, len(self.data))
                times.maybe_append(*largest)
            self.batches.append((records[0].offset, offset - 1, batch))
            self.records += records
            self.data += batch
        self.indexes = SegmentIndexes(
            offsets.encode(), times.encode(), b"", b"0\n0\n", transaction_index.encode(ABORTED)
        )
        self.segment = RemoteSegment(
            topic="orders",
            topic_id=Uuid(bytes(range(16))),
            partition=3,
            id=Uuid(rng.randbytes(16)),
            start_offset=START,
            end_offset=offset + 1,
            max_timestamp_ms=largest[0],
            broker_id=1,
            event_timestamp_ms=5,
            size=len(self.data),
            leader_epochs=((0, START),),
        )


class GatedClient(LocalStoreClient):
    """Records the downloads of blocks, and can make them wait."""

    def __init__(self, environment):
        super().__init__(environment)
        self.downloads = []
        self.gate = asyncio.Event()
        self.gate.set()

    async def run(self, location, job, lane, files=()):
        if isinstance(job, DownloadRange):
            assert lane is Lane.READ
            self.downloads.append(job.chunks[0].position)
            await self.gate.wait()
        return await super().run(location, job, lane, files)


class Setup:
    def __init__(self):
        self.files, self.clock, self.managers = MemoryFiles(), ManualClock(), []
        for folder in ("/objects", "/data"):
            self.files.make_dirs(folder)
        executor = LoopExecutor(random.Random(0), Slowness(0))
        self.environment = Environment(self.clock, SystemRandom(), self.files, executor)
        self.client = GatedClient(self.environment)

    def manager(self, settings=()):
        settings = {"chunk.size": "300", "fetch.chunk.cache.size": "11200", **dict(settings)}
        overrides = ["barnabas.tiered.url=file:///objects", *(f"rsm.config.{k}={v}" for k, v in settings.items())]
        config = load_node_config(overrides=overrides).config
        self.managers.append(RemoteStorageManager(lambda: config, self.environment, self.client, ["/gone", "/data"]))
        return self.managers[-1]

    async def copy(self, manager, source):
        self.files.write_bytes("/segment", source.data)
        return await manager.copy_segment(source.segment, self.files.open("/segment"), source.indexes)

    def paths(self, source):
        return [f"/objects/{key}" for key in segment_keys(source.segment)]

    def change(self, path, change):
        self.files.write_bytes(path, change(self.files.read_bytes(path)))


@pytest.fixture
async def setup():
    made = Setup()
    yield made
    for manager in made.managers:
        await manager.close()


@cache
def key_pair_files(name):
    key, pem = rsa.generate_private_key(65537, 2048), serialization.Encoding.PEM
    return {
        "public": key.public_key().public_bytes(pem, serialization.PublicFormat.SubjectPublicKeyInfo),
        "private": key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()),
    }


def encrypted(folder, *names):
    """Returns the settings for these key pairs, of which the first encrypts."""
    settings = {
        "encryption.enabled": "true",
        "encryption.key.pair.id": names[0],
        "encryption.key.pairs": ",".join(names),
    }
    for name in names:
        for kind, content in key_pair_files(name).items():
            (folder / f"{name}.{kind}").write_bytes(content)
            settings[f"encryption.key.pairs.{name}.{kind}.key.file"] = folder / f"{name}.{kind}"
    return settings


def content(found):
    return b"".join(each.read(0, each.size) for each in found.ranges)


async def read_all(manager, source):
    data, offset = b"", START
    while (found := await manager.read(source.segment, offset, 2000, 1 << 40)) is not None:
        data += content(found)
        offset = max(last for _, last, batch in source.batches if data.endswith(batch)) + 1
    return data


@pytest.mark.parametrize("encrypts", [False, True])
@pytest.mark.parametrize("compresses", [False, True])
async def test_a_segment_comes_back_whatever_the_reader_s_own_format_is(setup, tmp_path, compresses, encrypts):
    keys, source = encrypted(tmp_path, "a") if encrypts else {}, SourceSegment()
    await setup.copy(setup.manager({**keys, "compression.enabled": compresses}), source)
    stored = setup.files.read_bytes(setup.paths(source)[0])
    assert (stored == source.data) is not (compresses or encrypts)
    assert not encrypts or max(source.records, key=lambda each: len(each.value)).value[:20] not in stored

    reader = setup.manager({**keys, "encryption.enabled": "false", "chunk.size": "77"})
    assert await read_all(reader, source) == source.data
    assert await reader.fetch_indexes(source.segment) == source.indexes
    assert await reader.aborted_transactions(source.segment) == ABORTED
    assert setup.files.list_dir("/data") == []

    for _ in range(2):
        await reader.delete_segment(source.segment)
    assert not any(map(setup.files.exists, setup.paths(source)))


@pytest.mark.parametrize("seed", range(3))
async def test_random_reads_return_whole_batches_within_their_limits(setup, seed):
    rng, source = random.Random(seed), SourceSegment(seed)
    # The large cache holds the whole segment, so no read may stop early.
    small, large = setup.manager(COMPRESSED if seed else {}), setup.manager({"fetch.chunk.cache.size": 1 << 30})
    await setup.copy(small, source)
    for _ in range(150):
        offset, max_bytes = rng.randint(START, source.segment.end_offset), rng.choice((0, 100, 1000, 5000, 1 << 20))
        end_offset = rng.choice((offset + rng.randrange(30), 1 << 40))
        later = [each for each in source.batches if each[1] >= offset]
        expected = []
        for _, last, batch in later:
            if last >= end_offset or (expected and sum(map(len, expected)) + len(batch) > max_bytes):
                break
            expected.append(batch)
        for manager in (small, large):
            found = await manager.read(source.segment, offset, max_bytes, end_offset)
            if not later:
                assert found is None
                continue
            least = len(expected) if manager is large else min(1, len(expected))
            [count] = [n for n in range(least, len(expected) + 1) if b"".join(expected[:n]) == content(found)]
            assert (found.size, found.first_batch_size) == (len(content(found)), len(expected[0]) if count else 0)
            assert not count or later[count - 1][1] < found.upper_bound_offset
            assert count == len(later) or found.upper_bound_offset <= max(later[count][0], offset)


async def test_a_read_begins_with_a_batch_that_has_records(setup):
    source, manager = SourceSegment(empty={3, 4, 5, 38, 39}), setup.manager({})
    await setup.copy(manager, source)
    offsets = [each[0] for each in source.batches]
    assert content(await manager.read(source.segment, offsets[3], 1, 1 << 40)) == source.batches[6][2]
    assert content(await manager.read(source.segment, offsets[3], 1, offsets[5])) == b""
    assert await manager.read(source.segment, offsets[38], 1, 1 << 40) is None


async def test_only_some_entries_of_a_long_index_are_cached(setup, monkeypatch):
    monkeypatch.setattr("storage.remote.segment_jobs.INDEX_ENTRIES_MAX", 3)
    await test_random_reads_return_whole_batches_within_their_limits(setup, 0)
    await test_lookups_by_timestamp(setup, 0)
    cached = [index for manager in setup.managers for index, _ in manager._indexes._entries.values()]
    assert len(cached) == 4 and all(0 < len(each.entries) <= 3 and each.size <= 36 for each in cached)


@pytest.mark.parametrize("compression", [0, 4])
async def test_lookups_by_timestamp(setup, compression):
    rng, source, manager = random.Random(0), SourceSegment(compression=compression), setup.manager()
    await setup.copy(manager, source)
    for timestamp in [0, *(each.timestamp + rng.randint(0, 1) for each in source.records), 1 << 50]:
        start = rng.choice((START, rng.randint(START, source.segment.end_offset)))
        found = await manager.offset_for_timestamp(source.segment, timestamp, start, 1 << 20)
        matches = ((r.timestamp, r.offset) for r in source.records if r.timestamp >= timestamp and r.offset >= start)
        assert (found and found[:2]) == next(matches, None)


async def test_a_download_is_shared_and_outlives_its_readers(setup):
    source, manager = SourceSegment(), setup.manager({"fetch.chunk.cache.prefetch.max.size": 0})
    await setup.copy(manager, source)
    setup.client.gate.clear()
    readers = [asyncio.create_task(manager.read(source.segment, START, 1, 1 << 40)) for _ in range(3)]
    await until(lambda: setup.client.downloads)
    for reader in readers:
        reader.cancel()
    await asyncio.wait(readers)
    setup.client.gate.set()
    assert content(await manager.read(source.segment, START, 1, 1 << 40)) == source.batches[0][2]
    assert setup.client.downloads.count(0) == 1


async def test_a_consumer_downloads_each_block_once_and_the_cache_stays_bounded(setup):
    source, manager = SourceSegment(), setup.manager()
    await setup.copy(manager, source)
    first = await manager.read(source.segment, START, 1, 1 << 40)
    assert max(setup.client.downloads) < first.size
    await manager.read(source.segment, START, 1, 1 << 40)
    await until(lambda: max(setup.client.downloads) >= first.size + 700, "blocks are downloaded ahead")
    assert await read_all(manager, source) == source.data
    assert sorted(setup.client.downloads) == list(range(0, len(source.data), 700))

    assert await read_all(manager, source) == source.data
    blocks = manager.block_cache.blocks
    assert 0 < blocks.size <= 11200 < len(source.data)
    setup.clock.now_s += 601
    blocks.trim()
    assert blocks.size == 0
    assert content(first) == source.batches[0][2], "a response that is being sent keeps its evicted block"


async def test_data_stays_cached_only_from_its_second_replay_on(setup, monkeypatch):
    monkeypatch.setattr(store_settings, "_BLOCK_BYTES_MAX", 700)
    source, manager = SourceSegment(), setup.manager({"fetch.chunk.cache.size": 1 << 20})
    await setup.copy(manager, source)
    assert await read_all(manager, source) == source.data
    assert len(setup.client.downloads) == len(set(setup.client.downloads)) > 2 * PASSED_BLOCKS
    assert manager.block_cache.blocks.size <= 700 * PASSED_BLOCKS
    assert await read_all(manager, source) == source.data
    setup.client.downloads.clear()
    assert await read_all(manager, source) == source.data
    assert setup.client.downloads == []


async def test_a_truncated_segment_gets_no_manifest(setup):
    source = SourceSegment()
    source.data = source.data[:-1]
    with pytest.raises(LocalFileError, match="truncated"):
        await setup.copy(setup.manager(), source)
    assert not any(map(setup.files.exists, setup.paths(source)))


def flip(data):
    return data[:50] + bytes([data[50] ^ 1]) + data[51:]


async def test_damaged_objects_give_errors_and_never_other_bytes(setup, tmp_path):
    source = SourceSegment()
    log, _, manifest = setup.paths(source)
    for settings, path, change, error in [
        (COMPRESSED, log, flip, "cannot be decompressed"),
        (encrypted(tmp_path, "a"), log, flip, "fails authentication"),
        ({}, log, lambda data: data[:-1], "ends before byte"),
        ({}, log, lambda data: data[:8] + b"\x7f" + data[9:], "at position 0: length"),
        ({}, manifest, lambda data: data[:-1], "not a valid manifest"),
        ({}, manifest, lambda data: data.replace(b'"version":"1"', b'"version":"2"'), "only 1 is supported"),
    ]:
        manager = setup.manager(settings)
        await setup.copy(manager, source)
        setup.change(path, change)
        with pytest.raises((CorruptObjectError, ApiError), match=error):
            await read_all(manager, source)
    setup.files.remove(manifest)
    with pytest.raises(ObjectNotFoundError):
        await read_all(manager, source)
    await setup.copy(manager, source)
    assert await read_all(manager, source) == source.data, "a failure is not cached"


async def test_a_damaged_offset_index_only_slows_reads_down(setup, caplog):
    source, manager = SourceSegment(), setup.manager()
    await setup.copy(manager, source)
    setup.change(setup.paths(source)[1], lambda data: b"\xff" * len(data))
    assert await read_all(manager, source) == source.data
    assert caplog.text.count("the offset index in") == 1
    with pytest.raises(CorruptObjectError, match="the transaction index"):
        await manager.aborted_transactions(source.segment)


async def test_keys_can_be_rotated_and_wrong_keys_are_named(setup, tmp_path):
    source = SourceSegment()
    await setup.copy(setup.manager(encrypted(tmp_path, "a")), source)
    assert await read_all(setup.manager(encrypted(tmp_path, "b", "a")), source) == source.data
    with pytest.raises(StoreAccessError, match="key pair 'a', which is not in"):
        await read_all(setup.manager(encrypted(tmp_path, "b")), source)
    mixed = {**encrypted(tmp_path, "a"), "encryption.key.pairs.a.private.key.file": tmp_path / "b.private"}
    with pytest.raises(StoreAccessError, match=r"b\.private is not the private key for"):
        await read_all(setup.manager(mixed), source)
    with pytest.raises(StoreAccessError, match=r"b\.private is not the private key of"):
        await setup.copy(setup.manager(mixed), source)


@pytest.mark.parametrize("compression", [0, 4])
async def test_the_heuristic_skips_segments_that_the_producer_compressed(setup, compression):
    source = SourceSegment(compression=compression)
    await setup.copy(setup.manager({**COMPRESSED, "compression.heuristic.enabled": "true"}), source)
    assert json.loads(setup.files.read_bytes(setup.paths(source)[2]))["compression"] is not bool(compression)


async def test_names_and_custom_metadata_are_aiven_s(setup):
    source = SourceSegment()
    assert await setup.copy(setup.manager(), source) is None
    name = segment_name(source.segment)
    assert name.startswith("orders-AAECAwQFBgcICQoLDA0ODw/3/00000000000000001000-")
    custom = await setup.copy(setup.manager({"custom.metadata.fields.include": "OBJECT_KEY,OBJECT_PREFIX"}), source)
    assert custom == bytes([2, 1, 1, 1, 2, len(name) + 1, len(name) + 1]) + name.encode()


@pytest.mark.parametrize(
    ("sizes", "encoded"),
    [
        ([], "00000000"),
        ([9], "00000001 00000009"),
        ([5, 5, 1], "00000003 00000005 01 00 00 00000001"),
        ([300, 44, 70000], "00000003 0000002c 02 0100 0000 00011170"),
    ],
)
def test_chunk_sizes(sizes, encoded):
    assert encode_chunk_sizes(sizes) == bytes.fromhex(encoded)
    assert decode_chunk_sizes(bytes.fromhex(encoded)) == sizes


async def test_any_damage_to_a_manifest_is_a_corrupt_object(setup):
    source, rng, failures = SourceSegment(), random.Random(0), 0
    await setup.copy(setup.manager(COMPRESSED), source)
    data = setup.files.read_bytes(setup.paths(source)[2])
    for position in range(data.index(b"remoteLog")):
        try:
            decode_manifest(data[:position] + rng.choice((b"9", b"-", b"", b"[", b".")) + data[position + 1 :], "key")
        except CorruptObjectError:
            failures += 1
    assert failures > 300


async def test_an_unusable_store_is_logged_once_and_so_is_its_return(setup, caplog, monkeypatch):
    monkeypatch.setattr(storage_manager, "_FIRST_CHECK_DELAY_S", 0.001)
    monkeypatch.setattr(storage_manager, "_LONGEST_CHECK_DELAY_S", 0.001)
    caplog.set_level(logging.INFO)
    setup.files.remove_tree("/objects")
    manager = setup.manager()
    manager.start(may_write=True)
    await until(lambda: manager.last_error)
    for _ in range(3):
        with pytest.raises(StoreAccessError):
            await setup.copy(manager, SourceSegment())
    setup.files.make_dirs("/objects")
    await until(lambda: manager.last_error is None)
    assert caplog.messages == [
        "Tiered storage cannot copy or read segments: the folder /objects does not exist; create or mount it",
        "Tiered storage uses file:///objects",
    ]
    assert setup.files.list_dir("/objects") == []

    setup.files.remove_tree("/objects")
    with pytest.raises(StoreAccessError):
        await setup.copy(manager, SourceSegment())
    await until(lambda: manager.last_error, "a failed job restarts the check")


@pytest.mark.parametrize("entry", [AbortedTransaction(0, 0, 0, 0), AbortedTransaction(7, 990, 1 << 20, 1004)])
async def test_an_impossible_transaction_index_is_not_believed(setup, entry):
    source, manager = SourceSegment(), setup.manager()
    source.segment = replace(source.segment, start_offset=0)
    source.indexes = SegmentIndexes(b"", b"", b"", b"0\n0\n", entry.encode())
    await setup.copy(manager, source)
    with pytest.raises(CorruptObjectError, match="transaction index"):
        await manager.aborted_transactions(source.segment)


async def test_an_empty_batch_with_a_wrong_checksum_is_not_skipped(setup):
    source, manager = SourceSegment(empty={3}), setup.manager({})
    offset, _, intact = source.batches[3]
    damaged = intact[:40] + b"!" + intact[41:]
    source.data = source.data.replace(intact, damaged)
    await setup.copy(manager, source)
    assert content(await manager.read(source.segment, offset, 1, 1 << 40)) == damaged
