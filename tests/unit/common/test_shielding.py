"""A cancelled waiter neither cancels a shared future, nor causes or hides a logged error."""

import asyncio
import gc

import pytest

from common.shielding import shield


@pytest.fixture
async def logged():
    messages = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: messages.append(context["message"]))
    return messages


async def abandon(shared):
    shield(shared).cancel()
    await asyncio.sleep(0)


async def test_the_other_waiters_get_the_result():
    shared = asyncio.Future()
    waiting = shield(shared)
    await abandon(shared)
    shared.set_result(7)
    assert [await waiting, await shield(shared)] == [7, 7]


async def test_a_failure_that_another_waiter_handles_is_not_logged(logged):
    shared = asyncio.Future()
    waiting = shield(shared)
    await abandon(shared)
    shared.set_exception(TimeoutError("the peer is down"))
    with pytest.raises(TimeoutError, match="the peer is down"):
        await waiting
    assert logged == []


async def test_a_failure_that_nobody_retrieves_is_logged(logged):
    shared = asyncio.Future()
    await abandon(shared)
    shared.set_exception(ValueError())
    del shared
    gc.collect()
    assert logged == ["Future exception was never retrieved"]


async def test_cancelling_the_shared_future_cancels_its_waiters():
    shared = asyncio.Future()
    waiting = shield(shared)
    shared.cancel()
    await asyncio.wait([waiting])
    assert waiting.cancelled()
