"""Typed input, and input that does not match its format."""

from __future__ import annotations

import pytest

from admin.records import ProducerRecord
from client.errors import ClientError
from commands.records.json_input import whole_records
from commands.records.scanner import MemorySource, TruncatedInputError, check_scannable, records
from commands.records.template import TemplateError, parse_template


def read(template: str, data: bytes) -> list[ProducerRecord]:
    return list(records(parse_template(template), MemorySource(data)))


@pytest.mark.parametrize(
    ("template", "data", "drafts"),
    [
        (r"%v\n", b"one\n\ntwo", [ProducerRecord(b"one"), ProducerRecord(b""), ProducerRecord(b"two")]),
        (r"%v\n", b"", []),
        ("%v", b"all\nof it\n", [ProducerRecord(b"all\nof it\n")]),
        (
            r"%k %v\n",
            b"a 1 2\n b\nc \n",
            [ProducerRecord(b"1 2", b"a"), ProducerRecord(b"b", b""), ProducerRecord(b"", b"c")],
        ),
        (r"%k:%v;\n", b"a:1;\nb:2", [ProducerRecord(b"1", b"a"), ProducerRecord(b"2", b"b")]),
        (
            r"%h|%v\n",
            b"a=1,b=x=y|v\n|w\n",
            [ProducerRecord(b"v", None, [("a", b"1"), ("b", b"x=y")]), ProducerRecord(b"w")],
        ),
        (r"%T{iso} %v\n", b"1970-01-01T00:00:01Z v", [ProducerRecord(b"v", timestamp=1000)]),
        (r"%V %v\n", b"-1 \n0 \n2 \n\n\n", [ProducerRecord(None), ProducerRecord(b""), ProducerRecord(b"\n\n")]),
        (r"%s%%\n", b"10%\n", [ProducerRecord(b"10")]),
    ],
)
def test_a_format_defines_the_records(template: str, data: bytes, drafts: list[ProducerRecord]) -> None:
    assert read(template, data) == drafts


@pytest.mark.parametrize(
    ("template", "data", "why"),
    [
        (r"%k %v\n", b"a 1\nb\nc 3\n", "^Record 2: 'b' has no ' '$"),
        (r"%p %v\n", b"x 1\n", "^Record 1: 'x' is not a number$"),
        (r"%v{hex}\n", b"0g\n", "'0g' is no hex"),
        (r"%v{base64}\n", b"!\n", "'!' is no base64"),
        (r"%V %v\n", b"1 ab\n", r"'b' is where '\\n' should be"),
        (r"%h %v\n", b"a v\n", "'a' is not a header"),
        (r"%V %v\n", b"-2 ", "-2 is not a valid length"),
    ],
)
def test_input_in_another_format_is_reported_with_its_position(template: str, data: bytes, why: str) -> None:
    with pytest.raises(ClientError, match=why):
        read(template, data)


@pytest.mark.parametrize("data", [b"\0\0", b"\0\0\0\3ab"])
def test_truncated_input_is_reported(data: bytes) -> None:
    with pytest.raises(TruncatedInputError, match=r"^The input ends in the middle of record 1$"):
        read("%V{big32}%v", data)


@pytest.mark.parametrize("template", ["%k%v", "%v%k ", "%h{%k }", "%H %h{%k:%v}", "%h%v"])
def test_a_format_must_tell_where_fields_end(template: str) -> None:
    with pytest.raises(TemplateError):
        check_scannable(parse_template(template))


@pytest.mark.parametrize(
    ("line", "why"),
    [
        (b'{"key": "a", "vlaue": "b"}', "Line 2: .*vlaue"),
        (b'{"key": "a"}', "missing required field `value`"),
        (b'{"value": 5}', "its value is not a string"),
        (b'{"value": {"base64": "!"}}', "base64"),
        (b"hello", "is not a record"),
        (b'{"value": "\xff"}', "is not a record"),
    ],
)
def test_json_that_is_not_a_record_is_reported(line: bytes, why: str) -> None:
    """A value that was misspelt would delete its key."""
    lines = whole_records([b'{"value": null}\n', line + b"\n"])
    assert next(lines) == ProducerRecord(None, line=1)
    with pytest.raises(ClientError, match=why):
        next(lines)
