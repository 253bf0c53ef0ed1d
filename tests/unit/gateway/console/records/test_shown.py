"""How keys and values are displayed."""

from __future__ import annotations

import pytest

from gateway.console.records.shown import Preview, shown


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (None, Preview("null", "null", 0)),
        (b"", Preview("nothing", "empty", 0)),
        (b"a\nb", Preview("text", r"a\nb", 3)),
        (b"\x1b[2J", Preview("text", r"\x1b[2J", 4)),
        (b"\x00\x00\x00\x00\x05abcd", Preview("binary", r"\x00\x00\x00\x00\x05abcd", 9)),
        (b"\x00\x00\x04\xd2", Preview("binary", r"\x00\x00\x04\xd2", 4, integer=1234)),
        (b"\xff" * 8, Preview("binary", r"\xff" * 8, 8, integer=-1)),
        (b"\xff\xfe", Preview("binary", r"\xff\xfe", 2)),
    ],
)
def test_data_is_shown_as_one_line(data: bytes | None, expected: Preview) -> None:
    assert shown(data) == expected


def test_json_has_a_line_for_each_part_and_keeps_its_numbers() -> None:
    found = shown(b'{"a":[1.0,12345678901234567890],"b":"x"}', is_spread=True)
    assert found.kind == "json"
    assert found.text.split() == ["{", '"a":', "[", "1.0,", "12345678901234567890", "],", '"b":', '"x"', "}"]
    assert shown(b"{broken", is_spread=True).kind == "text"
    assert shown(b"[" * 100_000, is_spread=True).kind == "text"


def test_bytes_are_spread_as_hexdump_does() -> None:
    assert shown(bytes(range(16)) + b"\x00abc", is_spread=True).text.splitlines() == [
        "00000000  00 01 02 03 04 05 06 07  08 09 0a 0b 0c 0d 0e 0f  ................",
        "00000010  00 61 62 63                                       .abc",
    ]


def test_a_beginning_ends_with_a_whole_character() -> None:
    data = "ü".encode() * 10
    assert shown(data, 5) == Preview("text", "üü", 20, is_cut=True)
    assert shown(b"\xff" + data, 5).kind == "binary"
