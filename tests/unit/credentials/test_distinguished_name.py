"""Subject names of certificates, character by character as Java writes them.

The expected values are the results of `X500Principal.getName()` in JDK 17 for the same certificates."""

from __future__ import annotations

import datetime

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.name import _ASN1Type
from cryptography.x509.oid import NameOID

from credentials.certificates import read_certificate
from credentials.distinguished_name import name_of

KEY = ec.generate_private_key(ec.SECP256R1())
ISSUER = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "issuer")])


def certificate(name: x509.Name) -> bytes:
    now = datetime.datetime(2026, 1, 1)  # noqa: DTZ001
    builder = x509.CertificateBuilder().subject_name(name).issuer_name(ISSUER).public_key(KEY.public_key())
    builder = builder.serial_number(1).not_valid_before(now).not_valid_after(now + datetime.timedelta(days=1))
    return builder.sign(KEY, hashes.SHA256()).public_bytes(Encoding.DER)


def of(*pairs: tuple[x509.ObjectIdentifier, str]) -> x509.Name:
    return x509.Name([x509.NameAttribute(oid, value) for oid, value in pairs])


CASES = {
    "usual": (
        of(
            (NameOID.COUNTRY_NAME, "DE"),
            (NameOID.STATE_OR_PROVINCE_NAME, "Berlin"),
            (NameOID.LOCALITY_NAME, "Berlin"),
            (NameOID.ORGANIZATION_NAME, "Example"),
            (NameOID.ORGANIZATIONAL_UNIT_NAME, "Billing"),
            (NameOID.COMMON_NAME, "client"),
        ),
        "CN=client,OU=Billing,O=Example,L=Berlin,ST=Berlin,C=DE",
    ),
    "directory": (
        of(
            (NameOID.DOMAIN_COMPONENT, "com"),
            (NameOID.DOMAIN_COMPONENT, "example"),
            (NameOID.STREET_ADDRESS, "Main 1"),
            (NameOID.USER_ID, "me"),
        ),
        "UID=me,STREET=Main 1,DC=example,DC=com",
    ),
    "escapes": (
        of((NameOID.COMMON_NAME, ' #a,b=c+d<e>f;g"h\\i# '), (NameOID.ORGANIZATION_NAME, "Müller  & Söhne")),
        'O=Müller  & Söhne,CN=\\ \\#a\\,b\\=c\\+d\\<e\\>f\\;g\\"h\\\\i\\#\\ ',
    ),
    "others": (
        of((NameOID.EMAIL_ADDRESS, "a@b.c"), (NameOID.SERIAL_NUMBER, "7"), (NameOID.COMMON_NAME, "x")),
        "CN=x,2.5.4.5=#130137,1.2.840.113549.1.9.1=#1605614062 2e63".replace(" ", ""),
    ),
    "several in one": (
        x509.Name(
            [
                x509.RelativeDistinguishedName(
                    [x509.NameAttribute(NameOID.COMMON_NAME, "x"), x509.NameAttribute(NameOID.USER_ID, "y")]
                ),
                x509.RelativeDistinguishedName([x509.NameAttribute(NameOID.ORGANIZATION_NAME, "z")]),
            ]
        ),
        "O=z,CN=x+UID=y",
    ),
    "printable": (
        x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "plain", _type=_ASN1Type.PrintableString)]),
        "CN=plain",
    ),
    "long": (of((NameOID.STREET_ADDRESS, "s" * 300)), f"STREET={'s' * 300}"),
    "nobody": (x509.Name([]), ""),
}


@pytest.mark.parametrize("case", CASES)
def test_a_name_is_written_as_java_writes_it(case: str) -> None:
    name, expected = CASES[case]
    assert name_of(read_certificate(certificate(name)).subject) == expected
