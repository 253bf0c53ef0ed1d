"""Records the actions of transactional processes as operations of a history (`transaction_history.py`)."""

from __future__ import annotations

from collections.abc import Sequence

from tests.faults.simulation.transaction_history import Op, Outcome, Poll, Read, Send


class Draft:
    """An operation that is under way."""

    def __init__(self, process: int) -> None:
        self.process = process
        self.steps: list[Send | Poll] = []
        self.outcome = Outcome.FAIL
        """The outcome if the process dies now."""

    def sends(self, key: int, values: Sequence[int]) -> int:
        """Called before the send; returns the index of this step, for `sent`."""
        self.steps += [Send(key, value) for value in values]
        return len(self.steps) - len(values)

    def sent(self, place: int, count: int, base_offset: int) -> None:
        """Records the acknowledged offsets."""
        for index in range(count if base_offset >= 0 else 0):
            step = self.steps[place + index]
            assert isinstance(step, Send)
            self.steps[place + index] = step._replace(offset=base_offset + index)

    def polled(self, reads: Sequence[Read]) -> None:
        self.steps.append(Poll(tuple(reads)))


class Recorder:
    def __init__(self) -> None:
        self.ops: list[Op] = []
        """In the order in which they ended."""
        self._drafts: dict[int, Draft] = {}
        """By process."""
        self._processes = 0
        self._values = 0

    def new_process(self) -> int:
        self._processes += 1
        return self._processes

    def new_values(self, count: int) -> list[int]:
        """Returns values that have never been sent."""
        self._values += count
        return list(range(self._values - count, self._values))

    def begin(self, process: int) -> Draft:
        draft = self._drafts[process] = Draft(process)
        return draft

    def end(self, process: int, outcome: Outcome | None = None) -> None:
        """None: the process is dead."""
        draft = self._drafts.pop(process, None)
        if draft is not None:
            self.ops.append(Op(process, outcome or draft.outcome, tuple(draft.steps), is_transaction=True))

    def polled(self, process: int, reads: Sequence[Read]) -> None:
        """Outside of transactions."""
        self.ops.append(Op(process, Outcome.OK, (Poll(tuple(reads)),)))
