"""Tells the user which instant a time without a zone stands for.

Such a time is local, but the commands show times in UTC. A time that was copied from their output without its `Z` would
otherwise select, or delete, other records than the user has seen.
"""

from __future__ import annotations

import sys
from collections.abc import Callable


def say_time_zone(option: str, text: str) -> None:
    """Prints the instant in UTC, if `text` is a time without a zone, and local time differs from UTC then."""
    from datetime import datetime

    from common.times import time_text

    try:
        typed = datetime.fromisoformat(text.strip())
        local = typed.astimezone()
    except ValueError, OverflowError:
        return  # An age has no time zone.
    if typed.tzinfo is None and local.utcoffset():
        zone = f"{local.tzname()} (UTC{local:%z})"
        instant = time_text(max(round(local.timestamp() * 1000), 0))
        sys.stderr.write(f"barnabas: {option} uses this machine's time zone, {zone}: {instant}\n")


def saying_time_zone[T](option: str, parse: Callable[[str], T]) -> Callable[[str], T]:
    """Adds `say_time_zone` to an argparse type for a position or a time, such as `@2026-01-31T09:30`."""

    def parse_and_say(text: str) -> T:
        parsed = parse(text)
        when = text.lstrip("@+-")
        if not when.isdecimal():  # 20260131 is an offset or milliseconds here, not a date.
            say_time_zone(option, when)
        return parsed

    return parse_and_say
