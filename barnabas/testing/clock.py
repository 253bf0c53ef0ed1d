"""The clock for the test API's timeouts.

This clock keeps running even if a test freezes `time.monotonic` and asyncio's timers.
"""

import asyncio
import time


def monotonic() -> float:
    return time.clock_gettime(time.CLOCK_MONOTONIC)


async def sleep(seconds: float) -> None:
    await asyncio.to_thread(time.sleep, seconds)
