"""Creates a certificate authority (CA) and the key stores. An existing CA is never replaced, because clients have
copies of its certificate."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from commands.setup.certificates import Authority, build_authority, create_authority, encode_key, list_hosts
from commands.setup.client_files import CA_FILE
from commands.setup.installation import PRIVATE, PUBLIC, write_file
from commands.setup.plan import SetupError, say
from common.paths import exists
from protocol.extensions.forecast_status import EXPIRES_SOON_MS

_SCRIPT_CA_NAME: Final = "Our own authority"
"""The common name of the CAs that ops/certificates.sh creates.

That script does not store the CA's certificate in the CA's key file. So if the certificate is lost, a new one is built
from the key and this name.
"""


def write_stores(folder: Path, key_file: Path, hosts_by_name: Mapping[str, Sequence[str]]) -> None:
    ca_file = folder / CA_FILE
    stores = {folder / f"{name}.pem": hosts for name, hosts in hosts_by_name.items()}
    if not exists(ca_file):
        if not exists(key_file):
            if present := [each.name for each in stores if exists(each)]:
                raise SetupError(f"{ca_file} is missing: put it back, or delete {', '.join(present)} to get a new CA")
            new = create_authority()
            write_file(key_file, (encode_key(new.private_key) + new.pem).encode(), PRIVATE)
        write_file(ca_file, _recover_authority(key_file).pem.encode(), PUBLIC)
        say(f"made {ca_file}")
    ca = _read_certificate(ca_file)
    for store, hosts in stores.items():
        if exists(store):
            _renew(store, ca, key_file)
        else:
            _issue(store, _read_authority(ca, key_file), hosts)


def _renew(store: Path, ca: x509.Certificate, key_file: Path) -> None:
    """Gives a key store a new certificate, if its current certificate expires before the CA's certificate.

    The new certificate is valid for 100 years, so nobody has to remember to renew it later.
    """
    certificate = _read_certificate(store)
    expiry = certificate.not_valid_after_utc
    if expiry >= ca.not_valid_after_utc:
        return
    try:
        authority = _read_authority(ca, key_file)
        if not authority.has_issued(store.read_bytes()):
            raise SetupError("it is from another CA")
    except SetupError as error:
        # Users may bring their own certificates, or keep the CA's key elsewhere.
        problem = f"{store} is valid until {expiry:%Y-%m-%d}, and cannot be renewed: {error}"
        if expiry < datetime.now(UTC) + timedelta(milliseconds=EXPIRES_SOON_MS):
            raise SetupError(problem) from None
        say(problem)
        return
    write_file(store.with_suffix(".pem.old"), store.read_bytes(), PRIVATE)
    # A running node accepts a new certificate only with all hosts of the old one.
    _issue(store, authority, list_hosts(certificate))


def _issue(store: Path, authority: Authority, hosts: Sequence[str]) -> None:
    write_file(store, authority.issue_for_hosts(store.stem, hosts).encode(), PRIVATE)
    say(f"made {store}")


def _read_authority(ca: x509.Certificate, key_file: Path) -> Authority:
    key = _read_key(key_file)
    if key.public_key() != ca.public_key():
        raise SetupError(f"{key_file} is not the key of {CA_FILE}")
    return Authority(ca, key)


def _recover_authority(key_file: Path) -> Authority:
    if b"BEGIN CERTIFICATE" in key_file.read_bytes():
        return _read_authority(_read_certificate(key_file), key_file)
    return build_authority(_SCRIPT_CA_NAME, _read_key(key_file))


def _read_key(file: Path) -> ec.EllipticCurvePrivateKey:
    if not exists(file):
        raise SetupError(f"the CA's key, {file}, is missing")
    try:
        key = load_pem_private_key(file.read_bytes(), None)
    except ValueError, TypeError:
        raise SetupError(f"{file} is damaged or encrypted") from None
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise SetupError(f"{file} is not an EC key: issue the certificates with ops/certificates.sh")
    return key


def _read_certificate(file: Path) -> x509.Certificate:
    try:
        return x509.load_pem_x509_certificate(file.read_bytes())
    except ValueError:
        raise SetupError(f"{file} has no readable certificate: put it back, or delete it to get a new one") from None
