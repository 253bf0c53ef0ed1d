"""The properties of key stores and trust stores, and the combinations that Kafka refuses."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from credentials.contexts import client_context, server_context
from credentials.errors import CredentialsError
from credentials.outgoing import read_file
from credentials.stores import key_entry, read_stores, trusted_certificates
from tests.support.certificates import Authority, chain_of

AUTHORITY = Authority()
SERVER = AUTHORITY.issue()
KEY = SERVER.private_key_pem.bytes().decode()
CHAIN = chain_of(SERVER)
INLINE = {"ssl.keystore.type": "PEM", "ssl.keystore.key": KEY, "ssl.keystore.certificate.chain": CHAIN}


def server(properties: dict[str, str]) -> None:
    server_context(properties, read_stores(properties, read_file))


@pytest.mark.parametrize("has_memory", [True, False])
def test_a_key_is_taken_where_python_makes_no_files_in_memory(
    has_memory: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As on macOS, and as those of conda-forge. Nothing of the key is left behind."""
    monkeypatch.delattr(os, "memfd_create", raising=False)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    if not has_memory:
        monkeypatch.setattr("credentials.contexts._IN_MEMORY", str(tmp_path / "missing"))
    server(INLINE)
    assert not [*tmp_path.iterdir()]
    other = AUTHORITY.issue().private_key_pem.bytes().decode()
    with pytest.raises(CredentialsError, match="does not match the first certificate"):
        server({**INLINE, "ssl.keystore.key": other})


@pytest.mark.parametrize("line_break", ["\n", " ", "\r\n", ""])
def test_a_key_within_properties_needs_no_line_breaks(line_break: str) -> None:
    flat = {name: text.replace("\n", line_break) for name, text in INLINE.items()}
    entry = key_entry(flat, read_file)
    assert entry is not None
    assert (entry.key, "".join(entry.certificates)) == (KEY, CHAIN)
    server(flat)


def test_a_file_may_have_key_and_certificates_among_other_text(tmp_path: Path) -> None:
    file = tmp_path / "store.pem"
    file.write_text(f"Bag Attributes\n    friendlyName: kafka\n{KEY}subject=CN: x\n{CHAIN}")
    properties = {"ssl.keystore.type": "pem", "ssl.keystore.location": str(file)}
    entry = key_entry(properties, read_file)
    assert entry is not None and entry.key == KEY and "".join(entry.certificates) == CHAIN
    trusted = {"ssl.truststore.type": "PEM", "ssl.truststore.location": str(file)}
    assert "".join(trusted_certificates(trusted, read_file) or []) == CHAIN


def test_without_stores_there_are_none() -> None:
    assert key_entry({}, read_file) is None and trusted_certificates({}, read_file) is None
    client_context({}, read_stores({}, read_file))


@pytest.mark.parametrize(
    ("properties", "message"),
    [
        ({"ssl.keystore.key": KEY}, r"ssl\.keystore\.key is set, and ssl\.keystore\.certificate\.chain is not"),
        ({"ssl.keystore.certificate.chain": CHAIN}, r"ssl\.keystore\.key is not"),
        ({**INLINE, "ssl.keystore.type": "JKS"}, r"for ssl\.keystore\.type=PEM, and the type is JKS"),
        ({**INLINE, "ssl.keystore.location": "/x"}, "exclude each other"),
        ({**INLINE, "ssl.keystore.password": "x"}, "exclude each other"),
        ({**INLINE, "ssl.keystore.key": CHAIN}, "one private key, and there are none"),
        ({**INLINE, "ssl.keystore.key": KEY + KEY}, "one private key, and there are 2"),
        ({**INLINE, "ssl.keystore.certificate.chain": KEY}, r"certificate\.chain: there is no certificate in it"),
        ({"ssl.keystore.password": "x"}, r"ssl\.keystore\.location is not"),
        ({"ssl.keystore.type": "PEM", "ssl.keystore.location": "/no/such"}, "/no/such cannot be read: No such file"),
        ({}, "a TLS listener needs a certificate"),
        ({**INLINE, "ssl.client.auth": "maybe"}, "must be required, requested or none"),
        ({**INLINE, "ssl.enabled.protocols": "TLSv1.4"}, r"TLSv1\.4 is none of"),
        (
            {**INLINE, "ssl.enabled.protocols": "TLSv1.2", "ssl.cipher.suites": "TLS_AES_128_GCM_SHA256"},
            "has no suite that is supported here",
        ),
    ],
)
def test_a_mistake_is_reported_with_its_key(properties: dict[str, str], message: str) -> None:
    with pytest.raises(CredentialsError, match=message) as raised:
        server(properties)
    assert KEY[60:80] not in str(raised.value)


def test_a_key_of_another_certificate_is_reported() -> None:
    other = AUTHORITY.issue().private_key_pem.bytes().decode()
    with pytest.raises(CredentialsError, match="does not match the first certificate"):
        server({**INLINE, "ssl.keystore.key": other})


def test_an_encrypted_key_needs_its_password() -> None:
    from cryptography.hazmat.primitives.serialization import (
        BestAvailableEncryption,
        Encoding,
        PrivateFormat,
        load_pem_private_key,
    )

    key = load_pem_private_key(KEY.encode(), None)
    text = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"secret")).decode()
    encrypted = {**INLINE, "ssl.keystore.key": text}
    server({**encrypted, "ssl.key.password": "secret"})
    with pytest.raises(CredentialsError, match=r"encrypted, and ssl\.key\.password is not set"):
        server(encrypted)
    with pytest.raises(CredentialsError, match=r"cannot be read with ssl\.key\.password") as raised:
        server({**encrypted, "ssl.key.password": "hunter2"})
    assert "hunter2" not in str(raised.value)
