"""Times and durations as users write them."""

from __future__ import annotations

import pytest

from admin.times import duration_s, timestamp_ms
from client.errors import ClientError
from common.times import time_text


@pytest.mark.parametrize(
    ("text", "milliseconds"),
    [
        ("1970-01-01T00:00:01.500", 1500),
        ("1970-01-02T00:00:00.000Z", 86_400_000),
        ("1970-01-01T02:00:00.000+02:00", 0),
    ],
)
def test_a_time_is_utc_unless_it_names_a_zone(text: str, milliseconds: int) -> None:
    assert timestamp_ms(text) == milliseconds


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("P1D", 86400), ("PT1H30M", 5400), ("P2DT3.5S", 172803.5), ("-PT5S", -5), ("pt1m", 60)],
)
def test_a_duration_is_as_in_java(text: str, seconds: float) -> None:
    assert duration_s(text) == seconds


@pytest.mark.parametrize("text", ["2020", "2020-13-01T00:00:00.000", "yesterday"])
def test_an_invalid_time_is_reported(text: str) -> None:
    with pytest.raises(ClientError, match="is not a time"):
        timestamp_ms(text)


@pytest.mark.parametrize("text", ["1D", "P", "PT", "P1W", ""])
def test_an_invalid_duration_is_reported(text: str) -> None:
    with pytest.raises(ClientError, match="is not a duration"):
        duration_s(text)


def test_a_time_is_printed_in_utc() -> None:
    assert time_text(1500) == "1970-01-01T00:00:01.500Z"
    assert time_text(-1) is None and time_text(None) is None and time_text(1 << 62) is None
