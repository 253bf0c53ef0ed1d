"""Brokers that trust each other's own certificates, and not the authority that signed them."""

from __future__ import annotations

import pytest

from broker.security.tls_state import TlsState, check_inter_broker, load_tls_state
from credentials.errors import CredentialsError
from credentials.outgoing import read_file
from tests.support.certificates import Authority, identity_of

AUTHORITY = Authority()
BROKERS = [AUTHORITY.issue() for _ in range(2)]
CERTIFICATES = [each.cert_chain_pems[0].bytes().decode() for each in BROKERS]


def terms(number: int, trusted: str) -> TlsState:
    trust = {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": trusted, "ssl.client.auth": "required"}
    return load_tls_state({**identity_of(BROKERS[number]), **trust}, read_file)


def test_certificates_of_brokers_alone_are_trusted() -> None:
    both = "".join(CERTIFICATES)
    check_inter_broker(terms(0, both), terms(1, both))


def test_another_certificate_of_the_same_authority_is_not_trusted() -> None:
    with pytest.raises(CredentialsError, match="lacks its issuer"):
        check_inter_broker(terms(0, CERTIFICATES[0]), terms(1, CERTIFICATES[0]))
