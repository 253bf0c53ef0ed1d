"""Turns the bytes of users' files into text. Editors and Windows PowerShell save more than plain UTF-8."""

from __future__ import annotations

from json import detect_encoding  # It is undocumented, so a test pins its results.
from typing import Final

__all__ = ["LATIN_1", "MARKED", "decode_bytes", "detect_encoding"]

LATIN_1: Final = "latin-1"
MARKED: Final = ("utf-8-sig", "utf-16", "utf-32")
"""The results of `detect_encoding` for data that begins with a byte order mark. These codecs remove the mark."""


def decode_bytes(data: bytes, errors: str = "strict") -> tuple[str, str]:
    """Returns the text and its encoding. What is not Unicode counts as Latin-1, the encoding of Kafka's own files.

    Raises UnicodeDecodeError for invalid UTF-16 or UTF-32, unless `errors` is "replace".
    """
    encoding: str = detect_encoding(data)
    try:
        return data.decode(encoding), encoding
    except UnicodeDecodeError:
        encoding = LATIN_1 if encoding.startswith("utf-8") else encoding
        return data.decode(encoding, errors), encoding
