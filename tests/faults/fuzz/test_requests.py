"""Damaged requests, given to a whole node in this process: each is answered, refused or closes its connection, and none
meets an exception that nobody expected."""

from __future__ import annotations

import asyncio
import inspect
import socket
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from hypothesis import HealthCheck, given, settings

from broker.api.dispatch import Dispatcher
from broker.environment.dns import resolver
from broker.network.server.connection import Connection
from broker.network.server.outcome import CloseConnectionError, Outcome, Parked
from broker.node import node_listeners
from broker.node.node import Node
from broker.process.format_command import format_new_directories
from config.properties import load_node_config
from tests.faults.fuzz.mutations import damaged_frames, nonsense, recorded, synthetic
from tests.support import virtual_time
from tests.support.waiting import DEADLINE_S
from tests.support.work import calls_of, peak_bytes_of

pytestmark = pytest.mark.extended

EXAMPLES = 1500
CALLS_MAX = 500_000
BYTES_MAX = 32 << 20
"""The work of one request before it lets the loop go on. The bytes stand for the work of compiled code."""
PAUSE_S = 0.005
"""Lets the timers and background jobs of earlier requests run."""


class Fuzzed:
    """A node that runs whenever the test lets it, in virtual time and on a simulated network."""

    def __init__(self, directory: Path) -> None:
        self.runner = asyncio.Runner(loop_factory=virtual_time.new_loop)
        with virtual_time.simulated_process():  # The runner keeps the context of its first use.
            network = self.runner.get_loop().network
        with patch.multiple(node_listeners, bind_all=network.bind_all, bind_ipv6_loopback=lambda _: []):
            self.node = self.runner.run(self._start(directory))
        start = self.node.broker.server.start_request
        dispatcher = getattr(start, "__self__", None)
        assert isinstance(dispatcher, Dispatcher)
        self.dispatcher = dispatcher

    async def _start(self, directory: Path) -> Node:
        overrides = [
            "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
            "group.initial.rebalance.delay.ms=0",
            "offsets.topic.num.partitions=2",
            "metrics.port=-1",
        ]
        config = load_node_config(overrides=overrides, data_dir=directory).config
        environment = virtual_time.new_environment()
        format_new_directories(config, environment, None)
        node = Node(config, environment, gateway=None)
        await node.start()
        return node

    def close(self) -> None:
        assert not self.node.failed.is_set()
        self.runner.run(self.node.stop())
        self.runner.close()

    def give(self, frame: bytes) -> None:
        self.runner.run(self._give(frame))

    def _dispatch(self, frame: bytes) -> Outcome:
        """Returns None also for a request that closes its connection."""
        connection = Connection(self.node.broker.server, "PLAINTEXT")
        outcome = None

        def start() -> None:
            nonlocal outcome
            with suppress(CloseConnectionError):
                outcome = self.dispatcher.start(frame, connection)

        def count_calls() -> None:
            assert calls_of(start) < CALLS_MAX

        assert peak_bytes_of(count_calls) < BYTES_MAX
        return outcome

    async def _give(self, frame: bytes) -> None:
        await asyncio.sleep(PAUSE_S)
        outcome = self._dispatch(frame)
        if inspect.iscoroutine(outcome):
            try:
                outcome = await asyncio.wait_for(outcome, DEADLINE_S)
            except CloseConnectionError:
                return
        if isinstance(outcome, Parked):
            await asyncio.sleep(0)
            if not outcome.future.done():
                if outcome.cancel_on_disconnect:
                    outcome.future.cancel()
                return  # Waiting is as good as an answer.
            try:
                outcome = outcome.finish(outcome.future)
            except CloseConnectionError:
                return
        assert outcome is None or (isinstance(outcome, list) and len(outcome[0]) >= 8)

    @property
    def unexpected(self) -> dict[str, int]:
        apis = self.dispatcher.served.values()
        return {served.api.name: served.unexpected_errors for served in apis if served.unexpected_errors}


@pytest.fixture(scope="module")
def fuzzed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fuzzed]:
    # A request may name any host.
    with patch.object(resolver, "resolve", side_effect=socket.gaierror(socket.EAI_NONAME, "no address")):
        made = Fuzzed(tmp_path_factory.mktemp("fuzz"))
        yield made
        made.close()


@pytest.mark.parametrize("frames", [recorded, synthetic])
def test_valid_requests_raise_no_unexpected_exception(
    fuzzed: Fuzzed, frames: Any, caplog: pytest.LogCaptureFixture
) -> None:
    for frame in frames():
        fuzzed.give(frame)
        assert fuzzed.unexpected == {}, caplog.text


LIMITS = settings(
    max_examples=EXAMPLES,
    deadline=None,
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
)


@pytest.mark.long
@LIMITS
@given(frame=damaged_frames())
def test_damaged_requests_raise_no_unexpected_exception(
    fuzzed: Fuzzed, frame: bytes, caplog: pytest.LogCaptureFixture
) -> None:
    fuzzed.give(frame)
    assert fuzzed.unexpected == {}, caplog.text


@LIMITS
@given(frame=nonsense())
def test_nonsensical_requests_raise_no_unexpected_exception(
    fuzzed: Fuzzed, frame: bytes, caplog: pytest.LogCaptureFixture
) -> None:
    fuzzed.give(frame)
    assert fuzzed.unexpected == {}, caplog.text
