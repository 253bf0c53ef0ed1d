"""A clock that is wrong for a while misleads neither the choice of a point by time, nor expiry, nor the age."""

import asyncio

import pytest

from tests.simulation.loop import LifeClock
from tests.unit.broker.backup.cluster import run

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
