"""A sequence of processes with one transactional id. Now and then one dies in the middle of its work, or is presumed
dead and keeps running beside its successor, which fences it."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections import Counter
from contextlib import suppress
from typing import Any, Final

from tests.faults.simulation.clients import Client
from tests.faults.simulation.loop import Life
from tests.faults.simulation.transactional_producer import NEWER, OLDER, FencedError, TransactionalProducer

LIFETIME_S: Final = (1.0, 8.0)
TAKEN_FOR_DEAD: Final = 0.5
"""The share of interrupted processes that keep running."""
LOOK_S: Final = 0.5
TIMEOUTS_MS: Final = (2_000, 6_000)
"""Of transactions."""


class Descendant(ABC):
    """One process of the lineage."""

    def __init__(self, producer: TransactionalProducer) -> None:
        self.producer = producer
        self.is_stopping = False

    @abstractmethod
    async def run(self) -> bool:
        """Takes the transactional id, and works until it is asked to stop. Returns False if it cannot continue and
        leaves work unfinished, as after a `FencedError`."""

    @abstractmethod
    def ended(self) -> None:
        """Called when the process dies for any reason; the outcome of its current operation is never reported."""


class TransactingDescendant(Descendant):
    """It does one transaction after the other."""

    async def run(self) -> bool:
        await self.producer.begin()
        while not self.is_stopping:
            await self.producer.renew()
            if not await self._transact():
                return False
            await self.producer.pause(self._think_s())
        return True

    @abstractmethod
    async def _transact(self) -> bool:
        """Returns False if the producer is no longer usable."""

    @abstractmethod
    def _think_s(self) -> float: ...


class Lineage(Client, ABC):
    def __init__(self, *arguments: Any, counts: Counter[str]) -> None:
        super().__init__(*arguments)
        self.counts = counts
        self._lives = 0
        self._youngest: Descendant | None = None

    @abstractmethod
    def beget(self, life: Life) -> Descendant: ...

    def make_producer(self, life: Life, topic: str) -> TransactionalProducer:
        """Creates a producer with the newer or the older transaction protocol."""
        return TransactionalProducer(
            *self.part_of(life),
            topic=topic,
            life=life,
            transactional_id=self.name,
            dialect=self.rng.choice((OLDER, NEWER, NEWER)),
            timeout_ms=self.rng.choice(TIMEOUTS_MS),
            counts=self.counts,
        )

    def part_of(self, life: Life) -> tuple[Any, ...]:
        """Returns a factory for clients that belong to this process."""
        return self.loop, life.name, life.host, self.rng, self._bootstrap

    async def run(self) -> None:
        elders: list[tuple[Descendant, asyncio.Task[bool]]] = []
        while True:
            self._lives += 1
            life = Life(f"{self.name}.{self._lives}", self.life.host)
            descendant = self._youngest = self.beget(life)
            task = self.loop.live(life, self._live(descendant))
            await self._watch(descendant, task)
            if task.done():
                # A fenced process always gets a successor, even at the very end, because it was not always a successor
                # that fenced it. A dead process's request may arrive after its successor started, and leave the
                # transactional id without an owner.
                if task.result() and self.is_stopping:
                    break
            elif self.rng.random() < TAKEN_FOR_DEAD or not self.counts["fencings"]:
                elders.append((descendant, task))
            else:
                self._kill(descendant)
        for descendant, task in elders:
            descendant.is_stopping = True
            await task

    async def _live(self, descendant: Descendant) -> bool:
        """Returns whether it leaves no work unfinished."""
        is_through = False
        with suppress(FencedError):
            is_through = await descendant.run()
        descendant.ended()
        if descendant.producer.is_fenced and descendant is not self._youngest:
            self.counts["fencings"] += 1
        return is_through

    async def _watch(self, descendant: Descendant, task: asyncio.Task[bool]) -> None:
        """Waits until it has ended, or has run long enough."""
        until = self.loop.now + self.rng.uniform(*LIFETIME_S)
        while not task.done() and (self.is_stopping or self.loop.now < until):
            descendant.is_stopping = self.is_stopping
            await asyncio.wait((task,), timeout=LOOK_S)

    def _kill(self, descendant: Descendant) -> None:
        life = descendant.producer.life
        life.is_dead = True
        assert self.loop.network is not None
        self.loop.network.process_died(life, with_power=True)
        descendant.ended()
