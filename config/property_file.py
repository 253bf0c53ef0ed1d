"""Reads a properties file in any common encoding.

Java reads a properties file as ISO-8859-1. But users save it as UTF-8 or, on Windows, as UTF-16, often with byte order
marks or Unicode whitespace. This module returns the text that the user intended. It also returns the text as Apache
Kafka would read it. That second text is needed because Kafka may have misread the name of a data directory, and created
the directory under the wrong name (directories.py). A file that cannot be a properties file is rejected with the
reason.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from config.definition import ConfigError
from config.directories import keep_path_bytes, replace_surrogates
from config.property_text import parse_properties
from config.text_file import decode_text

_MARKUP = {"{": "JSON", "<": "XML or HTML"}

# Whitespace from word processors and web pages that Java does not recognize; some of it has no width.
_UNICODE_WHITESPACE = "\x85\xa0\u1680\u2000-\u200b\u2028\u2029\u202f\u205f\u2060\u3000\ufeff"
_ODD_EDGES = re.compile(
    rf"^[\s{_UNICODE_WHITESPACE}]+|[\s{_UNICODE_WHITESPACE}]+$|(?<=,)[\s{_UNICODE_WHITESPACE}]+|[\s{_UNICODE_WHITESPACE}]+(?=,)"
)


class FileProperty(NamedTuple):
    key: str
    value: str
    line: int
    as_latin_1: str | None  # the value as Apache Kafka reads it, if different


def read_properties(file: Path) -> list[FileProperty]:
    """Returns the entries of a file. Raises ConfigError."""
    data = _read(file)
    try:
        return list(_entries(data))
    except ConfigError as error:
        raise ConfigError(f"{file}: {error}") from error


def read_text(file: Path) -> str:
    """Returns the whole text of a properties file, including its comments. The file's encoding is detected
    automatically. Raises ConfigError.
    """
    return decode_text(_read(file), "properties file")[0]


def _read(file: Path) -> bytes:
    try:
        return file.read_bytes()
    except OSError as error:
        raise ConfigError(f"{file} cannot be read: {error.strerror}") from error


def _entries(data: bytes) -> Iterator[FileProperty]:
    text, encoding = decode_text(data, "properties file")
    nul = text.find("\0")
    if nul >= 0:
        line = text.count("\n", 0, nul) + 1
        raise ConfigError(f"line {line} has NUL characters: the file is damaged, or not text; save it as UTF-8")
    markup = _MARKUP.get(text.lstrip()[:1])
    if markup:
        raise ConfigError(f"this is {markup}, and not a properties file with a line KEY=VALUE for each setting")
    by_kafka: dict[int, str] = {}
    if encoding.startswith("utf-8") and not text.isascii():
        by_kafka = {
            entry.line: keep_path_bytes(entry.key, entry.value) for entry in parse_properties(data.decode("latin-1"))
        }
    for key, value, line in parse_properties(text):
        if not key.isascii() or not value.isascii():
            key = replace_surrogates(_ODD_EDGES.sub("", key))
            value = keep_path_bytes(key, _ODD_EDGES.sub("", value))
            if (key[:1] in ("", "#", "!") and not value) or key[:1] in ("#", "!"):
                continue
        other = by_kafka.get(line)
        yield FileProperty(key, value, line, None if other in (None, value) else other)
