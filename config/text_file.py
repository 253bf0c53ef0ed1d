"""Decodes a text file, or says why it is not one."""

from __future__ import annotations

from common.file_signatures import find_binary_format
from common.text_encoding import LATIN_1, decode_bytes
from config.definition import ConfigError


def decode_text(data: bytes, what: str) -> tuple[str, str]:
    """Returns the text of a file, and its encoding. As in Kafka's files of settings, what is not Unicode is Latin-1.

    `what` names the expected kind of file, for error messages. Raises ConfigError.
    """
    if binary := find_binary_format(data):
        raise ConfigError(f"this is {binary.name}, and not a {what}")
    try:
        return decode_bytes(data)
    except UnicodeDecodeError as error:
        raise ConfigError(f"this is not valid {error.encoding.upper()} text; save it as UTF-8") from None


def decode_unicode(data: bytes, what: str) -> str:
    """Like `decode_text`, but raises ConfigError unless the file is UTF-8, UTF-16 or UTF-32.

    Nothing in the bytes says which other encoding was meant, and a wrong guess would change a name or a password.
    """
    text, encoding = decode_text(data, what)
    if encoding == LATIN_1:
        raise ConfigError("this is not UTF-8 text; save it as UTF-8")
    return text
