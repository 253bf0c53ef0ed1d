"""The logger and the line format of the audit log, for nodes and schema registries.

Each value in a line is quoted as a JSON string, unless it is a plain word. So a client cannot forge a field by putting
spaces or `=` into a name.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Sequence
from typing import Final

import msgspec

logger = logging.getLogger("audit")

VALUE_CHARACTERS_MAX: Final = 2000
CLAIM_BYTES_MAX: Final = 64
_PLAIN: Final = re.compile(r"[\w.,:/@*+-]+", re.ASCII)

type Fields = Sequence[tuple[str, object]]


def format_fields(fields: Fields) -> str:
    return " ".join(f"{_quote(to_text(name))}={_quote(to_text(value))}" for name, value in fields)


def to_text(value: object) -> str:
    """Returns a field's name or value as a text of limited length."""
    text = "" if value is None else str(value)
    if len(text) > VALUE_CHARACTERS_MAX:
        return f"{text[:VALUE_CHARACTERS_MAX]}... ({len(text)} characters)"
    return text


def decode_claimed_name(data: bytes) -> str:
    """Returns the name that a client has sent for the person who runs it under `sudo`, as a text of limited length."""
    return data[:CLAIM_BYTES_MAX].decode(errors="replace")


def _quote(text: str) -> str:
    if _PLAIN.fullmatch(text):
        return text
    return msgspec.json.encode(text.encode(errors="backslashreplace").decode()).decode()
