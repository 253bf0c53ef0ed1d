"""Parses and formats sizes, durations and timestamps.

The parsers can be used as `type=` in argparse. Their error messages list the accepted formats.
"""

from __future__ import annotations

import re
import time
from argparse import ArgumentTypeError
from typing import Final

from common.digits import is_digits, without_separators

_SIZES: Final = ("bytes", "KB", "MB", "GB", "TB")
_SIZE: Final = re.compile(r"(\d+(?:\.\d+)?)\s*(?:([kmgt])(i?))?(?:b|bytes?)?(?:/s)?", re.ASCII | re.IGNORECASE)
_UNITS: Final = (
    (0.001, "ms millisecond milliseconds"),
    (1.0, "s sec second seconds"),
    (60.0, "m min minute minutes"),
    (3600.0, "h hour hours"),
    (86400.0, "d day days"),
    (604800.0, "w week weeks"),
)
_SECONDS: Final = {word: seconds for seconds, words in _UNITS for word in words.split()}
_DURATION_PART: Final = re.compile(rf"(\d+(?:\.\d+)?)\s*({'|'.join(_SECONDS)})(?![a-z])\s*", re.ASCII | re.IGNORECASE)
_DURATION: Final = re.compile(f"(?:{_DURATION_PART.pattern})+", _DURATION_PART.flags)
INT_MAX: Final = 2**31 - 1
LONG_MAX: Final = 2**63 - 1


def is_whole_number(text: str, most: int = LONG_MAX) -> bool:
    """Whether a text of any length is a number from 0 to `most`, in ASCII digits."""
    return text.isascii() and is_digits(text) and int(text) <= most


def size_text(size: object) -> str:
    """Formats a number of bytes: 1500000 becomes 1.5 MB."""
    assert isinstance(size, int | float)
    left, unit = float(size), 0
    while left >= (999.5 if unit else 1000) and unit < len(_SIZES) - 1:
        left, unit = left / 1000, unit + 1
    return f"{_three_digits(left)} {_SIZES[unit]}" if unit else f"{size} byte{'' if size == 1 else 's'}"


def _three_digits(number: float) -> str:
    """Formats a number with three significant digits.

    It uses no exponent, because this module's parsers do not accept one.
    """
    text = f"{number:.3g}"
    return f"{float(text):.9f}".rstrip("0").rstrip(".") if "e" in text else text


def count_text(count: object) -> str:
    """Formats a count with thousands separators: 12345 becomes 12,345."""
    return f"{count:,}"


def pluralize(count: int, thing: str) -> str:
    """Returns a count with its noun: 1 record, 12,345 records."""
    return f"{count:,} {thing}{'' if count == 1 else 's'}"


def duration_text(seconds: object) -> str:
    """Formats a duration in its two largest units: 1d 3h, 2m 5s, 0.35s."""
    assert isinstance(seconds, int | float)
    if seconds < 10:
        return f"{_three_digits(seconds)}s"
    left = round(seconds)
    parts: list[str] = []
    for unit in ("d", "h", "m", "s"):
        count, left = divmod(left, round(_SECONDS[unit]))
        if count or parts:
            parts.append(f"{count}{unit}" if count else "")
        if len(parts) == 2:
            break
    return " ".join(filter(None, parts))


def parse_size(text: str) -> int:
    """Returns a number of bytes, from a text such as 1500, 10MB, 1.5GB or 64MiB."""
    found = _SIZE.fullmatch(without_separators(text.strip()))
    if found is None or not is_digits(found[1].replace(".", "")):
        raise ArgumentTypeError(f"{text!r} is not a size: write it as 1500, 10MB or 64MiB")
    number, unit, binary = found.groups()
    whole, _, fraction = number.partition(".")
    factor = (1024 if binary else 1000) ** " kmgt".index((unit or " ").lower())
    size: int = int(whole + fraction) * factor // 10 ** len(fraction)  # exact, unlike a float
    if size > LONG_MAX:
        raise ArgumentTypeError(f"{text!r} is more than {LONG_MAX} bytes")
    return size


def parse_duration(text: str) -> float:
    """Returns seconds, from a text such as 90s, 1.5h, 1d 3h or 10 minutes."""
    if _DURATION.fullmatch(text.strip()) is None:
        raise ArgumentTypeError(f"{text!r} is not a duration: write it as 90s, 15m, 2h or 7d")
    seconds = sum(float(number) * _SECONDS[unit.lower()] for number, unit in _DURATION_PART.findall(text))
    return min(seconds, LONG_MAX)  # Infinity cannot be rounded.


def parse_timestamp(text: str) -> int:
    """Parses a date, a date and time, an age such as 2h, or @MILLISECONDS into milliseconds since 1970.

    The default time zone is the local one.
    """
    from datetime import datetime

    text = text.strip()
    if text[:1] == "@" and is_digits(text[1:]) and text.isascii():
        return min(int(text[1:]), LONG_MAX)
    if _DURATION.fullmatch(age := text.removesuffix(" ago")):
        return max(round((time.time() - parse_duration(age)) * 1000), 0)
    try:
        return max(round(datetime.fromisoformat(text).timestamp() * 1000), 0)
    except ValueError, OverflowError:
        raise ArgumentTypeError(
            f"{text!r} is not a time: write it as 2026-01-31, 2026-01-31T09:30, 2h for two hours ago, or @MILLISECONDS"
        ) from None
