"""The broker of these tests is the fixture `kafka`; it comes with Barnabas."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import suppress

import pytest_asyncio
from shipping import ship


@pytest_asyncio.fixture(autouse=True)
async def service(kafka) -> AsyncIterator[None]:
    kafka.create_topic("payments", partitions=2)
    running = asyncio.create_task(ship(kafka.bootstrap_servers))
    yield
    running.cancel()
    with suppress(asyncio.CancelledError):
        await running


async def test_ships_paid_orders(kafka) -> None:
    for order in (1, 2):
        kafka.produce("payments", json.dumps({"order": order}), key=f"customer {order}")
    shipments = await kafka.wait_for_records_async("shipments", 2)
    assert sorted(json.loads(each.value)["order"] for each in shipments) == [1, 2]
    await kafka.wait_until_consumed_async("payments", group="shipping")


async def test_ships_once_although_a_response_is_lost(kafka) -> None:
    kafka.disconnect("Produce", is_late=True)
    kafka.produce("payments", '{"order": 7}')
    await kafka.wait_until_consumed_async("payments", group="shipping")
    assert len(kafka.records("shipments")) == 1
