"""The contents of the backup follow the logs."""

import asyncio
from itertools import islice
from unittest.mock import patch

import pytest

from broker.backup import consolidation, uploader, writer
from broker.backup.coordinator import Coordinator
from broker.backup.status import RetryError
from broker.replication.replica import Replica
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from restore.verification import verify
from tests.support import requests_in_memory as requests
from tests.unit.broker.backup import growth
from tests.unit.broker.backup.cluster import BackupCluster, run

pytestmark = pytest.mark.extended

COMPACTED = {"cleanup.policy": "compact", "segment.ms": "1000", "delete.retention.ms": "1000"}
CLEANER = {"log_cleaner_backoff_ms": 500, "log_cleaner_min_cleanable_ratio": 0.01}


def check_intact(cluster):
    assert not verify(cluster.view, cluster.chain.latest(), None).problems


@run()
async def test_a_point_has_the_records_and_an_idle_node_makes_two_requests_per_minute(cluster):
    await cluster.create("orders")
    await cluster.produce("orders", b"one")
    await cluster.until_backed_up()
    first = cluster.chain.latest()
    await cluster.produce("orders", b"two")
    await cluster.until_backed_up()
    assert cluster.values("orders") == [b"one", b"two"]
    assert cluster.values("orders", number=first.number) == [b"one"]
    assert cluster.chain.latest().metadata_key == first.metadata_key

    cluster.store.counts.clear()
    await asyncio.sleep(130)
    assert cluster.store.counts == {"store list": 2, "store get": 2}
    assert cluster.running[0].node.broker.backup.age_s <= 5


@run(3, barnabas_backup_interval_ms=5000)
async def test_the_backup_lacks_at_most_one_interval_and_one_upload(cluster):
    await cluster.create("orders")
    await cluster.produce("orders", b"first")
    await cluster.until_backed_up()
    written_s = {}
    for number in range(40):
        value = b"%d" % number
        await cluster.produce("orders", value)
        written_s[value] = cluster.loop.now
        await asyncio.sleep(0.5)
        due = {each for each, at_s in written_s.items() if cluster.loop.now - at_s > 5 + 1}
        assert due <= set(cluster.values("orders"))


def test_the_requests_do_not_depend_on_the_number_of_partitions(monkeypatch):
    monkeypatch.setattr(writer, "POINTS_PER_FULL", 3)

    def count_requests(partitions):
        cluster = BackupCluster(1)

        async def scenario():
            await cluster.create("orders", partitions)
            await cluster.until_backed_up()
            while not cluster.chain.latest().is_full:
                await cluster.produce("orders", b"value")
                await cluster.until_backed_up()
            await cluster.until(lambda: cluster.status().proven_point)
            cluster.store.counts.clear()
            for _ in range(3):
                await cluster.produce("orders", b"value", range(partitions))
                await cluster.until_backed_up()

        cluster.run(scenario)
        return cluster.store.counts

    counts = count_requests(10)
    assert counts["store put"] == counts["store create"] == 3
    assert count_requests(1000) == counts


@run()
async def test_a_clean_stop_loses_nothing_and_the_next_start_is_recorded(cluster):
    await cluster.create("orders")
    await cluster.produce("orders", b"last")
    await cluster.stop(*cluster.machines)
    assert cluster.chain.latest().is_clean_stop
    assert cluster.values("orders") == [b"last"]
    await cluster.start(*cluster.machines)
    await asyncio.sleep(1)
    assert not cluster.chain.latest().is_clean_stop


@run(3)
async def test_a_cluster_that_stops_at_once_loses_nothing(cluster):
    await cluster.create("orders", 3)
    await cluster.create("single", 3, replicas=1)
    await cluster.until_backed_up()
    for topic in cluster.ids:
        for partition in range(3):
            await cluster.produce(topic, b"last", (partition,))
    await cluster.stop(*cluster.machines)
    assert [cluster.values(topic, each) for topic in cluster.ids for each in range(3)] == [[b"last"]] * 6
    assert cluster.chain.latest().is_clean_stop


@run(3)
async def test_a_cluster_that_stops_broker_by_broker_loses_nothing(cluster):
    await cluster.create("orders", 3)
    await cluster.create("single", 3, replicas=1)
    await cluster.until_backed_up()
    await cluster.stop(cluster.machines[0])
    await cluster.produce("orders", b"last")
    await cluster.until_backed_up()
    latest = cluster.chain.latest()
    assert latest.is_complete and not latest.is_clean_stop
    await cluster.produce("orders", b"very last")
    await cluster.stop(cluster.machines[1])
    assert not cluster.chain.latest().is_clean_stop
    await cluster.stop(cluster.machines[2])
    assert cluster.values("orders") == [b"last", b"very last"]
    assert cluster.chain.latest().is_clean_stop


@run(3)
async def test_a_coordinator_that_lags_behind_an_unwritten_point_still_writes_its_final_point(cluster):
    first, learn = cluster.machines[0], Replica.learn
    await cluster.create("single", 3, replicas=1)
    await cluster.until_backed_up()
    with (
        patch.object(Coordinator, "_differs", side_effect=RetryError("uploaded, but not written")),
        patch.object(Replica, "learn", lambda replica, offset, start: learn(replica, min(offset, 1), start)),
    ):
        await cluster.create("orders", 3)
        followed = next(each for each in range(3) if cluster.leader("orders", each) is not first)
        own = next(each for each in range(3) if cluster.leader("single", each) is first)
        for value in (b"one", b"two"):
            await cluster.produce("orders", value, (followed,))
        await cluster.produce("single", b"last", (own,))
        draft, key = first.node.broker.backup._writer.draft, (cluster.ids["orders"], followed)
        await cluster.until(lambda: key in draft.partitions and draft.partitions[key].end_offset == 2)
        await cluster.stop(first)
        assert cluster.values("single", own) == [b"last"]
        assert key in cluster.chain.latest().stale
    await cluster.produce("orders", b"three", (followed,))
    await cluster.until_backed_up()
    assert cluster.values("orders", followed) == [b"one", b"two", b"three"]


@run(3)
async def test_a_partition_without_a_leader_makes_points_incomplete(cluster):
    await cluster.create("single", 3, replicas=1)
    await cluster.until_backed_up()
    complete = cluster.chain.latest().number
    (lost,) = (each for each in range(3) if cluster.leader("single", each) is cluster.machines[2])
    cluster.machines[2].end(with_power=True)
    await cluster.produce("single", b"meanwhile", ((lost + 1) % 3,))
    assert f"single-{lost}" in (await cluster.until_state("incomplete", cluster.machines[1])).reason
    latest = cluster.chain.latest()
    assert (latest.stale, latest.last_complete) == (((cluster.ids["single"], lost),), complete)
    assert cluster.values("single", (lost + 1) % 3) == [b"meanwhile"]
    await cluster.start(cluster.machines[2])
    await cluster.until_state("ok")
    assert cluster.chain.latest().is_complete


@run()
async def test_records_that_a_power_failure_loses_leave_the_backup(cluster):
    (machine,) = cluster.machines
    await cluster.create("orders")
    await cluster.produce("orders", b"synced")
    await cluster.stop(machine)
    await cluster.start(machine)
    for _ in range(20):
        await cluster.produce("orders", b"lost")
    await cluster.until_backed_up()
    machine.end(with_power=False)
    await asyncio.sleep(1)
    await cluster.start(machine)
    kept = cluster.log("orders").log_end_offset - 1
    assert kept < 20
    for _ in range(25):
        await cluster.produce("orders", b"new")
    await cluster.until_backed_up()
    assert cluster.values("orders") == [b"synced", *[b"lost"] * kept, *[b"new"] * 25]


@run(barnabas_backup_window_ms=60_000)
async def test_deleted_records_and_topics_expire_after_the_window(cluster):
    for topic in ("kept", "trimmed", "deleted"):
        await cluster.create(topic)
        await cluster.produce(topic, f"old value of {topic}".encode())
    await cluster.until_backed_up()
    await cluster.produce("trimmed", b"new")
    client = await cluster.connect(cluster.machines[0])
    await requests.delete(client, "deleted")
    partitions = [DeleteRecordsRequest.DeleteRecordsPartition(offset=1)]
    topics = [DeleteRecordsRequest.DeleteRecordsTopic(name="trimmed", partitions=partitions)]
    await client.ask(DeleteRecordsRequest(topics=topics, timeout_ms=5000), 2, DeleteRecordsResponse)
    before = cluster.chain.latest().number
    await asyncio.sleep(55)
    assert cluster.values("trimmed") == [b"new"]
    assert cluster.values("deleted", number=before) == [b"old value of deleted"]
    await asyncio.sleep(60)
    everything = b"".join(cluster.store.objects.values())
    assert [topic for topic in cluster.ids if f"old value of {topic}".encode() in everything] == ["kept"]
    assert cluster.values("kept") == [b"old value of kept"]
    check_intact(cluster)


@run(**CLEANER)
async def test_a_deleted_key_does_not_come_back_after_an_outage(cluster):
    await cluster.create("table", config=COMPACTED)
    await cluster.produce("table", b"value", key=b"deleted")
    await cluster.produce("table", bytes(5000), key=b"large")
    await cluster.until_backed_up()
    cluster.store.begin_outage(20)
    await cluster.produce("table", None, key=b"deleted")
    for _ in range(10):
        await asyncio.sleep(1.5)
        await cluster.produce("table", b"value", key=b"other")
    await cluster.until_backed_up()
    assert {each.key for each in cluster.records("table")} == {b"large", b"other"}


@run(**CLEANER, barnabas_backup_interval_ms=200)
async def test_the_backup_of_a_compacted_log_stays_small(cluster):
    await cluster.create("table", config=COMPACTED)
    for _ in range(40):
        await cluster.produce("table", bytes(1000), key=b"key")
        await asyncio.sleep(0.5)
    await cluster.until_backed_up()
    assert sum(each.size for each in cluster.backup_of("table").ranges) < 15_000


def test_small_objects_are_consolidated(monkeypatch):
    monkeypatch.setattr(writer, "POINTS_PER_FULL", 5)

    @run()
    async def scenario(cluster):
        await cluster.create("orders", 30)
        for number in range(30):
            await cluster.produce("orders", b"%d" % number)
            await cluster.produce("orders", b"once", (number,))
            await cluster.until_backed_up()
        state = cluster.chain.state(cluster.chain.latest().number)
        assert len(state.live_keys()) <= 7
        assert cluster.values("orders") == [b"0", b"once", *(b"%d" % each for each in range(1, 30))]
        assert all(cluster.values("orders", each) == [b"once"] for each in range(1, 30))

    scenario()


@pytest.mark.parametrize(("seconds", "count"), [(0, range(5, 10)), (15, range(1, 3))], ids=["slow", "fast"])
def test_the_objects_of_a_first_point_grow_with_the_speed_of_the_store(monkeypatch, seconds, count):
    for module in ("uploader", "log_snapshot"):
        monkeypatch.setattr(f"broker.backup.{module}.RANGE_BYTES_MAX", 20_000)
    monkeypatch.setattr(uploader, "FIRST_OBJECT_S", seconds)
    values = [b"%02d" % number * 1500 for number in range(40)]

    @run()
    async def scenario(cluster):
        await cluster.create("orders")
        for value in values:
            await cluster.produce("orders", value)
        await cluster.until_backed_up()
        cluster.store.objects.clear()
        await cluster.produce("orders", b"last")
        await cluster.until_backed_up()
        assert cluster.values("orders") == [*values, b"last"]
        assert len(list(cluster.view.list("data/"))) in count

    scenario()


def test_a_backlog_is_uploaded_in_parts_of_bounded_size(monkeypatch):
    for module in ("uploader", "log_snapshot"):
        monkeypatch.setattr(f"broker.backup.{module}.RANGE_BYTES_MAX", 20_000)
    monkeypatch.setattr(uploader, "OBJECT_BYTES_MAX", 50_000)
    monkeypatch.setattr(uploader, "BACKLOG_BYTES", 100_000)
    values = [b"%d" % number * 3000 for number in range(60)]

    @run()
    async def scenario(cluster):
        await cluster.create("orders", config={"segment.ms": "1000"})
        await cluster.until_backed_up()
        cluster.store.begin_outage(10)
        for value in values:
            await cluster.produce("orders", value)
            await asyncio.sleep(0.1)
        await cluster.until_backed_up()
        assert cluster.values("orders") == values
        assert max(each.size for each in cluster.backup_of("orders").ranges) < 33_000
        sizes = [each.size for each in cluster.view.list("data/")]
        assert max(sizes) < 83_000 and sum(sizes) < 1.05 * sum(map(len, values))

    scenario()


@run(3)
async def test_a_dead_store_delays_no_produce_and_is_reported(cluster):
    await cluster.create("orders")
    await cluster.until_backed_up()
    cluster.store.begin_outage(20)
    for _ in range(40):
        begun_s = cluster.loop.now
        await cluster.produce("orders", b"value")
        assert cluster.loop.now - begun_s < 0.1
        await asyncio.sleep(0.4)
    assert all("outage" in cluster.status(each).reason for each in cluster.machines)
    assert cluster.machines[0].node.broker.backup.age_s > 15
    await cluster.until_backed_up()
    assert cluster.values("orders") == [b"value"] * 40


@run()
async def test_a_store_that_hangs_is_reported_and_delays_a_stop_only_by_its_timeout(cluster):
    await cluster.until_backed_up()
    cluster.store.faults.latency_s = 1e6
    await cluster.create("orders")
    assert "has not been updated for" in (await cluster.until_state("failing")).reason
    begun_s = cluster.loop.now
    await cluster.stop(*cluster.machines)
    assert cluster.loop.now - begun_s < 22
    assert not cluster.chain.latest().is_clean_stop


@run(barnabas_backup_window_ms=60_000)
async def test_a_damaged_old_point_stops_no_new_points(cluster):
    async def write_for(seconds):
        for _ in range(seconds):
            await cluster.produce("orders", b"x")
            await asyncio.sleep(1)

    await cluster.create("orders")
    await write_for(10)
    old = [key for key in cluster.store.objects if "points/" in key]
    await write_for(25)
    cluster.store.objects.update(dict.fromkeys(old, b"damaged"))
    await write_for(20)
    await cluster.until_backed_up()
    assert len(cluster.values("orders")) == 55
    assert [each.reason for each in cluster.machines[0].node.broker.replicas.safeguards.listed()] == [
        "backup-expiry-stopped"
    ]


@run(barnabas_backup_window_ms=20_000)
async def test_a_store_that_refuses_deletions_is_reported_until_one_succeeds(cluster):
    listed = cluster.machines[0].node.broker.replicas.safeguards.listed
    await cluster.create("orders")
    await cluster.until_backed_up()
    await cluster.produce("orders", b"value")
    cluster.store.refuse("delete")
    await cluster.until(listed)
    for _ in range(30):
        assert [each.reason for each in listed()] == ["backup-expiry-stopped"]
        await asyncio.sleep(1)
    cluster.store.refuse(None)
    await cluster.until(lambda: not listed())


@pytest.mark.parametrize("bytes_per_s", [20_000_000, 200_000])
def test_consolidation_keeps_up_with_producers_on_every_partition(bytes_per_s):
    partitions = 100 if bytes_per_s > 1_000_000 else 10
    *_, (state, _) = islice(growth.simulate(partitions, bytes_per_s), 4 * writer.POINTS_PER_FULL)
    for each in state.partitions.values():
        large_count = sum(one.size for one in each.ranges) // consolidation.SMALL_RANGE_BYTES
        assert len(each.ranges) <= large_count // 2 + writer.POINTS_PER_FULL
