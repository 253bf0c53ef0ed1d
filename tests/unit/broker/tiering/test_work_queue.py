"""The metrics page reads a queue also while the node stops."""

import asyncio

from broker.tiering.work_queue import WorkQueue


async def test_a_closed_queue_is_idle_and_starts_nothing():
    queue = WorkQueue("copying", asyncio.sleep, lambda: 2)
    await queue.close()
    queue.add(60)
    assert queue.idle_ratio == 1
