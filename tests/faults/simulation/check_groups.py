"""Groups: a partition has one owner per generation, the next owner starts at the last commit, and former members cannot
commit.

`GroupHistory` records the members' responses as they arrive. In the consumer protocol, an epoch corresponds to a
classic generation, but members reach it one after the other: see `EpochHistory`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from tests.faults.simulation.check import Check

NEW_GROUP: Final = 2
"""A group starts with these epochs. It starts over if it is empty and its next member uses the other protocol."""


class GroupHistory:
    def __init__(self, violation: Callable[[str], None]) -> None:
        self._violation = violation
        self._owners: dict[tuple[int, int], str] = {}
        """By generation and partition."""
        self._began: dict[int, float] = {}
        """When each generation was first seen, through its assignment."""
        self._processed: dict[int, int] = {}
        """By partition, the offset up to which the members together have processed records without a gap."""
        self.acknowledged: dict[int, int] = {}
        """By partition, the last offset that was committed."""
        self.commits = 0

    @property
    def generations(self) -> int:
        return len(self._began)

    def joined(self, generation: int) -> None:
        """A new member has received its first response, which `assigned` reports next."""

    def assigned(self, member: str, generation: int, partitions: Iterable[int], now: float, took: float = 0) -> None:
        """`took` is how long the member waited for this response."""
        self._began.setdefault(generation, now)
        for partition in partitions:
            owner = self._owners.setdefault((generation, partition), member)
            if owner != member:
                self._violation(f"{owner} and {member} both have {partition} in generation {generation}")

    def resumed(self, member: str, partition: int, offset: int, known: int) -> None:
        """The coordinator returned the start offset. `known` is the committed offset at the time of the
        request, or -1."""
        if offset < known:
            self._violation(f"{member} is to begin at {offset} of {partition}, committed was {known}")
        if offset > self._processed.get(partition, 0):
            self._violation(f"{member} is to begin at {offset} of {partition}, nobody has come so far")

    def processed(self, partition: int, first: int, end: int) -> None:
        """A member has processed the offsets from `first` up to but not including `end`."""
        if first <= self._processed.get(partition, 0):
            self._processed[partition] = max(end, self._processed.get(partition, 0))

    def committed(self, member: str, generation: int, partition: int, offset: int, sent_at: float) -> None:
        self.commits += 1
        if self._is_over(member, generation, partition, sent_at):
            self._violation(f"{member} of generation {generation} commits {offset} of {partition}, it is over")
        self.acknowledged[partition] = max(offset, self.acknowledged.get(partition, -1))

    def _is_over(self, member: str, generation: int, partition: int, at: float) -> bool:
        return any(began < at for each, began in self._began.items() if each > generation)

    def known(self, partition: int) -> int:
        return self.acknowledged.get(partition, -1)


class EpochHistory(GroupHistory):
    """A member keeps the partitions of an old epoch until the next owner has them."""

    def __init__(self, violation: Callable[[str], None], *, has_both_protocols: bool = False) -> None:
        super().__init__(violation)
        self._has_both_protocols = has_both_protocols
        self._latest: dict[int, tuple[str, float]] = {}
        """By partition, its last owner, and when that owner received it."""

    def joined(self, generation: int) -> None:
        # The answers of a new group's first epochs may be lost. Then only an epoch that goes back shows it.
        if self._has_both_protocols and any(generation <= each for each, _ in self._owners):
            self._owners.clear()

    def assigned(self, member: str, generation: int, partitions: Iterable[int], now: float, took: float = 0) -> None:
        if generation <= NEW_GROUP:
            self._owners.clear()
        super().assigned(member, generation, partitions, now)
        for partition in partitions:
            owner, since = self._latest.setdefault(partition, (member, now))
            if owner != member and since <= now - took:
                self._latest[partition] = member, now
            elif owner != member:
                del self._latest[partition]  # Both waited for their answers at once, so either may be the later one.

    def _is_over(self, member: str, generation: int, partition: int, at: float) -> bool:
        owner, since = self._latest.get(partition, (member, at))
        return owner != member and since < at


class GroupCheck(Check):
    def finish(self) -> None:
        history = self.world.group_history
        self.world.counts["offsets committed"] += history.commits
        self.world.counts["generations"] = history.generations
