"""An Executor without threads: calls on the running loop, in order, each after a random delay."""

from __future__ import annotations

import asyncio
import random
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from broker.environment.environment import Executor

POOL: Final = 4


class Slowness:
    """How long the calls of an executor take, at most; a slow disk is a larger number."""

    def __init__(self, delay_s_max: float) -> None:
        self.usual_s = delay_s_max
        self.delay_s_max = delay_s_max
        self.perform = None
        """If set, it gets each call, and a function to report the result and the error to (`hung_syncs.py`)."""


class LoopExecutor:
    """Up to `width` calls at a time are under way. Without any delay they are made as soon as the loop turns."""

    def __init__(self, rng: random.Random, slowness: Slowness, width: int = POOL) -> None:
        self._rng = rng
        self._slowness = slowness
        self._width = width
        self._under_way = 0
        self._calls: deque[tuple[asyncio.Future[Any], Callable[[], Any]]] = deque()
        self._lanes: dict[str, LoopExecutor] = {}

    def run[T](self, function: Callable[..., T], *arguments: object) -> asyncio.Future[T]:
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self._calls.append((future, lambda: function(*arguments)))
        self._begin()
        return future

    def run_together(self, calls):
        return self.run(lambda: [call() for call in calls])

    def lane(self, name: str, threads: int = 1) -> Executor:
        lane = self._lanes.get(name)
        if lane is None:
            lane = self._lanes[name] = LoopExecutor(self._rng, self._slowness, threads)
        return lane

    def close(self) -> None:
        for each in (self, *self._lanes.values()):
            each._calls.clear()

    def _begin(self) -> None:
        if self._calls and self._under_way < self._width:
            self._under_way += 1
            loop = asyncio.get_running_loop()
            if self._slowness.delay_s_max:
                loop.call_later(self._rng.uniform(0, self._slowness.delay_s_max), self._perform)
            else:
                loop.call_soon(self._perform)

    def _on_done(self, future, result, error):
        self._under_way -= 1
        if not future.cancelled():
            if error is None:
                future.set_result(result)
            else:
                future.set_exception(error)
        self._begin()

    def _perform(self) -> None:
        self._under_way -= 1
        if not self._calls:
            return
        future, call = self._calls.popleft()
        if self._slowness.perform is not None and not future.cancelled():
            self._under_way += 1
            self._slowness.perform(call, partial(self._on_done, future))
            return
        if not future.cancelled():
            try:
                result = call()
            except BaseException as error:
                future.set_exception(error)
            else:
                future.set_result(result)
        self._begin()
