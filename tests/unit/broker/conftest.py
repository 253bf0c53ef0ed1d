"""Shared fixtures of the broker tests: a client, and protection of the process state."""

from __future__ import annotations

import signal
from collections.abc import AsyncIterator, Iterator

import pytest

from tests.support.wire import WireClient
from tests.unit.broker.mini_node import MiniNode, connected


@pytest.fixture(autouse=True)
def signals_left_as_they_were() -> Iterator[None]:
    """A command owns its process and handles its signals, but here many tests share one process."""
    handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)}
    yield
    for number, handler in handlers.items():
        signal.signal(number, handler)


@pytest.fixture
async def client(node: MiniNode) -> AsyncIterator[WireClient]:
    """A client of the node that the test file creates."""
    async with connected(node) as made:
        yield made
