"""Charts show the time that has data, from real recorders in virtual time."""

import asyncio

import pytest

from admin.series import Value
from gateway.console.charts.fitting import fit_timeline
from gateway.console.charts.ranges import RANGES, HistoryExtent, choose_range
from protocol.extensions.series_call import POINTS_KEPT
from tests.support.series_broker import MINUTE_MS, START_MS, SeriesCluster

pytestmark = pytest.mark.virtual_time


async def start(directory, seconds=(20, 25, 30)):
    """Starts a broker at each of these seconds."""
    cluster = SeriesCluster(asyncio.get_running_loop(), directory, len(seconds))
    cluster.create("orders", 1)
    for broker, second in zip(cluster.brokers.values(), seconds, strict=True):
        await asyncio.sleep(second - (broker.wall_ms() - START_MS) / 1000)
        broker.start()
    return cluster


def fit(series):
    rates = series.sum_rates(lambda each: each.records_written)
    timeline = fit_timeline(series, [rates])
    return timeline, timeline and rates[-len(timeline.moments) :]


@pytest.mark.parametrize("resolution", POINTS_KEPT)
@pytest.mark.parametrize("seconds", [(20,), (20, 25, 30), (20, 59, 61)])
async def test_a_new_cluster_fills_its_charts_and_has_had_no_outage(tmp_path, resolution, seconds):
    cluster = await start(tmp_path, seconds)
    await asyncio.sleep(125 - seconds[-1])
    timeline, rates = fit(cluster.read(resolution))
    assert timeline.start_ms == START_MS + 20_000
    assert set(rates) == {Value(0)}
    assert all(each.is_recorded and not each.missing_brokers and not each.down_brokers for each in timeline.moments)


async def test_the_first_rate_is_that_of_the_time_since_the_start(tmp_path):
    cluster = await start(tmp_path)
    cluster.write("orders", 400)
    assert fit(cluster.read()) == (None, None)
    await asyncio.sleep(35)
    assert fit(cluster.read())[1] == [Value(10)]


async def test_an_outage_at_the_beginning_of_the_range_stays(tmp_path):
    cluster = await start(tmp_path, [20])
    await asyncio.sleep(300)
    cluster.brokers[1].crash()
    await asyncio.sleep(90 * 60)
    cluster.brokers[1].start()
    await asyncio.sleep(300)
    timeline, _ = fit(cluster.read(count=60))
    assert [each.is_recorded for each in timeline.moments] == [False] * 55 + [True] * 5
    assert timeline.moments[55].down_brokers == (1,)


async def test_the_charts_of_a_new_topic_begin_with_it(tmp_path):
    cluster = await start(tmp_path)
    await asyncio.sleep(600)
    cluster.create("new", 1)
    cluster.write("new", 60)
    await asyncio.sleep(120)
    assert fit(cluster.read(name="new"))[1] == [Value(1), Value(0)]


async def test_a_broker_that_is_down_now_marks_only_its_outage(tmp_path):
    cluster = await start(tmp_path)
    await asyncio.sleep(180)
    cluster.brokers[2].crash()
    cluster.brokers[2].fenced = True
    await asyncio.sleep(120)
    timeline, _ = fit(cluster.read())
    assert [each.down_brokers for each in timeline.moments] == [(), (), (), (2,), (2,)]
    assert {each.missing_brokers for each in timeline.moments} == {(2,)}


async def test_a_zoomed_range_has_the_points_that_overlap_it_and_their_peaks(tmp_path):
    cluster = await start(tmp_path, [20])
    for minute in range(10):
        cluster.groups["billing"] = 1, minute, ["orders"]
        await asyncio.sleep(60)
    series = cluster.read(window_ms=(START_MS + 2 * MINUTE_MS, START_MS + 4 * MINUTE_MS + 1))
    assert (series.sum_lags(), series.find_peak_lags()) == ([Value(2), Value(3), Value(4)], {"billing": Value(4)})
    for window_ms in ((0, 1), (START_MS - 600_000, START_MS), (2 * START_MS, 3 * START_MS)):
        assert fit_timeline(cluster.read(window_ms=window_ms), ()) is None


def hours_ago(hours):
    return f"{START_MS - hours * 60 * MINUTE_MS}-{START_MS}"


@pytest.mark.parametrize(
    ("text", "samples", "name", "read"),
    [
        ("", 1, "live", None),
        ("", 60, "hour", "hour"),
        ("", 5000, "day", "day"),
        ("week", 100, "week", "day"),
        ("week", 5000, "week", "week"),
        (hours_ago(1), 5000, "zoomed", "hour"),
        (hours_ago(24), 5000, "zoomed", "day"),
        (hours_ago(25), 5000, "zoomed", "week"),
        (hours_ago(25), 100, "zoomed", "day"),
        *((each, 100, "day", "day") for each in ("5-5", "9-1", "-1-2", "1-" + "9" * 5000, "zoomed")),
    ],
    ids=lambda each: str(each)[:30],
)
async def test_a_range_is_read_with_the_finest_points_that_cover_it(text, samples, name, read):
    chosen, span = choose_range(text, HistoryExtent(samples, START_MS, MINUTE_MS), has_live=True)
    assert (chosen, span and span._replace(window_ms=None)) == (name, RANGES.get(read))
