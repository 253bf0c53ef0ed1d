"""Formats a distinguished name as Java does: `CN=client,OU=Billing,O=Example,C=DE`.

This text is the principal's name in ACLs and `super.users`, so every character matters. OpenSSL's formats differ from
Java's in order, attribute names and escapes, so this module parses the certificate's fields itself. Counterpart:
X500Principal.getName (RFC 2253 with Java's attribute names).
"""

from __future__ import annotations

from typing import Final

from credentials.der import children, element

_COMMON_NAME: Final = "2.5.4.3"
_NAMES: Final = {
    _COMMON_NAME: "CN",
    "2.5.4.6": "C",
    "2.5.4.7": "L",
    "2.5.4.8": "ST",
    "2.5.4.9": "STREET",
    "2.5.4.10": "O",
    "2.5.4.11": "OU",
    "0.9.2342.19200300.100.1.1": "UID",
    "0.9.2342.19200300.100.1.25": "DC",
}
_STRINGS: Final = frozenset({0x0C, 0x13, 0x14, 0x16, 0x1B, 0x1C, 0x1E})
"""The ASN.1 tags of all string types. Java reads strings of all these types as UTF-8."""
_ESCAPED: Final = ',=+<>#;"\\'
_BLANKS: Final = " \r"


def name_of(subject: bytes) -> str:
    """Formats a DER-encoded distinguished name as text, as Java does."""
    sets = [[_attribute(each) for _, each in children(parts)] for _, parts in children(subject)]
    return ",".join("+".join(attributes) for attributes in reversed(sets))


def common_name(subject: bytes) -> str:
    """Returns the last common name (CN) in a DER-encoded distinguished name; empty if there is no CN."""
    attributes = [children(attribute) for _, parts in children(subject) for _, attribute in children(parts)]
    names = [value.decode("utf-8", "replace") for (_, kind), (_, value) in attributes if _oid(kind) == _COMMON_NAME]
    return names[-1] if names else ""


def _attribute(encoded: bytes) -> str:
    (_, oid), (tag, value) = children(encoded)
    name = _oid(oid)
    if name in _NAMES and tag in _STRINGS:
        return f"{_NAMES[name]}={_escape(value.decode('utf-8', 'replace'))}"
    return f"{_NAMES.get(name, name)}=#{element(tag, value).hex()}"


def _escape(text: str) -> str:
    text = "".join(f"\\{each}" if each in _ESCAPED else each for each in text).replace("\0", "\\00")
    start, end = len(text) - len(text.lstrip(_BLANKS)), len(text.rstrip(_BLANKS))
    return "".join(each if start <= place < end else f"\\{each}" for place, each in enumerate(text))


def _oid(encoded: bytes) -> str:
    first, *rest = _numbers(encoded)
    head = min(first // 40, 2)
    return ".".join(map(str, (head, first - 40 * head, *rest)))


def _numbers(encoded: bytes) -> list[int]:
    numbers, number = [], 0
    for byte in encoded:
        number = number << 7 | byte & 0x7F
        if byte < 0x80:
            numbers.append(number)
            number = 0
    return numbers
