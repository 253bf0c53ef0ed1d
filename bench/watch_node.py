"""A node for `bench.watch`. It samples its groups on SIGUSR2 instead of on a timer, so that it can be measured."""

from __future__ import annotations

import asyncio
import logging
import runpy
import signal
from typing import Final

from broker.lag.monitor import LagMonitor

WAITING: Final = "waits for the signal to sample"
_sample: Final = LagMonitor.sample


async def sample_on_signal(self: LagMonitor) -> None:
    due = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR2, due.set)
    while True:
        logging.getLogger("broker.lag").info(WAITING)
        await due.wait()
        due.clear()
        await _sample(self)


if __name__ == "__main__":
    LagMonitor.sample = sample_on_signal  # type: ignore[method-assign]
    runpy.run_module("barnabas", run_name="__main__")
