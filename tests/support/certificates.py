"""Certificates for tests, in the form of Kafka properties."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from typing import Any

import trustme
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, generate_private_key
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key


class Authority:
    """A CA that signs certificates. Peers trust it through its `trust`."""

    def __init__(self) -> None:
        self._ca = trustme.CA()

    @property
    def certificate(self) -> str:
        return self._ca.cert_pem.bytes().decode()

    @property
    def trust(self) -> dict[str, str]:
        return {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": self.certificate}

    def issue(self, *names: str, **options: Any) -> trustme.LeafCert:
        """The subject has only its host names, unless `options`, which go to trustme, add more."""
        owner = {"organization_name": "Example", "organization_unit_name": "Tests"}
        return self._ca.issue_cert(*(names or ("localhost", "127.0.0.1")), **(owner | options))

    def issue_for(self, patterns: Iterable[str], days_ago: int = 0) -> trustme.LeafCert:
        """A certificate for thirty days, with names of hosts that trustme does not take, such as `kafka-*.example`."""
        authority = x509.load_pem_x509_certificate(self.certificate.encode())
        signing = load_pem_private_key(self._ca.private_key_pem.bytes(), None)
        key, start = generate_private_key(SECP256R1()), datetime.now(UTC) - timedelta(days_ago, minutes=1)
        owner = x509.Name([x509.NameAttribute(x509.NameOID.ORGANIZATION_NAME, "Example")])
        builder = x509.CertificateBuilder(authority.subject, owner, key.public_key(), x509.random_serial_number())
        names = [x509.IPAddress(ip_address(each)) if each[0].isdigit() else x509.DNSName(each) for each in patterns]
        made = (
            builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
            .not_valid_before(start)
            .not_valid_after(start + timedelta(30))
            .sign(signing, SHA256())  # type: ignore[arg-type]
        )
        text = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        return trustme.LeafCert(text, made.public_bytes(Encoding.PEM), [])

    def identity(self, *names: str, **options: Any) -> dict[str, str]:
        """A key and its certificate, of a server on this host unless names are given."""
        return identity_of(self.issue(*names, **options))


def identity_of(issued: trustme.LeafCert) -> dict[str, str]:
    return {
        "ssl.keystore.type": "PEM",
        "ssl.keystore.key": issued.private_key_pem.bytes().decode(),
        "ssl.keystore.certificate.chain": chain_of(issued),
    }


def chain_of(issued: trustme.LeafCert) -> str:
    return "".join(each.bytes().decode() for each in issued.cert_chain_pems)


def pem_file(issued: trustme.LeafCert) -> str:
    """Returns the contents of a PEM key store."""
    return issued.private_key_pem.bytes().decode() + chain_of(issued)
