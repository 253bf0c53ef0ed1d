"""Times in the console's fields."""

import pytest

from client.errors import ClientError
from gateway.console.typed_times import parse_time

HOUR_MS = 3_600_000


@pytest.mark.parametrize(
    ("text", "zone", "hours"),
    [("1970-01-01 10:00", "", 10), ("1970-01-01 10:00", "+02:00", 8), ("1970-01-01 10:00-01:00", "+02:00", 11)],
)
def test_the_zone_applies_to_a_time_without_one(text, zone, hours):
    assert parse_time(text, zone) == hours * HOUR_MS


@pytest.mark.parametrize("zone", [" 02:00", "+99:00", "Mars/Olympus", "../x"])
def test_an_unknown_zone_is_refused(zone):
    with pytest.raises(ClientError, match="time zone"):
        parse_time("2026-01-31 09:30", zone)


@pytest.mark.parametrize("text", [" 1970-01-01 09:30 ", "1970-01-01  09:30", "1970-01-01 9:30", "1970-01-01T9:30:00"])
def test_spaces_and_a_short_hour_do_not_change_a_time(text):
    assert parse_time(text, "+02:00") == 7.5 * HOUR_MS


def test_a_time_of_today_needs_no_leading_zero():
    assert parse_time(" 9:30", "+02:00") % (24 * HOUR_MS) == 7.5 * HOUR_MS
