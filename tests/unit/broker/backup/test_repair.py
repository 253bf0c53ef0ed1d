"""The backup finds, reports and repairs damage in the logs and in the store."""

import asyncio
from unittest.mock import patch

import pytest

from broker.backup import check_jobs, writer
from storage.backup.points import Gap, point_key
from storage.log import Log
from tests.support.virtual_cluster import DATA
from tests.unit.broker.backup.cluster import run
from tests.unit.broker.backup.test_points import check_intact
from tests.unit.restore.backups import restore_node

pytestmark = pytest.mark.extended

ROOT = "bucket/backup/"
OFTEN = {"barnabas_backup_interval_ms": 200}
VALUES = [b"value %d" % each for each in range(6)]


def flipped(data, position):
    return data[:position] + bytes([data[position] ^ 16]) + data[position + 1 :]


def damage_log(log, offset, position):
    segment = next(each for each in reversed(log.segments) if each.base_offset <= offset)
    position += segment.position_of(offset)
    segment.file().pwritev([flipped(segment.file().pread(1, position), 0)], position)


async def fill(cluster, config=None):
    await cluster.create("orders", config=config)
    for value in VALUES:
        await cluster.produce("orders", value, key=value)
        await cluster.until_backed_up()


async def until_proven(cluster):
    now_ms = cluster.running[0].node.broker.backup._clock.wall_ms()
    await cluster.until(lambda: cluster.status().proven_ms > now_ms + 1000 and cluster.status().state == "ok")
    assert cluster.status().proven_point


def lose(prefix, count=None):
    def damage(cluster):
        for key in cluster.keys(prefix)[::-1][:count]:
            cluster.store.tamper(ROOT + key, None)

    return damage


def flip(choose):
    def damage(cluster):
        name = ROOT + choose(cluster)
        cluster.store.tamper(name, flipped(cluster.store.objects[name], 20))

    return damage


STORE_DAMAGE = {
    "everything": lose(""),
    "all data": lose("data/"),
    "the metadata": lose("metadata/"),
    "the newest points": lose("points/", 2),
    "a bit of data": flip(lambda cluster: cluster.backup_of("orders").ranges[1].key),
    "a bit of the full point": flip(lambda cluster: point_key(1)),
    "a bit of the newest point": flip(lambda cluster: cluster.keys("points/")[-1]),
}


@pytest.mark.parametrize(
    ("damage", "policy"), [*((each, "delete") for each in STORE_DAMAGE), ("a bit of data", "compact")]
)
def test_damage_in_the_store_of_an_idle_cluster_is_reported_and_repaired(damage, policy, caplog):
    @run(**OFTEN)
    async def scenario(cluster):
        await fill(cluster, {"cleanup.policy": policy})
        STORE_DAMAGE[damage](cluster)
        if damage == "everything":  # An empty store can be filled again before the next status is made.
            await cluster.until(lambda: "must be repaired" in caplog.text)
        else:
            assert (await cluster.until_state("damaged")).proven_point == 0
        await until_proven(cluster)
        assert cluster.values("orders") == VALUES
        restore_node(cluster.view, force=True)

    scenario()


@run()
async def test_a_proof_ends_when_its_point_disappears(cluster):
    await fill(cluster)
    await cluster.until(lambda: cluster.status().proven_point, 3600)
    lose("")(cluster)
    cluster.machines[0].node.broker.backup._writer.doubt()
    await cluster.produce("orders", b"later")
    await cluster.until(lambda: not cluster.status().proven_point, 20)


@run(**OFTEN)
async def test_points_after_the_store_was_emptied_do_not_name_the_lost_ones(cluster):
    await fill(cluster)
    lose("")(cluster)
    await cluster.produce("orders", b"later")
    await until_proven(cluster)
    await cluster.until_backed_up()
    latest = cluster.chain.latest()
    assert cluster.keys("backup-id") and cluster.chain.point(latest.oldest).header.is_full
    assert cluster.values("orders") == [*VALUES, b"later"]


@run(**OFTEN)
async def test_a_damaged_point_does_not_stop_the_backup_after_a_restart(cluster):
    await fill(cluster)
    await cluster.stop(*cluster.machines)
    flip(lambda _: point_key(3))(cluster)
    flip(lambda _: "backup-id")(cluster)
    await cluster.start(*cluster.machines)
    await until_proven(cluster)
    assert cluster.values("orders") == VALUES


@run(**OFTEN)
async def test_a_newest_point_that_is_damaged_at_the_start_is_reported_with_its_remedy(cluster):
    await fill(cluster)
    await cluster.stop(*cluster.machines)
    STORE_DAMAGE["a bit of the newest point"](cluster)
    await cluster.start(*cluster.machines)
    await cluster.until(lambda: "delete the object" in cluster.status().reason)
    lose("points/", 1)(cluster)
    await until_proven(cluster)
    assert cluster.values("orders") == VALUES


@run(**OFTEN)
async def test_the_first_point_of_a_restore_which_later_restores_read_is_replaced(cluster):
    (machine,) = cluster.machines
    await fill(cluster)
    await cluster.stop(machine)
    machine.disk.remove_tree(DATA)
    restore_node(cluster.view, machine.disk, machine._config)
    await cluster.start(machine)
    await until_proven(cluster)
    first = cluster.chain.latest().generation_start
    flip(lambda _: point_key(first))(cluster)
    await cluster.until_state("damaged")
    await until_proven(cluster)
    assert cluster.chain.latest().generation_start > first > 1
    restore_node(cluster.view, force=True)


@pytest.mark.parametrize("damage", [each for each in STORE_DAMAGE if each != "a bit of data"])
def test_a_clean_stop_repairs_what_was_lost_since_the_last_check(damage, caplog):
    @run()
    async def scenario(cluster):
        await fill(cluster)
        STORE_DAMAGE[damage](cluster)
        await cluster.stop(*cluster.machines)
        assert cluster.values("orders") == VALUES
        restore_node(cluster.view)

    scenario()
    assert ("Keep the disks" in caplog.text) == (damage == "everything")  # That looks like an empty mount point.


def test_a_clean_stop_reports_damage_that_the_last_broker_cannot_repair(caplog):
    @run(3)
    async def scenario(cluster):
        await cluster.create("orders", 3, replicas=1)
        for partition in range(3):
            await cluster.produce("orders", b"value", (partition,))
        await cluster.until_backed_up()
        lose("data/")(cluster)
        await cluster.stop(*cluster.machines)
        assert cluster.chain.latest().is_clean_stop

    scenario()
    assert "is missing from the backup. Keep the disks" in caplog.text


async def check_stays_damaged(cluster):
    await cluster.until(lambda: cluster.status().state == "damaged", 600)
    for _ in range(200):
        await asyncio.sleep(0.05)
        assert (cluster.status().state, cluster.status().proven_point) == ("damaged", 0)


def test_damage_that_cannot_be_repaired_yet_is_not_forgotten_by_the_next_check(monkeypatch):
    monkeypatch.setattr(check_jobs, "READ_OBJECTS", 1)

    @run(3, barnabas_backup_interval_ms=200, barnabas_backup_window_ms=8000)
    async def scenario(cluster):
        await cluster.create("orders", 3, replicas=1)
        last = cluster.machines[-1]
        (partition,) = (each for each in range(3) if cluster.leader("orders", each) is last)
        for each in range(3):
            await cluster.produce("orders", b"value", (each,))
        await cluster.until_backed_up()
        await cluster.stop(last)
        flip(lambda _: cluster.backup_of("orders", partition).ranges[0].key)(cluster)
        await check_stays_damaged(cluster)
        await cluster.start(last)
        await until_proven(cluster)
        assert cluster.values("orders", partition) == [b"value"]

    scenario()


def test_bounded_reads_reach_every_object(monkeypatch):
    monkeypatch.setattr(check_jobs, "READ_OBJECTS", 1)

    @run(barnabas_backup_interval_ms=100)
    async def scenario(cluster):
        await fill(cluster)
        STORE_DAMAGE["a bit of data"](cluster)
        await cluster.until(lambda: cluster.status().state == "damaged", 12.5 * len(VALUES))

    scenario()


@pytest.mark.parametrize("position", [3, 7, 9, 11, 13, 16, 24, 70])
@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_a_damaged_batch_becomes_a_gap_and_stops_no_points(position, policy):
    @run()
    async def scenario(cluster):
        await cluster.create("orders", config={"cleanup.policy": policy})
        await cluster.until_backed_up()
        for value in VALUES:
            await cluster.produce("orders", value, key=value)
        damage_log(cluster.log("orders"), 2, position)
        assert "offsets 2 to 2 of orders-0" in (await cluster.until_state("damaged")).reason
        await cluster.produce("orders", b"later", key=b"later")
        await cluster.until_backed_up()
        assert cluster.values("orders") == [*VALUES[:2], *VALUES[3:], b"later"]
        assert cluster.backup_of("orders").gaps == (Gap(2, 3),)
        assert (cluster.status().state, cluster.status().proven_point) == ("damaged", 0)

    scenario()


@run(barnabas_backup_interval_ms=20_000)
async def test_a_lost_segment_becomes_a_gap(cluster):
    await cluster.create("orders", config={"segment.ms": "1"})
    await cluster.until_backed_up()
    for value in VALUES:
        await cluster.produce("orders", value)
        await asyncio.sleep(0.1)
    (machine,) = cluster.machines
    machine.disk.tamper(cluster.log("orders").segments[2].path(), None)
    machine.node.broker.scrubber.start(0)
    assert "offsets 2 to 2 of orders-0" in (await cluster.until_state("damaged")).reason
    await cluster.until_backed_up()
    assert cluster.values("orders") == [*VALUES[:2], *VALUES[3:]]


@run(2)
async def test_another_replica_fills_a_gap(cluster):
    await cluster.create("orders")
    await cluster.until_backed_up()
    for value in VALUES:
        await cluster.produce("orders", value)
    with patch.object(Log, "check_last_read"):  # Otherwise the replica is repaired before the backup reads it.
        damage_log(cluster.log("orders"), 2, 70)
        await cluster.until_state("damaged")
    leader = cluster.leader("orders")
    await cluster.stop(leader)
    await cluster.start(leader)
    await until_proven(cluster)
    assert cluster.values("orders") == VALUES


@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_a_damaged_batch_never_replaces_its_intact_copy(monkeypatch, policy):
    monkeypatch.setattr(writer, "POINTS_PER_FULL", 8)

    @run(**OFTEN)
    async def scenario(cluster):
        await fill(cluster, {"cleanup.policy": policy})
        damage_log(cluster.log("orders"), 5, 70)
        for _ in range(10):
            await cluster.produce("orders", b"later", key=b"later")
            await asyncio.sleep(0.3)
        await cluster.until_backed_up()
        assert cluster.values("orders") == [*VALUES, *[b"later"] * 10]
        assert cluster.status().state == "ok"
        check_intact(cluster)

    scenario()
