"""The user definitions that `format --add-scram` accepts."""

from __future__ import annotations

from base64 import b64encode

import pytest

from broker.security.scram_arguments import ScramArgumentError, credential_record
from protocol.sasl import scram

RANDOM_SALT = b"0123456789abcdef"
SALTED_NOTHING = b64encode(scram.salted_password(scram.SCRAM_SHA_256, "", b"salt", 4096)).decode()


def test_a_password_becomes_a_credential_record() -> None:
    record = credential_record(' SCRAM-SHA-256=[name="alice",password=a=b,iterations=8192] ', RANDOM_SALT)
    assert (record.name, record.mechanism, record.iterations) == ("alice", 1, 8192)
    assert record.salt == scram.as_text(RANDOM_SALT).encode()
    keys = scram.keys_of(scram.SCRAM_SHA_256, scram.salted_password(scram.SCRAM_SHA_256, "a=b", record.salt, 8192))
    assert (record.stored_key, record.server_key) == keys


def test_a_salted_password() -> None:
    salted = scram.salted_password(scram.SCRAM_SHA_512, "secret", b"salt", 4096)
    text = f"SCRAM-SHA-512=[name=alice,salt={b64encode(b'salt').decode()},saltedpassword={b64encode(salted).decode()}]"
    record = credential_record(text, RANDOM_SALT)
    assert (record.salt, record.iterations) == (b"salt", 4096)
    assert (record.stored_key, record.server_key) == scram.keys_of(scram.SCRAM_SHA_512, salted)


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "must begin with one of SCRAM-SHA-256"),
        ("SCRAM-SHA-1=[name=a,password=secret]", "must begin with"),
        ("SCRAM-SHA-256=name=a,password=secret", "square brackets"),
        ("SCRAM-SHA-256=[password=secret]", "name is missing"),
        ("SCRAM-SHA-256=[name=a]", "password or saltedpassword"),
        ("SCRAM-SHA-256=[name=a,password=]", "empty"),
        ('SCRAM-SHA-512=[name=a,password=""]', "empty"),
        (f"SCRAM-SHA-256=[name=a,salt=c2FsdA==,saltedpassword={SALTED_NOTHING}]", "empty"),
        ("SCRAM-SHA-256=[name=a,saltedpassword=c2VjcmV0]", "needs the salt"),
        ("SCRAM-SHA-256=[name=a,salt=secret,password=secret]", "salt must be base64"),
        ("SCRAM-SHA-256=[name=a,password=sec,ret]", "KEY=VALUE"),
        ("SCRAM-SHA-256=[name=a,password=secret,iterations=4095]", "4096 to 16384"),
        ("SCRAM-SHA-256=[name=a,password=secret,iterations=16385]", "4096 to 16384"),
        ("SCRAM-SHA-256=[name=a,password=secret,rounds=1]", "there is no 'rounds'"),
    ],
)
def test_refusals_hold_no_password(text: str, why: str) -> None:
    with pytest.raises(ScramArgumentError) as refusal:
        credential_record(text, RANDOM_SALT)
    assert why in str(refusal.value)
    assert "secret" not in str(refusal.value)
