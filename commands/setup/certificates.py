"""The cluster's certificate authority (CA), and the certificates that it issues.

All these certificates are valid for a hundred years. Every node has the CA's private key, so anyone who steals a node's
files can issue new certificates. A shorter validity would therefore add no security. It would only make an unattended
cluster fail when the certificates expire.
"""

from __future__ import annotations

import ipaddress
import secrets
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Final, NamedTuple

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_der_private_key
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

VALID_FROM: Final = datetime(2000, 1, 1, tzinfo=UTC)
"""The start of each certificate's validity. It is long ago, so that a machine whose clock is behind still accepts the
certificate.
"""
LIFETIME: Final = timedelta(days=36525)


class Authority(NamedTuple):
    certificate: x509.Certificate
    private_key: ec.EllipticCurvePrivateKey

    @property
    def pem(self) -> str:
        """The CA's certificate in PEM format, without its private key."""
        return self.certificate.public_bytes(Encoding.PEM).decode()

    def encode(self) -> tuple[bytes, bytes]:
        private_key = self.private_key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())
        return self.certificate.public_bytes(Encoding.DER), private_key

    def issue(self, name: str, host: str | None = None) -> str:
        """Issues a certificate, and returns its private key and the certificate as one PEM text.

        Without a `host`, the certificate is valid only for client authentication.
        """
        return self.issue_for_hosts(name, [] if host is None else [host])

    def issue_for_hosts(self, name: str, hosts: Sequence[str]) -> str:
        key = ec.generate_private_key(ec.SECP256R1())
        builder = _begin_certificate(_build_name(name), key, self.certificate.subject, self.private_key)
        uses = [ExtendedKeyUsageOID.CLIENT_AUTH]
        if hosts:
            uses.append(ExtendedKeyUsageOID.SERVER_AUTH)
            builder = builder.add_extension(x509.SubjectAlternativeName(map(_build_host_name, hosts)), critical=False)
        builder = builder.add_extension(x509.ExtendedKeyUsage(uses), critical=False)
        certificate = builder.sign(self.private_key, hashes.SHA256()).public_bytes(Encoding.PEM)
        return encode_key(key) + certificate.decode()

    def has_issued(self, store: bytes, host: str | None = None) -> bool:
        """Whether this CA issued the certificate in the PEM key store. If `host` is given, the certificate must also be
        issued for that host.
        """
        with suppress(ValueError, TypeError, InvalidSignature, x509.ExtensionNotFound):
            certificate = x509.load_pem_x509_certificates(store)[0]
            certificate.verify_directly_issued_by(self.certificate)
            if host is None:
                return True
            names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
            return _build_host_name(host) in list(names)
        return False


def create_authority() -> Authority:
    key = ec.generate_private_key(ec.SECP256R1())
    # TLS libraries find a CA by its name, so one that trusts two clusters needs two names.
    return build_authority(f"Barnabas CA {secrets.token_hex(6)}", key)


def build_authority(common_name: str, key: ec.EllipticCurvePrivateKey) -> Authority:
    name = _build_name(common_name)
    return Authority(_begin_certificate(name, key, name, key).sign(key, hashes.SHA256()), key)


def decode_authority(certificate: bytes, private_key: bytes) -> Authority:
    """Loads a CA from its DER certificate and private key. Raises ValueError if they are damaged or do not match."""
    parsed = x509.load_der_x509_certificate(certificate)
    key = load_der_private_key(private_key, None)
    if not isinstance(key, ec.EllipticCurvePrivateKey) or key.public_key() != parsed.public_key():
        raise ValueError("the CA's private key does not match its certificate")
    try:
        parsed.verify_directly_issued_by(parsed)
    except InvalidSignature:
        raise ValueError("the CA's certificate is damaged") from None
    return Authority(parsed, key)


def encode_key(key: ec.EllipticCurvePrivateKey) -> str:
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()


def list_hosts(certificate: x509.Certificate) -> list[str]:
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return []
    return [str(each.value) for each in names if isinstance(each, (x509.DNSName, x509.IPAddress))]


def _begin_certificate(
    subject: x509.Name, key: ec.EllipticCurvePrivateKey, issuer: x509.Name, issuer_key: ec.EllipticCurvePrivateKey
) -> x509.CertificateBuilder:
    """Returns a certificate builder with the validity period and the standard extensions already set.

    Strict TLS implementations, such as Python's, require these extensions.
    """
    is_authority = key is issuer_key
    usage = x509.KeyUsage(
        digital_signature=not is_authority,
        key_cert_sign=is_authority,
        crl_sign=is_authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
    return (
        x509.CertificateBuilder(issuer, subject, key.public_key(), x509.random_serial_number())
        .not_valid_before(VALID_FROM)
        .not_valid_after(datetime.now(UTC) + LIFETIME)
        .add_extension(x509.BasicConstraints(is_authority, 0 if is_authority else None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer_key.public_key()), critical=False)
    )


def _build_name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _build_host_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)
