"""A clock that is wrong for a while misleads neither the choice of a point by time, nor expiry, nor the age."""

import asyncio
import itertools

import pytest
from msgspec.structs import replace

from storage.backup.points import PointHeader
from storage.backup.times import time_of, with_next_time
from tests.faults.simulation.loop import LifeClock
from tests.unit.broker.backup.cluster import run

HOUR_MS = 3_600_000
MONTH_MS = 30 * 86_400_000


@pytest.mark.parametrize("error_ms", [MONTH_MS, -MONTH_MS, -50_000])
@pytest.mark.parametrize("kind", ["for a moment", "until it is trusted", "from a start on"])
def test_a_wrong_clock_misleads_neither_restores_nor_expiry_nor_the_age(monkeypatch, kind, error_ms):
    errors_ms, right_ms = [0], LifeClock.wall_ms
    monkeypatch.setattr(LifeClock, "wall_ms", lambda clock: right_ms(clock) + errors_ms[-1])
    monkeypatch.setattr("broker.environment.retention_clock.TRUSTED_AFTER_S", 60)

    @run(barnabas_backup_window_ms=100_000, barnabas_backup_interval_ms=2000, log_retention_ms=-1)
    async def scenario(cluster):
        (machine,), times = cluster.machines, []

        async def write(count):
            for _ in range(count):
                await cluster.produce("orders", b"value")
                await asyncio.sleep(3)
                times.append(right_ms(machine.node.broker.backup._clock))
                await asyncio.sleep(0.01)
                assert machine.node.broker.backup.age_s < 3

        def restored_count(time_ms):
            return len(cluster.values("orders", number=cluster.chain.number_at(cluster.chain.latest(), time_ms)))

        await cluster.create("orders")
        await write(3)
        if kind == "from a start on":
            await cluster.stop(machine)
        errors_ms.append(error_ms)
        if kind == "from a start on":
            await cluster.start(machine)
        await write(2 if kind == "for a moment" else 9)
        errors_ms.append(0)
        await write(13)
        assert cluster.chain.latest().oldest == 1
        counts = [restored_count(each) for each in times]
        exact = list(range(1, len(times) + 1))
        assert all(count <= limit for count, limit in zip(counts, exact, strict=True))
        assert (counts[:3], counts[-2:]) == (exact[:3], exact[-2:])
        assert counts == exact or kind != "for a moment"
        last = cluster.chain.latest().number
        await asyncio.sleep(160)
        assert cluster.chain.latest().oldest >= last

    scenario()


def dated_points(times_ms):
    """Returns the times that points count as made at, if their writers' clocks showed these."""
    fields = {"cluster_id": "", "generation": "", "generation_start": 1, "metadata_key": ""}
    headers = [PointHeader(number=1, base=1, time_ms=times_ms[0], **fields)]
    for time_ms in times_ms[1:]:
        headers.append(replace(with_next_time(headers[-1], time_ms), number=len(headers) + 1))
    return [time_of(each, headers[-1]) for each in headers]


@pytest.mark.parametrize("error_ms", [HOUR_MS, -HOUR_MS, MONTH_MS, -MONTH_MS])
@pytest.mark.parametrize("writers", ["rrwrrrwrr", "rwwrrwwrrwr", "rwrwrwrwr"])
def test_points_between_those_of_a_broker_with_a_wrong_clock_keep_their_times(writers, error_ms):
    right_ms = [2 * MONTH_MS + 60_000 * number for number in range(len(writers))]
    shown_ms = [time_ms + error_ms * (each == "w") for each, time_ms in zip(writers, right_ms, strict=True)]
    assert dated_points(shown_ms) == [right_ms[writers.index("r", number)] for number in range(len(writers))]


def test_a_small_step_back_does_not_revoke_the_correction_of_a_large_one():
    now_ms = 2 * MONTH_MS
    times_ms = dated_points([now_ms - HOUR_MS, MONTH_MS, now_ms, now_ms - 10_000])
    assert times_ms == [now_ms - HOUR_MS, *[now_ms - 10_000] * 3]


def test_the_times_of_points_never_decrease_however_the_clocks_step():
    for errors_ms in itertools.product((0, HOUR_MS, -HOUR_MS, -MONTH_MS), repeat=6):
        times_ms = dated_points([2 * MONTH_MS + 60_000 * number + each for number, each in enumerate(errors_ms)])
        assert times_ms == sorted(times_ms), errors_ms
