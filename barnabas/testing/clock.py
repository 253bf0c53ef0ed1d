"""The clock for timeouts. A test may freeze `time.monotonic` and asyncio's timers, but a wait must still end."""

import asyncio
import time


def monotonic() -> float:
    return time.clock_gettime(time.CLOCK_MONOTONIC)


async def sleep(seconds: float) -> None:
    await asyncio.to_thread(time.sleep, seconds)
