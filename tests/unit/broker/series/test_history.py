"""The series at their real intervals in virtual time: sums, limits, permissions, and a file that fails."""

import asyncio
import errno
from collections import Counter
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from admin.series import Value
from broker.series.period_values import TOPIC_RULES
from protocol.acls import ResourceType
from protocol.extensions.series_call import GROUPS_MAX, MINUTES, POINTS_KEPT, QUARTERS, TOPICS_MAX
from storage.files import DiskFile
from tests.support.series_broker import MINUTE_MS, START_MS, SeriesCluster

pytestmark = pytest.mark.virtual_time

DAY = 24 * 60


async def start(directory, size=1):
    """Returns in the middle of the first minute."""
    cluster = SeriesCluster(asyncio.get_running_loop(), directory, size)
    cluster.create("orders", *cluster.brokers)
    for each in cluster.brokers.values():
        each.start()
    await asyncio.sleep(30)
    return cluster


async def write_for(cluster, minutes):
    for _ in range(minutes):
        cluster.write("orders", 60)
        await asyncio.sleep(60)


def rates(series):
    return series.sum_rates(lambda each: each.records_written)


@pytest.mark.extended
async def test_eight_days_add_up_outside_marked_gaps(tmp_path):
    cluster = await start(tmp_path, 3)
    brokers, running = cluster.brokers, {1, 2, 3}
    brokers[2].offset_ms += 1500
    written, sizes, disturbed = Counter(), {}, set()
    for minute in range(8 * DAY):
        day, of_day = divmod(minute, DAY)
        victim = brokers[day % 3 + 1]
        now = victim.wall_ms() // MINUTE_MS
        if of_day == 100:
            (victim.crash if day % 2 else victim.stop)()
            running.remove(victim.id)
        elif of_day == 140:
            victim.start()
            running.add(victim.id)
        elif of_day in (400, 800) and day in (3, 7):
            for each in brokers.values():
                each.offset_ms += (60 if of_day == 400 else -30) * MINUTE_MS
            after = victim.wall_ms() // MINUTE_MS
            disturbed.update(range(min(now, after) + 1, max(now, after) + 1))
        if 100 <= of_day <= 140:
            disturbed.add(now)
        leaders = [sorted(running)[(number + minute // 97) % len(running)] for number in range(3)]
        cluster.groups["billing"] = leaders[0], 500, ["orders"]
        for number, leader in enumerate(leaders):
            cluster.topics["orders"].partitions[number].leader = leader
            cluster.write("orders", 1 + minute % 50, number)
        written[now] += 3 * (1 + minute % 50)
        if of_day == 1000:
            cluster.delete("orders")
            cluster.create("orders", *leaders)
            cluster.write("orders", 7)
            written[now] += 7
        sizes[now] = sum(each.log.size_bytes for each in cluster.logs.values())
        await asyncio.sleep(60)
    for resolution in (MINUTES, QUARTERS):
        series = cluster.read(resolution)
        assert len(series.list_starts()) == (1 if resolution == MINUTES else 7)
        assert sum(map(bool, series.sum_sizes())) > 0.9 * POINTS_KEPT[resolution]
        for at_ms, rate, size, lag in zip(
            series.times_ms, rates(series), series.sum_sizes(), series.sum_lags(), strict=True
        ):
            minutes = range(at_ms // MINUTE_MS, at_ms // MINUTE_MS + resolution)
            expected = sum(written[each] for each in minutes) / (60 * resolution)
            if disturbed.isdisjoint(minutes):
                assert (rate, lag) == (Value(pytest.approx(expected)), Value(500))
                assert size in (None, Value(sizes[minutes[-1]]))
            elif expected:
                assert rate.missing_brokers and 0 < rate.number <= expected * 1.001
                assert lag.number == 500
                assert size is None or size.number == sizes[minutes[-1]]
            else:
                assert rate is size is lag is None
    for each in brokers.values():
        assert len(list(each.history)) <= sum(POINTS_KEPT.values())
        assert Path(each.path).stat().st_size < 1_100_000


@pytest.mark.parametrize(("old", "new"), [(1, 2), (2, 1)])
async def test_a_leader_that_moves_between_the_samples_of_two_brokers_does_not_change_the_size(tmp_path, old, new):
    cluster = await start(tmp_path, 2)
    cluster.brokers[2].offset_ms -= 2000
    cluster.write("orders", 10, 0)
    cluster.write("orders", 10, 1)
    await asyncio.sleep(151)
    cluster.topics["orders"].partitions[old - 1].leader = new
    await asyncio.sleep(130)
    assert cluster.read(count=4).sum_sizes() == [Value(200), None, None, Value(200)]


@pytest.mark.parametrize("pause", ["process", "machine", "process, then stop"])
async def test_records_from_before_a_pause_stay_in_their_minute(tmp_path, pause):
    cluster = await start(tmp_path)
    broker = cluster.brokers[1]
    cluster.write("orders", 600)
    if pause == "machine":  # The monotonic clock stands still while a machine is suspended.
        broker.offset_ms += 250_000
    else:
        broker.pause(250)
        await asyncio.sleep(249.9)
    if pause.endswith("stop"):
        broker.stop()
        assert broker.history.find(MINUTES, START_MS // MINUTE_MS).topics.read_columns(TOPIC_RULES)[0][0] == 600
        return
    await asyncio.sleep(90)
    series = cluster.read(count=6)
    assert series.times_ms.start == START_MS
    assert rates(series)[:4] == [Value(10), None, None, None]
    assert series.list_recorded()[:4] == [True, False, False, False]


async def test_a_broker_that_is_cut_off_reports_no_size_and_no_lag(tmp_path):
    cluster = await start(tmp_path)
    cluster.groups["billing"] = 1, 5, ["orders"]
    await write_for(cluster, 1)
    cluster.brokers[1].is_ready = False
    await write_for(cluster, 1)
    series = cluster.read(count=2)
    assert (series.sum_sizes(), series.sum_lags()) == ([Value(600), None], [Value(5), None])


async def test_the_least_active_lose_their_series_and_stay_in_the_totals(tmp_path):
    cluster = await start(tmp_path)
    names = [f"t{each}" for each in range(TOPICS_MAX + 50)]
    cluster.groups.update({f"g{each}": (1, each, ["orders"]) for each in range(GROUPS_MAX + 50)})
    for name in names:
        cluster.create(name, 1)
    for minute in range(3):
        for number, name in enumerate(names):
            cluster.write(name, 60 * (30_000 if (minute, number) == (2, 0) else number))
        await asyncio.sleep(60)
    assert rates(cluster.read(count=3, name="t0")) == [None, None, Value(30_000)]
    assert rates(cluster.read(QUARTERS, 1, name="t0")) == [None], "a part of the quarter would look like all of it"
    assert rates(cluster.read(QUARTERS, 1, name="t300")) == [Value(300)]
    totals = cluster.read(QUARTERS, 1)
    assert rates(totals) == [Value(sum(range(len(names))) + 10_000)]
    assert totals.sum_lags() == [Value(sum(range(GROUPS_MAX + 50)))]
    assert totals.replies[1].has_reached_limit and len(totals.find_peak_lags()) == GROUPS_MAX
    restricted = cluster.read(count=1, may_describe=lambda _, name: name in ("t1", "t300"))
    assert rates(restricted) == [Value(300, is_partial=True)]


async def test_short_lived_names_do_not_grow_the_history(tmp_path):
    cluster = await start(tmp_path)
    for minute in range(15):
        cluster.groups = {f"{minute}-{each}": (1, 1, ["orders"]) for each in range(100)}
        await asyncio.sleep(60)
    history = cluster.brokers[1].history
    assert len(history.catalog.groups) == 2 * GROUPS_MAX
    assert max(len(each.groups.read_ids()) for each in history) <= GROUPS_MAX + 1
    assert cluster.read(count=15).sum_lags() == [Value(100)] * 15


async def test_a_user_gets_only_what_the_user_may_describe(tmp_path):
    cluster = await start(tmp_path)
    cluster.create("secret", 1)
    cluster.write("secret", 6000)
    cluster.groups |= {"own": (1, 1, ["orders"]), "both": (1, 10, ["orders", "secret"]), "other": (1, 100, ["orders"])}
    await write_for(cluster, 1)
    cluster.delete("secret")
    await write_for(cluster, 1)
    allowed = {(ResourceType.TOPIC, "orders"), (ResourceType.GROUP, "own"), (ResourceType.GROUP, "both")}
    options = {"count": 2, "may_describe": lambda *asked: asked in allowed}
    series = cluster.read(with_node=True, **options)
    assert (rates(series), series.sum_lags()) == ([Value(1)] * 2, [Value(1, is_partial=True)] * 2)
    assert (
        series.replies[1].groups == ["own"]
        and series.replies[1].withholds_groups
        and not any(each.node for each in series.replies[1].points)
    )
    for name in ("secret", "both", "other"):
        series = cluster.read(name=name, **options)
        assert series.replies[1].is_denied and not any(rates(series) + series.sum_lags())


async def restart(broker, change=lambda data: data):
    broker.stop()
    await asyncio.sleep(0.1)
    Path(broker.path).write_bytes(change(Path(broker.path).read_bytes()))
    broker.start()


@pytest.mark.parametrize("event", ["nothing", "restart before", "restart after", "clock steps back"])
async def test_a_topic_that_a_group_no_longer_reads_hides_only_that_time(tmp_path, event):
    cluster = await start(tmp_path)
    broker = cluster.brokers[1]
    cluster.groups["billing"] = 1, 5000, ["orders", "secret"]
    await asyncio.sleep(20 * 60)
    if event == "restart before":
        await restart(broker)
    elif event == "clock steps back":
        broker.offset_ms -= 10 * MINUTE_MS
    cluster.groups["billing"] = 1, 7, ["orders"]
    await asyncio.sleep(30 * 60)
    if event == "restart after":
        await restart(broker)
        await asyncio.sleep(5)
    for resolution in POINTS_KEPT:
        for name in ("billing", None):
            series = cluster.read(resolution, name=name, may_describe=lambda _, name: name in ("orders", "billing"))
            assert {each.number for each in series.sum_lags() if each} == {7}
            assert series.find_peak_lags() == {"billing": Value(7, is_partial=True)}
            reply = series.replies[1]
            assert reply.withholds_groups and not reply.is_denied and not reply.has_reached_limit
        assert cluster.read(resolution).find_peak_lags() == {"billing": Value(5000)}
    cluster.groups["billing"] = 1, 9000, ["orders", "secret"]
    await asyncio.sleep(60)
    assert cluster.read(name="billing", may_describe=lambda _, name: name in ("orders", "billing")).replies[1].is_denied


async def test_a_peak_that_a_lost_history_may_have_had_is_not_exact(tmp_path):
    cluster = await start(tmp_path, 2)
    cluster.groups |= {"moved": (1, 5000, ["orders"]), "stayed": (2, 7, ["orders"])}
    await asyncio.sleep(20 * 60)
    cluster.groups["moved"] = 2, 10, ["orders"]
    await asyncio.sleep(60)
    assert cluster.read().find_peak_lags() == {"moved": Value(5000), "stayed": Value(7)}
    await restart(cluster.brokers[1], lambda data: b"")
    await asyncio.sleep(60)
    assert cluster.read().find_peak_lags() == {"moved": Value(10, True), "stayed": Value(7)}
    week = cluster.read(QUARTERS, 2, name="moved")
    assert week.sum_lags() == [None, Value(10, True, (1,))] and week.find_peak_lags()["moved"].is_partial


async def test_a_new_broker_and_one_that_returns_with_its_history_leave_peaks_exact(tmp_path):
    cluster = SeriesCluster(asyncio.get_running_loop(), tmp_path, 2)
    cluster.groups |= {"idle": (2, 0, ["orders"]), "busy": (2, 7, ["orders"])}
    await asyncio.sleep(150)
    for each in cluster.brokers.values():
        each.start()
    for step in (cluster.brokers[1].crash, cluster.brokers[1].start):
        await asyncio.sleep(40 * 60)
        step()
    await asyncio.sleep(120)
    for resolution in POINTS_KEPT:
        assert cluster.read(resolution).find_peak_lags() == {"idle": Value(0), "busy": Value(7)}
        assert set(cluster.read(resolution, name="busy").sum_lags()) == {None, Value(7)}


DAMAGE = {
    "none": (10, lambda data: data),
    "torn": (10, lambda data: data[:-5]),
    "zeros at the end": (10, lambda data: data + bytes(100)),
    "in the middle": (5, lambda data: data[: len(data) // 2] + b"\xff" * 9 + data[len(data) // 2 + 9 :]),
    "empty": (0, lambda data: b""),
    "of another node": (0, lambda data: data.replace(b"cluster 1", b"cluster 2")),
}


@pytest.mark.parametrize("case", DAMAGE)
async def test_a_file_is_read_up_to_its_damage_and_then_works_again(tmp_path, case):
    kept, damage = DAMAGE[case]
    cluster = await start(tmp_path)
    await write_for(cluster, 10)
    await restart(cluster.brokers[1], damage)
    await write_for(cluster, 2)
    await restart(cluster.brokers[1])
    await asyncio.sleep(5)
    # A history that begins with the restart has its first 60 records in half a minute.
    expected = [1] * kept + [None] * (10 - kept) + [1 if kept else pytest.approx(2, rel=0.01), 1]
    assert [each and each.number for each in rates(cluster.read(count=12))] == expected


async def test_points_wait_in_memory_while_the_disk_is_full(tmp_path, caplog):
    cluster = await start(tmp_path)
    broker = cluster.brokers[1]
    with patch.object(DiskFile, "pwritev", side_effect=OSError(errno.ENOSPC, "full")) as write:
        broker.has_room = False
        await write_for(cluster, 2)
        assert not write.called
        broker.has_room = True
        await write_for(cluster, 3)
    assert caplog.text.count("cannot be written") == 1 and len(list(tmp_path.iterdir())) == 1
    await restart(broker)
    await asyncio.sleep(5)
    assert rates(cluster.read(count=5)) == [Value(1)] * 5


async def test_a_disk_that_hangs_gets_one_call_at_a_time_and_loses_nothing(tmp_path):
    cluster = await start(tmp_path)
    broker, calls = cluster.brokers[1], []

    def hang(function, *arguments):
        calls.append((asyncio.Future(), function))
        return calls[-1][0]

    await write_for(cluster, 2)
    broker.executor = SimpleNamespace(run=hang)
    await restart(broker)
    await write_for(cluster, 3)
    series = cluster.read(count=2)
    assert rates(series) == [Value(1)] * 2 and series.replies[1].is_loading
    while broker.history.is_loading:
        ((future, read),) = calls
        calls.clear()
        future.set_result(read())
        await asyncio.sleep(0)
    await write_for(cluster, 3)
    assert rates(cluster.read(count=8)) == [Value(1)] * 8 and len(calls) == 1
