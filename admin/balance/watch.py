"""Decides when `cluster rebalance --watch` acts, so that replicas do not move back and forth. Does no I/O.

The command acts only if three periodic checks in a row find replicas to move. A partition that has moved is left alone
for the next 60 checks. The command pauses while a broker is down or other moves are running.
"""

from __future__ import annotations

from typing import Final

from admin.balance.layout import Layout, Moves, pin
from admin.balance.planner import plan_rebalance
from protocol.ids import TopicPartition

CHECKS: Final = 3
"""How many checks in a row must find something to move before `rebalance --watch` acts.

One check is not enough, because partition sizes drop suddenly whenever retention deletes a segment.
"""
COOLDOWN_CHECKS: Final = 60
"""The number of periodic checks during which `rebalance --watch` leaves a partition alone after moving its data."""


class WatchPolicy:
    def __init__(self, tolerance: float) -> None:
        self._tolerance = tolerance
        self._streak = 0
        self._cooldowns: dict[TopicPartition, int] = {}

    def check(self, layout: Layout) -> Moves:
        """Runs one periodic check of the balance, and returns the moves to make now, if any."""
        self._cooldowns = {partition: left - 1 for partition, left in self._cooldowns.items() if left}
        moves = plan_rebalance(pin(layout, self._cooldowns), self._tolerance)
        self._streak = self._streak + 1 if moves else 0
        if self._streak < CHECKS:
            return {}
        self._streak = 0
        self._cooldowns |= {partition: COOLDOWN_CHECKS for partition, move in moves.items() if move.receivers}
        return moves

    def skip(self) -> None:
        """Records that a check was skipped because the cluster was not ready.

        This resets the count of consecutive checks that found something to move.
        """
        self._streak = 0
