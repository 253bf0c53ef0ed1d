"""The one message of OAUTHBEARER and that of PLAIN."""

from __future__ import annotations

import pytest

from protocol.errors import DecodeError
from protocol.sasl.oauthbearer import BearerMessage, decode_bearer, encode_bearer
from protocol.sasl.plain import PlainMessage, decode_plain, encode_plain


def test_a_token_with_extensions() -> None:
    message = encode_bearer("a.b.c", {"traceId": "1 2"})
    assert message == b"n,,\x01auth=Bearer a.b.c\x01traceId=1 2\x01\x01"
    assert decode_bearer(message) == BearerMessage("", "a.b.c", {"traceId": "1 2"})
    assert decode_bearer(b"n,a=al=2Cice,\x01auth=bearer   t==\x01\x01") == BearerMessage("al,ice", "t==", {})
    assert "a.b.c" not in repr(decode_bearer(message))


@pytest.mark.parametrize(
    "message",
    [
        b"",
        b"n,,\x01\x01",
        b"n,,\x01auth=Bearer t\x01",
        b"n,,\x01auth=Basic t\x01\x01",
        b"n,,\x01auth=Bearer\x01\x01",
        b"n,,\x01auth=Bearer t t\x01\x01",
        b"n,,\x01a1=x\x01auth=Bearer t\x01\x01",
        b"y,,\x01auth=Bearer t\x01\x01",
    ],
)
def test_messages_without_a_token(message: bytes) -> None:
    with pytest.raises(DecodeError):
        decode_bearer(message)


def test_extensions_that_cannot_be_sent() -> None:
    for extensions in ({"auth": "x"}, {"a-b": "x"}, {"a": ""}, {"a": "\x01"}):
        with pytest.raises(ValueError, match="extension"):
            encode_bearer("t", extensions)


def test_a_plain_message_round_trips() -> None:
    assert decode_plain(encode_plain("alice", "se\u00e7ret")) == PlainMessage("", "alice", "se\u00e7ret")
    assert decode_plain(b"a\0b\0c") == PlainMessage("a", "b", "c")
    assert "se" not in repr(PlainMessage("", "alice", "secret")).replace("PlainMessage", "")
    for message in (b"", b"a\0b", b"a\0b\0c\0"):
        with pytest.raises(DecodeError):
            decode_plain(message)
