"""A record survives a round trip through a form."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client.errors import ClientError
from gateway.console.records.drafts import BASE64, as_field, from_field, header_lines, headers_in
from protocol.records.record import Header

TEXTS = st.text('a ={"\r\n\0ü\u2028', max_size=5)
DATA = st.none() | st.binary(max_size=5) | TEXTS.map(str.encode)


def _as_sent(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n").replace("\n", "\r\n").replace("\0", "\ufffd")


@given(DATA, st.lists(st.tuples(TEXTS, DATA), max_size=3))
def test_every_byte_comes_back(data: bytes | None, headers: list[Header]) -> None:
    form, text = as_field(data)
    assert from_field(form, _as_sent(text), "value") == data
    assert headers_in(_as_sent(header_lines(headers))) == headers


@pytest.mark.parametrize("line", ["name", '{"key": 1}', '{"key": "a=b"'])
def test_a_line_that_is_no_header_is_named(line: str) -> None:
    with pytest.raises(ClientError, match="is not a header"):
        headers_in(line)


def test_bad_base64_is_named() -> None:
    with pytest.raises(ClientError, match="The key is not Base64"):
        from_field(BASE64, "ü!", "key")


def test_spaces_around_a_name_or_a_value_are_dropped():
    assert headers_in(" trace = a b ") == [("trace", b"a b")]
