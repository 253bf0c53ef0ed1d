from __future__ import annotations

import time
from argparse import ArgumentTypeError
from collections.abc import Callable
from datetime import UTC, datetime

import pytest

from common.quantities import (
    count_text,
    duration_text,
    parse_duration,
    parse_size,
    parse_timestamp,
    pluralize,
    size_text,
)


@pytest.mark.parametrize(
    ("write", "value", "text"),
    [
        (size_text, 0, "0 bytes"),
        (size_text, 999, "999 bytes"),
        (size_text, 1_500_000, "1.5 MB"),
        (size_text, 999_400, "999 KB"),
        (size_text, 999_600, "1 MB"),
        (size_text, 2 * 10**15, "2000 TB"),
        (duration_text, 0.00005, "0.00005s"),
        (count_text, 12345, "12,345"),
        (duration_text, 0.3456, "0.346s"),
        (duration_text, 125, "2m 5s"),
        (duration_text, 3600, "1h"),
        (duration_text, 97_300, "1d 3h"),
    ],
)
def test_quantities_are_written_for_people(write: Callable[[object], str], value: float, text: str) -> None:
    assert write(value) == text


@pytest.mark.parametrize(
    ("read", "text", "value"),
    [
        (parse_size, "1500", 1500),
        (parse_size, "10MB", 10_000_000),
        (parse_size, "1.5 gb", 1_500_000_000),
        (parse_size, "64MiB", 64 << 20),
        (parse_size, "10MB/s", 10_000_000),
        (parse_size, "9223372036854775807", 2**63 - 1),
        (parse_size, "2,113 bytes", 2113),
        (parse_duration, "90s", 90),
        (parse_duration, "10 minutes", 600),
        (parse_duration, "1 Day 2 hours", 93_600),
        (parse_duration, "1.5h", 5400),
        (parse_duration, "250ms", 0.25),
        (parse_timestamp, "@1700000000123", 1_700_000_000_123),
        (parse_timestamp, "2026-01-31T09:30Z", round(datetime(2026, 1, 31, 9, 30, tzinfo=UTC).timestamp() * 1000)),
        (parse_timestamp, "2026-01-31", round(datetime(2026, 1, 31).timestamp() * 1000)),  # noqa: DTZ001
    ],
)
def test_quantities_are_read_as_people_write_them(read: Callable[[str], float], text: str, value: float) -> None:
    assert read(text) == (value if isinstance(value, int) else pytest.approx(value))


@pytest.mark.parametrize("value", [1, 2, 999, 1500, 97_300, 86_400, 10**9])
def test_a_printed_quantity_can_be_typed(value: int) -> None:
    assert parse_size(size_text(value)) == pytest.approx(value, rel=0.01) and parse_size(count_text(value)) == value
    assert parse_duration(duration_text(value)) == pytest.approx(value, rel=0.01)


def test_a_count_of_one_is_singular() -> None:
    assert [pluralize(count, "record") for count in (0, 1, 2000)] == ["0 records", "1 record", "2,000 records"]


def test_a_bare_duration_means_that_long_ago() -> None:
    assert parse_timestamp("2h") == pytest.approx(time.time() * 1000 - 7_200_000, abs=60_000)


@pytest.mark.parametrize(
    ("read", "text"),
    [
        *((parse_size, text) for text in ("", "MB", "ten", "-5", "1e400", "9999999999TB", "1,500 GB", "1,5", "1٣")),
        *((parse_duration, text) for text in ("", "5", "h", "-1h", "5 years", "6 months", "1m 30")),
        *((parse_timestamp, text) for text in ("", "yesterday", "2026-13-01", "@", "@x", "1700000000123")),
    ],
)
def test_an_invalid_quantity_is_reported_with_the_valid_forms(read: Callable[[str], float], text: str) -> None:
    with pytest.raises(ArgumentTypeError, match=r"write it as|is more than"):
        read(text)


def test_thousands_of_digits_are_refused_or_mean_the_earliest_time() -> None:
    digits = "9" * 5000
    with pytest.raises(ArgumentTypeError, match="is not a size"):
        parse_size(digits)
    with pytest.raises(ArgumentTypeError, match="is not a time"):
        parse_timestamp(f"@{digits}")
    assert parse_timestamp(f"{digits}d") == 0
