"""Certificates in a folder, as an operator keeps them: a PEM keystore for each name, and the shared CA certificate."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import trustme
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from tests.support.certificates import Authority, chain_of

HOSTS = ("localhost", "127.0.0.1")
NAME_RULE = "RULE:^CN=([^,]+).*$/$1/,DEFAULT"
"""For ssl.principal.mapping.rules: the user is the common name."""


class CertificateFolder:
    """`file` is the CA certificate that everyone trusts. Each folder has its own CA."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._authority = Authority()
        directory.mkdir(parents=True, exist_ok=True)
        self.file = directory / "ca.pem"
        self.file.write_text(self._authority.certificate)

    def issue(self, name: str, **options: Any) -> Path:
        """Writes the keystore of a name with a new key, atomically replacing an existing one. `options` go to
        trustme."""
        path = self.directory / f"{name}.pem"
        unfinished = path.with_suffix(".new")
        issued = self._authority.issue(*HOSTS, common_name=name, **options)
        unfinished.write_text(_key_of(issued) + chain_of(issued))
        unfinished.replace(path)
        return path


def _key_of(issued: trustme.LeafCert) -> str:
    """In PKCS 8, the one form that Apache Kafka reads."""
    key = load_pem_private_key(issued.private_key_pem.bytes(), None)
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
