"""Parses the times that users type into the console's fields."""

from __future__ import annotations

import re
from argparse import ArgumentTypeError
from datetime import UTC, datetime, tzinfo
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from client.errors import ClientError
from common.quantities import parse_timestamp

_SHORT_HOUR: Final = re.compile(r"(?<![^ T])\d:\d\d")


def parse_time(text: str, zone: str = "") -> int:
    """Parses a date and time, a time of today or an age such as `2h` into milliseconds. Raises ClientError.

    `zone` is used if the text has no time zone. It is a name such as Europe/Berlin, or a UTC offset such as +02:00. The
    default is UTC, because pages show times in UTC if JavaScript is off.
    """
    text = _SHORT_HOUR.sub(r"0\g<0>", " ".join(text.split()))
    # Pages leave out the date of today.
    today = f"{datetime.now(_parse_zone(zone)):%Y-%m-%d} " if re.match(r"\d\d:\d\d", text) else ""
    try:
        when = datetime.fromisoformat(today + text)
    except ValueError:
        try:
            return parse_timestamp(text)
        except ArgumentTypeError:
            raise ClientError(
                f"{text!r} is not a time: write it as 2026-01-31 09:30, or 2h for two hours ago"
            ) from None
    return max(round(when.replace(tzinfo=when.tzinfo or _parse_zone(zone)).timestamp() * 1000), 0)


def _parse_zone(zone: str) -> tzinfo | None:
    if not zone:
        return UTC
    try:
        return datetime.strptime(zone, "%z").tzinfo if zone[0] in "+-" or zone == "Z" else ZoneInfo(zone)
    except ValueError, OSError, ZoneInfoNotFoundError:
        raise ClientError(f"The time zone {zone!r} is not known: add an offset, as in 2026-01-31 09:30+01:00") from None
