"""A listener that requests client certificates names the accepted issuers, in plain text in a TLS 1.2 handshake."""

from __future__ import annotations

import _ssl
import ctypes
import ssl

import pytest
from cryptography import x509

from credentials import client_ca_list
from credentials.contexts import server_context
from credentials.outgoing import read_file
from credentials.stores import read_stores
from tests.support.certificates import Authority

SERVER, OTHER = Authority(), Authority()
CLIENT = OTHER.issue("client@example.com", common_name="client").cert_chain_pems[0].bytes().decode()


def has_openssl_for_others() -> bool:
    file = getattr(_ssl, "__file__", None)
    return file is not None and hasattr(ctypes.CDLL(file), "SSL_CTX_set_client_CA_list")


pytestmark = pytest.mark.skipif(not has_openssl_for_others(), reason="this Python keeps its OpenSSL to itself")


def told(trusted: str, wanted: str = "required") -> bytes:
    """Returns a listener's response to a ClientHello."""
    trust = {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": trusted, "ssl.client.auth": wanted}
    properties = {**SERVER.identity(), **trust}
    context = server_context(properties, read_stores(properties, read_file))
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE
    client.maximum_version = ssl.TLSVersion.TLSv1_2
    to_client, to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = client.wrap_bio(to_client, to_server), context.wrap_bio(to_server, to_client, server_side=True)
    for end in ends:
        with pytest.raises(ssl.SSLWantReadError):
            end.do_handshake()
    return to_client.read()


def names(certificate: str) -> tuple[bytes, bytes]:
    """Returns the subject and the issuer."""
    read = x509.load_pem_x509_certificate(certificate.encode())
    return read.subject.public_bytes(), read.issuer.public_bytes()


@pytest.mark.parametrize("wanted", ["required", "requested"])
def test_authorities_are_named(wanted: str) -> None:
    both = SERVER.certificate + OTHER.certificate
    assert all(names(each)[0] in told(both, wanted) for each in (SERVER.certificate, OTHER.certificate))
    assert names(OTHER.certificate)[0] not in told(SERVER.certificate, wanted)


def test_the_issuer_of_the_only_client_is_named() -> None:
    """Otherwise clients do not present the certificate, although it is trusted."""
    assert all(name in told(CLIENT) for name in names(CLIENT))


def test_a_list_that_is_too_long_for_clients_is_not_sent(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client_ca_list, "NAMES_BYTES_MAX", 10)
    assert names(OTHER.certificate)[0] not in told(OTHER.certificate)
