"""Decodes text files in any common encoding."""

from __future__ import annotations

import codecs

from config.definition import ConfigError

_BINARY_FORMATS = {
    b"PK\x03\x04": "a ZIP archive or a document",
    b"\x1f\x8b": "compressed with gzip",
    b"BZh": "compressed with bzip2",
    b"\xfd7zXZ": "compressed with xz",
    b"\x28\xb5\x2f\xfd": "compressed with zstd",
    b"7z\xbc\xaf": "a 7-Zip archive",
    b"%PDF": "a PDF document",
}
# The byte order mark of UTF-32 starts with that of UTF-16, so it comes first.
_BYTE_ORDER_MARKS = {
    codecs.BOM_UTF8: "utf-8",
    codecs.BOM_UTF32_LE: "utf-32-le",
    codecs.BOM_UTF32_BE: "utf-32-be",
    codecs.BOM_UTF16_LE: "utf-16-le",
    codecs.BOM_UTF16_BE: "utf-16-be",
}


def decode_text(data: bytes, what: str) -> tuple[str, bool]:
    """Returns the text of a file, and whether the file's encoding is UTF-8.

    `what` names the expected kind of file, for error messages. Raises ConfigError.
    """
    packed = next((what for magic, what in _BINARY_FORMATS.items() if data.startswith(magic)), None)
    if packed:
        raise ConfigError(f"this is {packed}, and not a {what}")
    mark = next((mark for mark in _BYTE_ORDER_MARKS if data.startswith(mark)), None)
    encoding = _BYTE_ORDER_MARKS[mark] if mark else _unmarked_utf_16(data) or "utf-8"
    try:
        return data.removeprefix(mark or b"").decode(encoding), encoding == "utf-8"
    except UnicodeDecodeError:
        if encoding != "utf-8":
            raise ConfigError(f"this is not valid {encoding.upper()} text; save it as UTF-8") from None
        return data.decode("latin-1"), False


def _unmarked_utf_16(data: bytes) -> str | None:
    """Detects UTF-16 that has no byte order mark. Returns the encoding, or None if `data` is not UTF-16.

    The text is assumed to be mostly ASCII. So the right byte order is the one that decodes to mostly ASCII characters.
    """
    if b"\0" not in data or len(data) % 2:
        return None
    for encoding in ("utf-16-le", "utf-16-be"):
        text = data.decode(encoding, "replace")
        if "\0" not in text and 2 * sum(map(str.isascii, text)) > len(text):
            return encoding
    return None
