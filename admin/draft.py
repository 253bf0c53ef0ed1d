"""A record that is to be written."""

from __future__ import annotations

from typing import NamedTuple


class Draft(NamedTuple):
    """What is None is for others to say: the command line, the key, the clock."""

    value: bytes | None
    key: bytes | None = None
    headers: list[tuple[str, bytes | None]] = []  # noqa: RUF012 - nobody changes it
    topic: str | None = None
    partition: int | None = None
    timestamp: int | None = None
