"""The records that searches match."""

from __future__ import annotations

import json
import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st

from admin.json_escapes import readable_json
from client.errors import ClientError
from gateway.console.records.formatting import Formats, RecordFormatter
from gateway.console.records.matchers import Expression
from gateway.console.records.searching import search_of
from gateway.console.records.shown import shown
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record

ORDER = b'{"customer": {"city": "Berlin"}, "total": 12.5, "items": [{"count": 3}], "paid": true, "note": null}'


def finds(text: str, record: Record, by: str = "", part: str = "") -> bool:
    (batch,) = iter_batches(build_batch([record, Record(1, 0, b'"\\', b'"\\')]))
    return bool(list(search_of(text, by, part).among(batch, 0, 1)))


@pytest.mark.parametrize("text", ["berlin", "BERLIN", "alice", "trace", "Abc", "", "ü", "Ü"])
def test_a_text_is_found_anywhere(text: str) -> None:
    assert finds(text, Record(0, 0, b"Alice", ORDER + "ü".encode(), [("trace", b"abc"), ("none", None)]))


def test_a_text_that_is_not_there_is_not_found() -> None:
    assert not finds("vienna", Record(0, 0, b"Alice", ORDER))
    assert not finds("null", Record(0, 0, None, None))


@pytest.mark.parametrize(
    "condition",
    [
        *("customer.city=Berlin", "customer.city != Vienna", "total>12", "total < 13", "total=12.5", "items.0.count=3"),
        *(
            "total>=12.5",
            "total<=12.5",
            '$.customer.city=="Berlin"',
            "paid=true",
            "note=null",
            'customer={"city":"Berlin"}',
        ),
    ],
)
def test_a_field_fits(condition: str) -> None:
    assert finds(condition, Record(0, 0, None, ORDER), "field")


@pytest.mark.parametrize(
    "condition", ["customer.city=berlin", "total>12.5", "city=Berlin", "items.1.count=3", "paid>0", "missing!=1"]
)
def test_a_field_does_not_fit(condition: str) -> None:
    assert not finds(condition, Record(0, 0, None, ORDER), "field")


@pytest.mark.parametrize("value", [None, b"", b"text", b"\xff\x00", b"[" * 100_000])
def test_non_json_data_has_no_fields(value: bytes | None) -> None:
    assert not finds("total>1", Record(0, 0, None, value), "field")


@pytest.mark.parametrize(
    ("condition", "is_found"),
    [
        ("total>12 && customer.city=Berlin", True),
        ("total>13&&customer.city=Berlin", False),
        ("total>12 && customer.city=Oslo", False),
        ("total>13 || customer.city='Berlin'", True),
        ("paid=true || total>13 && paid=false", True),
        ("(paid=true || total>13) && paid=false", False),
        ('(customer={"city": "Berlin"}) && (items[0].count=3)', True),
        ("items[0].count>=3", True),
        ("items[1].count>=3", False),
        ("items[*].count=3", True),
        ('$["customer"]["city"]=Berlin', True),
        ('customer.city="Berlin && Oslo"', False),
    ],
)
def test_conditions_combine(condition: str, is_found: bool) -> None:
    assert finds(condition, Record(0, 0, None, ORDER), "field") is is_found


@pytest.mark.parametrize(
    ("value", "condition", "is_found"),
    [
        ('"150.00"', "a>100", True),
        ('"50.00"', "a>100", False),
        ('"150.00"', "a=150", True),
        ('"150.00"', 'a="150"', False),
        ('"-9007199254740993"', "a<-9007199254740992", True),
        ("12345678901234567.89", "a>12345678901234567.88", True),
        ("0.1", "a=0.10", True),
        ('"01234"', "a=1234", False),
        ('"01234"', "a=01234", True),
        ('"1234"', "a=01234", False),
        ('"NaN"', "a>1", False),
        ("true", "a=1", False),
        ('"New York (NY)"', "a=New York (NY)", True),
        ('"YQ=="', "a=YQ==", True),
    ],
)
def test_numbers_are_compared_exactly_even_in_strings(value: str, condition: str, is_found: bool) -> None:
    assert finds(condition, Record(0, 0, None, f'{{"a": {value}}}'.encode()), "field") is is_found


@pytest.mark.parametrize(
    "condition",
    [
        *("total", "=1", "total>many", "total>nan", "a=1 and b=2", "a=1 OR 2", "a=1 & b=2", "a=1, b=2", "a=1 b=2"),
        *("a=>1", "a<>1", "a===1", "a=~x", "a=Ber*", "1<a<5", "a=1 &&", "&& a=1", "(a=1", "a=1)", "!a=1", "not a=1"),
        *("a[-1]=1", "a[0=1", "a..b=1", "len(a)>1", 'a="x', 'a="x" b', r'a="\d"', "a={", "(" * 20 + "a=1" + ")" * 20),
    ],
)
def test_an_invalid_condition_is_explained(condition: str) -> None:
    with pytest.raises(ClientError):
        search_of(condition, "field")


def test_a_search_has_a_limit() -> None:
    with pytest.raises(ClientError):
        search_of("x" * 2000)


@pytest.mark.parametrize("by", ["", "regex", "field"])
@pytest.mark.parametrize("part", ["key", "value", "headers"])
def test_a_search_keeps_to_its_part(by: str, part: str) -> None:
    record = Record(0, 0, b'{"is":"key"}', b'{"is":"value"}', [("h\udcff", b'{"is":"headers"}')])
    for word in ("key", "value", "headers"):
        text = f"is={word}" if by == "field" else word
        assert finds(text, record, by) and finds(text, record, by, part) is (word == part)


def test_a_value_whose_schema_is_named_in_a_header_is_not_ruled_out_by_its_bytes() -> None:
    formatter = RecordFormatter(None, Formats())
    (batch,) = iter_batches(build_batch([Record(0, 0, None, b"\x02", [("__value_schema_id", b"\0\0\0\0\1")])]))
    assert list(search_of("total=1", "field")._replace(formatter=formatter).among(batch, 0, 1)) == []
    assert formatter.undecoded is not None


def test_long_ids_are_compared_exactly() -> None:
    record = Record(0, 0, None, b'{"id": 9007199254740993}')
    assert finds("id=9007199254740993", record, "field") and not finds("id=9007199254740992", record, "field")


@pytest.mark.parametrize("pattern", [r"^order-\d+$", r"\Aorder\b", r"(?i)ORDER-[^a]\z", r"[$^]|7$", r"^\Qorder\E"])
def test_an_expression_is_anchored_at_the_value_and_not_at_the_batch(pattern: str) -> None:
    assert finds(pattern, Record(0, 0, b"key", b"order-7", [("a", b"b")]), "regex")
    assert not finds(pattern, Record(0, 0, None, b"an order-7 of"), "regex")


@given(
    st.lists(st.sampled_from([*"ab^$[]|()*\\", r"\b", r"\B", r"\Q", r"\E", "[:^alpha:]", r"\p{^L}"]), max_size=7),
    st.text("ab^$[] ", max_size=4),
)
def test_no_batch_with_a_match_is_ruled_out(pieces: list[str], value: str) -> None:
    try:
        expression = Expression("".join(pieces))
    except ClientError:
        return
    assert expression.may_be_in(b"a" + value.encode() + b"\xff") or not expression.matches(value.encode())


@pytest.mark.parametrize("pattern", ["(a+)+b", "(a|aa)*b", "(.*a){20}b"])
def test_a_pattern_that_would_backtrack_for_ever_ends(pattern: str) -> None:
    assert not finds(pattern, Record(0, 0, None, b"a" * 1_000_000), "regex")


@pytest.mark.parametrize("pattern", ["(", "(?=a)", r"(a)\1", "(.?){1000}", r"\pL{1000}"])
def test_an_expression_that_cannot_be_used_is_refused_with_the_cause(pattern: str) -> None:
    with pytest.raises(ClientError, match="expression"):
        search_of(pattern, "regex")


def test_without_re2_only_expressions_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "re2", None)
    assert finds("ü", Record(0, 0, None, "ü".encode()))
    with pytest.raises(ClientError, match=r"install.* google-re2"):
        search_of("a", "regex")


@pytest.mark.parametrize(
    ("text", "stored"),
    [
        ("kraków", rb'{"city": "Krak\u00f3w"}'),
        ("kraków", rb'{"city": "KRAK\u00D3W"}'),
        ("a😀", rb'"a\ud83d\uDE00"'),
        ("a/b&c", rb'"a\/b\u0026c"'),
        ('say "hi"', rb'"say \"hi\""'),
        (r"C:\new", rb'"C:\\new"'),
        ('"city": "Kraków"', rb'{"body": "{\"city\": \"Krak\\u00f3w\"}"}'),
        (r"\"Kraków\"", rb'"in \"Krak\u00f3w\""'),  # as the page shows it
        (r"Krak\u00f3w", rb'"Krak\u00f3w"'),
        ("ów", rb'"\ud83d \u00f3w \u12'),
        ("ów", rb"\u00f3w".ljust(46)),  # The byte of this length is a backslash.
    ],
)
def test_json_escapes_hide_no_text(text, stored):
    for record in (Record(0, 0, None, stored), Record(0, 0, stored, None), Record(0, 0, None, None, [("h", stored)])):
        assert finds(text, record)
        assert finds(rf"(?i)\Q{text}\E", record, "regex")
        assert not finds(f"{text}x", record)


def test_json_escapes_hide_no_field():
    assert finds("city=Oslo", Record(0, 0, None, rb'{"\u0063ity": "\u004Fslo"}'), "field")


@given(st.text(min_size=1, max_size=12), st.integers(1, 3))
def test_any_text_is_found_in_nested_json(text, depth):
    stored = text
    for _ in range(depth):
        stored = json.dumps({"body": stored})
    assert finds(text, Record(0, 0, None, stored.encode()))
    readable = readable_json(stored.encode())
    for _ in range(depth):
        readable = json.loads(readable)["body"]
    assert readable == text


def test_only_visible_characters_of_json_are_shown_unescaped():
    assert (
        shown(rb'["\u00f3\/", "\u001b\u202e\u0022", "C:\\u00f3"]').text == r'["ó/", "\u001b\u202e\u0022", "C:\\u00f3"]'
    )
    assert shown(rb'["[\"\\u00f3\"]"]').text == r'["[\"ó\"]"]'
    assert shown(rb"C:\u00f3").text == r"C:\u00f3"
