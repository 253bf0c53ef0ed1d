"""Decodes a text file, or says why it is not one."""

from __future__ import annotations

from common.text_encoding import decode_bytes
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


def decode_text(data: bytes, what: str) -> tuple[str, str]:
    """Returns the text of a file, and its encoding.

    `what` names the expected kind of file, for error messages. Raises ConfigError.
    """
    packed = next((what for magic, what in _BINARY_FORMATS.items() if data.startswith(magic)), None)
    if packed:
        raise ConfigError(f"this is {packed}, and not a {what}")
    try:
        return decode_bytes(data)
    except UnicodeDecodeError as error:
        raise ConfigError(f"this is not valid {error.encoding.upper()} text; save it as UTF-8") from None
