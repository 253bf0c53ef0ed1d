"""A whole node that starts while its clock is a year ahead."""

import asyncio

import pytest

from broker.environment import retention_clock
from protocol.extensions.files import LAST_RUN
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.simulation import loop as simulation
from tests.support.node_in_memory import DATA, Machine
from tests.support.requests_in_memory import create
from tests.unit.broker.mini_node import produce

YEAR_MS = 365 * 86_400_000
PAUSE_S = 150


async def write(life):
    client = await life.connect()
    await create(client, "orders", {})
    await produce(client, "orders", build_batch([Record(0, simulation.WALL_START_MS, None, b"unread")]))


def state_after(seconds):
    async def wait(life):
        await asyncio.sleep(seconds)
        replicas = life.node.broker.replicas
        reasons = [each.reason for each in replicas.safeguards.listed()]
        return replicas.replica("orders", 0).log.log_start_offset, reasons

    return wait


@pytest.mark.parametrize("file", ["intact", "damaged", "missing, as after an upgrade"])
def test_records_stay_until_the_pause_is_over_despite_a_restart(monkeypatch, caplog, file):
    monkeypatch.setattr(retention_clock, "TRUSTED_AFTER_S", PAUSE_S)
    machine = Machine(1, {"log.retention.check.interval.ms": "5000", "log.initial.task.delay.ms": "0"})
    machine.run(write)
    if file == "damaged":
        machine.disk.write_bytes(f"{DATA}/{LAST_RUN}", b"\xff")
    elif file != "intact":
        machine.disk.remove(f"{DATA}/{LAST_RUN}")
    monkeypatch.setattr(simulation, "WALL_START_MS", simulation.WALL_START_MS + YEAR_MS)
    assert machine.run(state_after(70)) == (0, ["long-downtime"])
    assert machine.run(state_after(70)) == (0, ["long-downtime"])
    assert machine.run(state_after(40)) == (1, [])
    assert "Safeguard" not in caplog.text, "it is no warning"
