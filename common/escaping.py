"""Escapes untrusted text for logs and terminals."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

_CONTROL: Final = re.compile("[\x00-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff]")
_KNOWN: Final = {"\n": "\\n", "\r": "\\r", "\t": "\\t"}


def escape(text: str) -> str:
    """Escapes every control character, so that the text stays on one line and cannot control a terminal."""
    if text.isprintable():
        return text  # True for nearly all texts, and ten times faster than escaping.
    return _CONTROL.sub(lambda match: _escape_character(match.group()), text)


def escape_lines(text: str) -> str:
    """Escapes every control character in the text except line breaks."""
    return "\n".join(escape(line) for line in text.split("\n"))


def escape_surrogates(text: str) -> str:
    """Escapes only the characters that UTF-8 cannot encode, which are lone surrogates.

    Python uses them for the undecodable bytes in a file name, for example if the name is in Latin-1.
    """
    return text.encode(errors="backslashreplace").decode()


def find_escaped(text: str, originals: Iterable[str]) -> str:
    """Reverses `escape_surrogates`, by looking for the item of `originals` whose escaped form is `text`.

    Returns that item, or `text` itself if there is none.
    """
    return next((each for each in originals if escape_surrogates(each) == text), text)


def _escape_character(character: str) -> str:
    code = ord(character)
    return _KNOWN.get(character) or (f"\\x{code:02x}" if code < 0x100 else f"\\u{code:04x}")


def quote_spaces(name: str) -> str:
    """Puts quotes around a name with spaces that a table or a page would hide."""
    return name if name == " ".join(name.split()) else f'"{name}"'
