"""A lineage ends with a process that has left no work unfinished."""

from __future__ import annotations

import random
from collections import Counter

import pytest

from tests.faults.simulation.lineage import Descendant, Lineage
from tests.faults.simulation.loop import Life, VirtualLoop
from tests.faults.simulation.transactional_producer import FencedError, TransactionalProducer

pytestmark = pytest.mark.extended


class Worker(Descendant):
    """Ends at once, with the given outcome."""

    def __init__(self, producer: TransactionalProducer, end: bool | FencedError) -> None:
        super().__init__(producer)
        self._end = end

    async def run(self) -> bool:
        if isinstance(self._end, FencedError):
            raise self._end
        return self._end

    def ended(self) -> None:
        """Not needed by the test."""


class Workers(Lineage):
    def __init__(self, loop: VirtualLoop, ends: list[bool | FencedError]) -> None:
        super().__init__(loop, "worker", "10.0.1.1", random.Random(1), ["10.0.0.1"], counts=Counter())
        self.ends = ends
        """The outcomes of the remaining processes."""

    def beget(self, life: Life) -> Worker:
        return Worker(self.make_producer(life, "topic"), self.ends.pop(0))


@pytest.mark.parametrize("end", [False, FencedError("by what a dead process had sent")])
def test_a_process_with_unfinished_work_always_gets_a_successor(end: bool | FencedError) -> None:
    loop = VirtualLoop()
    workers = Workers(loop, [end, True, True])
    workers.is_stopping = True
    loop.run_until_complete(loop.live(workers.life, workers.run()))
    loop.end()
    assert workers.ends == [True]
