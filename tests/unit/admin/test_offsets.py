from __future__ import annotations

import argparse
import time

import pytest

from admin.offsets import END, START, OffsetSpec, OffsetSpecKind, parse_offset_spec


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("start", START),
        ("End", END),
        ("17", OffsetSpec(OffsetSpecKind.OFFSET, 17)),
        ("+2", OffsetSpec(OffsetSpecKind.AFTER_START, 2)),
        ("-3", OffsetSpec(OffsetSpecKind.BEFORE_END, 3)),
        ("@1970-01-01T00:00:01Z", OffsetSpec(OffsetSpecKind.TIME, 1000)),
        ("@1000", OffsetSpec(OffsetSpecKind.TIME, 1000)),
    ],
)
def test_a_position_is_a_name_a_number_or_a_time(text: str, found: OffsetSpec) -> None:
    assert parse_offset_spec(text) == found


@pytest.mark.parametrize("text", ["", "first", "1.5", "--1", "@", "@soon", "9223372036854775808"])
def test_an_invalid_position_is_reported(text: str) -> None:
    with pytest.raises(argparse.ArgumentTypeError, match="is no"):
        parse_offset_spec(text)


def test_a_time_can_be_relative_to_now() -> None:
    now_ms = time.time() * 1000
    for text, from_now_ms in (("@2h", -7_200_000), ("@-2h", -7_200_000), ("@+10m", 600_000)):
        assert abs(parse_offset_spec(text).value - now_ms - from_now_ms) < 60_000
