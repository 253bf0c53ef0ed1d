"""The state is true, and the backup recovers, in a store that fills up, refuses reads, or is replaced."""

import asyncio
import itertools

import pytest
from msgspec.structs import replace

from broker.backup.status import CheckResult, Evidence, State, judge
from restore.errors import RestoreError
from restore.plan import Mode
from storage.backup.chain import Chain
from storage.backup.state import full_point
from storage.remote.errors import StoreAccessError
from storage.remote.location import parse_url
from tests.support import requests_in_memory as requests
from tests.unit.broker.backup.cluster import URL, run
from tests.unit.broker.backup.test_points import check_intact
from tests.unit.broker.backup.test_repair import OFTEN, ROOT, VALUES, fill, until_proven
from tests.unit.restore.backups import restore_node
from tests.unit.restore.test_restoring import values

pytestmark = pytest.mark.extended

SHORT_WINDOW = {"barnabas_backup_interval_ms": 1000, "barnabas_backup_window_ms": 20_000}


def safeguards(cluster):
    return [each.reason for each in cluster.running[0].node.broker.replicas.safeguards.listed()]


def swap(cluster, other):
    cluster.store.swap(ROOT, other)
    return cluster.store.view(parse_url(URL))


async def crash(cluster, *started):
    for machine in cluster.machines:
        machine.end(with_power=True)
    await asyncio.sleep(1)
    await cluster.start(*(started or cluster.machines))


def test_the_state_is_ok_only_without_any_problem():
    texts = [("", "text")] * 4
    for problems in itertools.product(*texts, (None, (State.FAILING, "")), (None, (State.STARTING, "")), (0, 60)):
        damage, check_failure, gaps, stale, failure, reported, stalled_s = problems
        state, _ = judge(Evidence(CheckResult(damage, check_failure), failure, gaps, stale, reported, stalled_s))
        assert (state is State.OK) == (not any(problems))


@pytest.mark.parametrize("prefix", ["data/", "metadata/", "points/", ""])
def test_archived_objects_are_named_and_uploaded_again(prefix, caplog):
    @run(**OFTEN)
    async def scenario(cluster):
        await fill(cluster)
        cluster.store.archived.update(ROOT + each for each in cluster.keys(prefix))
        await until_proven(cluster)
        assert values(restore_node(cluster.view, force=True)[0]) == VALUES
        assert not safeguards(cluster)

    scenario()
    assert "is damaged: cannot read" in caplog.text and "it is archived" in caplog.text


def test_a_check_that_fails_is_not_ok_at_a_stop_or_after_a_restart(monkeypatch, caplog):
    def refuse(*_):
        raise StoreAccessError("not allowed")

    @run(**OFTEN)
    async def scenario(cluster):
        await fill(cluster)
        monkeypatch.setattr(type(cluster.view), "get_range", refuse)
        assert (await cluster.until_state("failing")).reason == "it cannot be checked: not allowed"
        await cluster.stop(*cluster.machines)
        await cluster.start(*cluster.machines)
        for _ in range(200):
            assert cluster.status().state != "ok"
            await asyncio.sleep(0.01)
        monkeypatch.undo()
        await cluster.until_state("ok")

    scenario()
    assert "not allowed. Keep the disks" in caplog.text


@run(3)
async def test_after_a_restart_the_age_is_that_of_the_last_complete_point(cluster):
    await cluster.create("single", 3, replicas=1)
    await cluster.until_backed_up()
    time_ms = cluster.chain.latest().time_ms
    await asyncio.sleep(20)
    await crash(cluster, *cluster.machines[:2])
    status = await cluster.until_state("incomplete", cluster.machines[1])
    assert status.current_ms == time_ms and status.age_ms > 20_000


@pytest.mark.parametrize("is_idle", [False, True])
@pytest.mark.parametrize("restarts", [False, True])
def test_an_empty_store_is_reported_and_filled_until_the_right_one_is_back(restarts, is_idle):
    @run(**OFTEN)
    async def scenario(cluster):
        await fill(cluster)
        first = cluster.chain.latest().number
        other = swap(cluster, "empty/")
        if restarts:
            await crash(cluster)
        await cluster.produce("orders", b"meanwhile")
        await cluster.until_backed_up()
        await cluster.until(lambda: safeguards(cluster) == ["backup-store-replaced"])
        assert values(restore_node(other, mode=Mode.READ_ONLY)[0]) == [*VALUES, b"meanwhile"]
        swap(cluster, None)
        await (asyncio.sleep(3) if is_idle else cluster.produce("orders", b"later"))
        await cluster.until_backed_up()
        assert cluster.values("orders") == [*VALUES, b"meanwhile", *[b"later"] * (not is_idle)]
        assert cluster.values("orders", number=first) == VALUES
        await cluster.until(lambda: not safeguards(cluster) and cluster.status().state == "ok")
        check_intact(cluster)

    scenario()


@run(**SHORT_WINDOW)
async def test_an_emptied_store_is_reported_for_one_window_and_a_new_url_not_at_all(cluster):
    await cluster.until_state("ok")
    swap(cluster, "empty/")
    await cluster.until(lambda: safeguards(cluster))
    await cluster.until(lambda: not safeguards(cluster), 25)
    await cluster.stop(*cluster.machines)
    cluster.machines[0].reconfigure({"barnabas.backup.url": "s3://bucket/new"})
    await cluster.start(*cluster.machines)
    await cluster.until_state("ok")
    await asyncio.sleep(3)
    assert not safeguards(cluster)


@run(**OFTEN)
async def test_the_store_of_another_cluster_fences_only_until_the_right_one_is_back(cluster):
    await fill(cluster)
    state, other = cluster.chain.state(1), swap(cluster, "other/")
    Chain(other).append(full_point(replace(state, header=replace(state.header, cluster_id="other"))))
    await cluster.produce("orders", b"later")
    await cluster.until_state("fenced")
    assert len(list(other.list())) == 1
    swap(cluster, None)
    await cluster.until_state("ok")
    assert cluster.values("orders") == [*VALUES, b"later"]


async def fill_store(cluster, free_bytes, *, deletes):
    for topic in ("debug", "orders"):
        await cluster.create(topic)
    await cluster.produce("debug", bytes(100_000))
    await cluster.until_backed_up()
    if deletes:
        await requests.delete(await cluster.connect(cluster.machines[0]), "debug")
        await cluster.until_backed_up()
    cluster.store.capacity_bytes = cluster.store.used_bytes() + free_bytes
    await cluster.produce("orders", bytes(30_000))
    await cluster.until_state("failing")


@pytest.mark.parametrize(("free_bytes", "restarts"), [(10_000, False), (0, False), (0, True)])
def test_expiry_makes_room_in_a_full_store(free_bytes, restarts):
    @run(**SHORT_WINDOW)
    async def scenario(cluster):
        await fill_store(cluster, free_bytes, deletes=True)
        await asyncio.sleep(10)
        assert cluster.store.used_bytes() > 100_000
        if restarts:
            await crash(cluster)
        await cluster.until_state("ok")
        assert cluster.values("orders") == [bytes(30_000)]
        check_intact(cluster)

    scenario()


@run(**SHORT_WINDOW)
async def test_a_full_store_keeps_its_newest_point_and_a_restore_names_the_way_out(cluster):
    await fill_store(cluster, 0, deletes=False)
    await asyncio.sleep(70)
    assert cluster.status().state == "failing" and "Enlarge it" in cluster.status().reason
    assert cluster.values("debug") == [bytes(100_000)]
    cluster.store.capacity_bytes = 0
    with pytest.raises(RestoreError, match="--fork"):
        restore_node(cluster.view, force=True)
    restore_node(cluster.view, mode=Mode.FORK)
    cluster.store.capacity_bytes = None
    await cluster.until_state("ok")
    check_intact(cluster)


@pytest.mark.parametrize("size", [1, 3])
@pytest.mark.parametrize("is_noticed", [False, True])
def test_a_stop_reports_success_only_in_the_right_store(size, is_noticed, caplog):
    @run(size, **OFTEN)
    async def scenario(cluster):
        await fill(cluster)
        await asyncio.sleep(2)
        swap(cluster, "empty/")
        if is_noticed:
            await cluster.until(lambda: safeguards(cluster))
        await cluster.stop(*cluster.machines)
        assert caplog.text.count("Keep the disks") == size and "has all records" not in caplog.text
        caplog.clear()
        swap(cluster, None)
        await cluster.start(*cluster.machines)
        await cluster.until_state("ok")
        await cluster.stop(*cluster.machines)
        assert caplog.text.count("has all records") == size and "backup-store-replaced" not in caplog.text

    caplog.set_level("INFO")
    scenario()


def test_a_fenced_broker_logs_an_error_at_its_stop(caplog):
    @run(**OFTEN)
    async def scenario(cluster):
        await fill(cluster)
        restore_node(cluster.view, force=True)
        await cluster.until_state("fenced")
        await cluster.stop(*cluster.machines)

    scenario()
    assert any("is fenced" in each and "Keep the disks" in each for each in caplog.messages)


@pytest.mark.parametrize("kept", ["", "backup-id"])
def test_no_point_builds_on_one_that_the_store_has_lost(kept):
    @run()
    async def scenario(cluster):
        await cluster.until_state("ok")
        snapshot = cluster.keys(kept)
        await fill(cluster)
        cluster.view.delete(set(cluster.keys("")) - set(snapshot))
        await cluster.produce("orders", b"later")
        await cluster.until_backed_up()
        assert cluster.values("orders") == [*VALUES, b"later"]
        check_intact(cluster)

    scenario()


@run(3, **OFTEN)
async def test_a_store_without_a_point_has_no_age_and_no_proof(cluster):
    await fill(cluster)
    swap(cluster, "empty/")
    cluster.store.capacity_bytes = 0
    await asyncio.sleep(10)
    for status in map(cluster.status, cluster.machines):
        assert (status.state, status.point, status.age_ms, status.proven_age_ms) == ("failing", 0, -1, -1)


@run(3, **OFTEN)
async def test_a_new_url_by_a_rolling_restart_is_no_replaced_store(cluster):
    await cluster.until_state("ok")
    for machine in reversed(cluster.machines):
        await cluster.stop(machine)
        machine.reconfigure({"barnabas.backup.url": "s3://bucket/new"})
        await cluster.start(machine)
        await asyncio.sleep(3)
    for machine in cluster.machines:
        await cluster.until_state("ok", machine)
        await asyncio.sleep(1)
        assert not machine.node.broker.replicas.safeguards.listed()


@run(**OFTEN)
async def test_an_attempt_that_another_coordinator_interrupts_is_no_failure(cluster):
    await cluster.until_state("ok")
    participant = cluster.machines[0].node.broker.backup._participant
    await fill(cluster)
    upload = participant.uploader.upload

    async def interrupted(*_):
        participant.uploader.upload = upload
        participant.drop_cut()
        await asyncio.sleep(1)

    participant.uploader.upload = interrupted
    await cluster.produce("orders", b"later")
    for _ in range(1000):
        await asyncio.sleep(0.01)
        assert cluster.status().state == "ok"
    assert cluster.values("orders")[-1] == b"later"
