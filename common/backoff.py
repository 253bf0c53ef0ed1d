"""Exponential backoff. The returned delays are in whatever time unit the arguments use."""

from __future__ import annotations


def exponential_delay(first: float, longest: float, doublings: int) -> float:
    # The exponent is limited, because a float overflows.
    return min(first * 2.0 ** min(doublings, 31), longest)


class Backoff:
    """An exponential backoff: the delay doubles with each consecutive failure, up to `longest`."""

    __slots__ = ("_failures", "_first", "_longest")

    def __init__(self, first: float, longest: float) -> None:
        self._first, self._longest, self._failures = first, longest, 0

    def next_delay(self) -> float:
        self._failures += 1
        return exponential_delay(self._first, self._longest, self._failures - 1)

    def reset(self) -> None:
        self._failures = 0
