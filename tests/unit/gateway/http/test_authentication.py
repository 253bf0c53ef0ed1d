"""The Authorization header."""

from __future__ import annotations

from base64 import b64encode

import pytest

from client.errors import LoginRefusedError
from gateway.http.authentication import credentials_of
from gateway.http.logins import Password, Token


@pytest.mark.parametrize("encoding", ["utf-8", "latin-1"])
def test_a_password_may_hold_colons_and_any_letters(encoding: str) -> None:
    assert credentials_of(f"basic {b64encode('jö:a:b'.encode(encoding)).decode()}") == Password("jö", "a:b")


def test_a_token_is_taken_as_it_is() -> None:
    assert credentials_of("Bearer  a.b.c ") == Token("a.b.c")


@pytest.mark.parametrize("header", ["", "Digest abc", "Basic ???", "Basic ä"])
def test_other_headers_are_refused(header: str) -> None:
    with pytest.raises(LoginRefusedError, match="Basic"):
        credentials_of(header)
