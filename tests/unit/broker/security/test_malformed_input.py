"""Each mechanism promptly answers or refuses any input from untrusted clients, and raises nothing else."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.security.bearer_tokens import UnsignedTokens
from broker.security.mechanisms import (
    BearerServer,
    CredentialsRejectedError,
    Identity,
    PlainServer,
    SaslServer,
    ScramSecret,
    ScramServer,
)
from credentials.errors import CredentialsError
from credentials.jaas import parse_file, parse_property
from credentials.sasl_properties import SaslProperties
from protocol.sasl.scram import SCRAM_SHA_256

pytestmark = pytest.mark.extended

UNSIGNED = UnsignedTokens(SaslProperties({}, lambda path: b"", "EXTERNAL"), lambda: 0)
SECRET = ScramSecret(Identity("alice"), b"salt", bytes(32), bytes(32), 4096)
SERVERS: list[Callable[[], SaslServer]] = [
    lambda: PlainServer({"alice": "a"}),
    lambda: ScramServer(SCRAM_SHA_256, lambda mechanism, name, is_token: SECRET, "server"),
    lambda: BearerServer(UNSIGNED),
]
PIECES = st.sampled_from(
    [
        *(
            b"n,,",
            b"n=alice",
            b"r=client",
            b",",
            b"=",
            b"c=biws",
            b"p=AAAA",
            b"a=bob",
            b"\0",
            b"alice",
            b"\x01",
            b"=2C",
        ),
        *(
            b"auth=Bearer ",
            b"e30.",
            b"eyJhbGciOiJub25lIn0.",
            b".",
            b"{",
            b"[" * 3000,
            b"1e999",
            b"\xff",
            b"tokenauth=true",
        ),
    ]
)
MESSAGES = st.one_of(st.binary(max_size=200), st.lists(PIECES, max_size=12).map(b"".join))


@given(st.sampled_from(SERVERS), st.lists(MESSAGES, min_size=1, max_size=3))
def test_servers_refuse_malformed_input(make: Callable[[], SaslServer], messages: list[bytes]) -> None:
    server = make()
    with suppress(CredentialsRejectedError):
        for message in messages:
            server.evaluate(message)
    assert server.identity is None or server.identity.name == "alice"


WORDS = st.sampled_from(
    ["KafkaServer", "{", "}", ";", "=", '"', "'", "\\", "required", "a", "1", "/*", "*/", "//", "\n", " ", "é", "x.Y"]
)


@given(st.one_of(st.text(max_size=100), st.lists(WORDS, max_size=30).map("".join)))
def test_jaas_is_read_or_refused(text: str) -> None:
    for parse in (parse_property, parse_file):
        with suppress(CredentialsError):
            parse(text)
