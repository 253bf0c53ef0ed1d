"""Parses PEM certificates and private keys from a file or a property.

PEM text in a property often lacks line breaks, because `.properties` files join continued lines. Kafka accepts such
text but OpenSSL does not, so this module restores the line breaks. Counterpart: DefaultSslEngineFactory.PemParser.
"""

from __future__ import annotations

import base64
import re
import textwrap
from typing import Final

CERTIFICATE: Final = "CERTIFICATE"
PRIVATE_KEY: Final = "PRIVATE KEY"
BEGINNING: Final = "-----BEGIN "

_ENTRY: Final = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \1-----", re.DOTALL)


def entries(text: str, kind: str) -> list[str]:
    """Returns the PEM entries in the text whose label ends in `kind`.

    For example, the kind `PRIVATE KEY` also finds an entry with the label `RSA PRIVATE KEY`.
    """
    return [_format_entry(name, body) for name, body in _ENTRY.findall(text) if name.endswith(kind)]


def written(name: str, content: bytes) -> str:
    """Encodes the DER bytes `content` as a PEM entry with the label `name`."""
    return _format_entry(name, base64.b64encode(content).decode())


def _format_entry(name: str, body: str) -> str:
    if ":" not in body:  # Otherwise it has headers, whose line breaks matter.
        body = "\n".join(textwrap.wrap("".join(body.split()), 64))
    return f"-----BEGIN {name}-----\n{body.strip()}\n-----END {name}-----\n"
