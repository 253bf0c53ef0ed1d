"""Lets blocking code make several calls at once, without deciding itself whether threads are used."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol


class CallTogether(Protocol):
    def __call__[T](self, calls: Sequence[Callable[[], T]]) -> list[T]:
        """Makes the calls, at the same time if there are threads for that, and returns their results."""
        ...


def call_in_turn[T](calls: Sequence[Callable[[], T]]) -> list[T]:
    return [call() for call in calls]
