"""The broker of these tests is the fixture `kafka`; it comes with Barnabas."""

from collections.abc import AsyncIterator

import pytest_asyncio
from faststream import TestApp
from greetings import create_app


@pytest_asyncio.fixture(autouse=True)
async def app(kafka) -> AsyncIterator[None]:
    kafka.create_topic("registrations")
    async with TestApp(create_app(kafka.bootstrap_servers)):
        yield


async def test_greets_by_name(kafka) -> None:
    kafka.produce("registrations", '{"name": "Barnabas"}', headers={"content-type": "application/json"})
    [greeting] = await kafka.wait_for_records_async("greetings")
    assert greeting.value == b"Welcome, Barnabas"


async def test_continues_after_an_invalid_message(kafka) -> None:
    kafka.produce("registrations", "?")
    kafka.produce("registrations", '{"name": "Olga"}')
    assert [each.value for each in await kafka.wait_for_records_async("greetings")] == [b"Welcome, Olga"]
