"""Parses and edits .properties texts, as `java.util.Properties.load` reads them. property_file.py does the file I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import NamedTuple

from config.definition import ConfigError

_ESCAPES = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}
_BLANKS = " \t\f"


class Property(NamedTuple):
    key: str
    value: str
    line: int  # where it begins, from 1


def parse_properties(text: str) -> Iterator[Property]:
    """Yields the entries of a .properties text, as `java.util.Properties.load` reads them. Raises ConfigError."""
    for line, content in _logical_lines(text):
        end = _end_of_key(content)
        rest = content[end:].lstrip(_BLANKS)
        if rest[:1] in ("=", ":"):
            rest = rest[1:].lstrip(_BLANKS)
        yield Property(_unescape(content[:end], line), _unescape(rest, line), line)


def comment_out(text: str, keys: Collection[str]) -> str:
    """Returns a .properties text with the lines of these keys commented out."""
    lines = split_lines(text)
    for _, numbers in find_lines(text, keys):
        for number in numbers:
            lines[number] = f"#{lines[number]}"
    return "\n".join(lines)


def find_lines(text: str, keys: Collection[str]) -> Iterator[tuple[str, range]]:
    """Finds the entries for `keys` in a .properties text.

    Yields each entry's key and the range of lines that it occupies, as indexes into `split_lines(text)`.
    """
    lines = split_lines(text)
    for key, _, line in parse_properties(text):
        if key.strip() in keys:
            end = line
            while end < len(lines) and _is_continued(lines[end - 1]):
                end += 1
            yield key.strip(), range(line - 1, end)


def split_lines(text: str) -> list[str]:
    return text.replace("\r\n", "\n").replace("\r", "\n").split("\n")


def _logical_lines(text: str) -> Iterator[tuple[int, str]]:
    """Yields the logical lines of a .properties text, each with its line number. Comments and blank lines are skipped.

    A line that ends in an odd number of backslashes is joined with the next line.
    """
    lines = split_lines(text)
    number = 0
    while number < len(lines):
        start = number
        content = lines[number].lstrip(_BLANKS)
        number += 1
        if not content or content[0] in "#!":
            continue
        while _is_continued(content):
            content = content[:-1]
            if number == len(lines):
                break
            content += lines[number].lstrip(_BLANKS)
            number += 1
        yield start + 1, content


def _is_continued(content: str) -> bool:
    return (len(content) - len(content.rstrip("\\"))) % 2 == 1


def _end_of_key(content: str) -> int:
    position = 0
    while position < len(content):
        if content[position] == "\\":
            position += 1
        elif content[position] in "=: \t\f":
            return position
        position += 1
    return len(content)


def _unescape(text: str, line: int) -> str:
    if "\\" not in text:
        return text
    parts: list[str] = []
    position = 0
    while position < len(text):
        character = text[position]
        position += 1
        if character != "\\" or position == len(text):
            parts.append(character)
            continue
        escaped = text[position]
        position += 1
        if escaped == "u":
            digits = text[position : position + 4]
            if len(digits) < 4 or any(digit not in "0123456789abcdefABCDEF" for digit in digits):
                raise ConfigError(f"line {line}: \\u must be followed by four hexadecimal digits")
            parts.append(chr(int(digits, 16)))
            position += 4
        else:
            parts.append(_ESCAPES.get(escaped, escaped))
    # Java's characters are UTF-16: two escapes may make one.
    return "".join(parts).encode("utf-16", "surrogatepass").decode("utf-16", "surrogatepass")
