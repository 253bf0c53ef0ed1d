"""Parses a YAML file into values that keep their original text and their line number.

The module uses only the YAML library's parser, not its loaders. The loaders would convert `no` to False and `010` to 8,
accept repeated keys, and expand aliases without a limit. Error messages never quote a line of the file, because the
line might hold a password.

The limits are 32 MB, 64 levels of nesting, and two million values with all aliases expanded.
"""

from __future__ import annotations

import re
import sys
import unicodedata
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Any, Final, NamedTuple

import yaml

from client.errors import ClientError
from client.name_matching import did_you_mean
from common.text_encoding import LATIN_1
from config.definition import ConfigError
from config.text_file import decode_text

BYTES_MAX: Final = 32 << 20
DEPTH_MAX: Final = 64
VALUES_MAX: Final = 2_000_000
"""The maximum number of values in a file. A YAML alias counts as all the values that it expands to."""
STANDARD_INPUT: Final = "-"
_NULLS: Final = ("", "~", "null", "Null", "NULL")
_VARIABLE: Final = re.compile(r"\$\{[A-Za-z_]\w*[^}]*\}")
_FALSE_SPACE: Final = re.compile(r"[^\S\x00-\x7f]|[\u200b\u2060]")
"""Matches a character that looks like a space, or like nothing, but is text for YAML. Web pages have them."""
NOT_EXPANDED: Final = "variables such as ${NAME} are not expanded"
COMMA_HINT: Final = "inside {...} a comma ends the value, so put quotes around a value with commas"


class FileError(ClientError):
    """Raised for a cluster file that is unreadable or invalid.

    The message begins with the file name, followed by the line number if known.
    """


class Value(NamedTuple):
    content: str | list[Value] | dict[str, Value]
    place: str
    """The value's location, as FILE:LINE. For an entry of a mapping, this is the line of the key."""
    is_plain: bool = False
    """Whether the value is a YAML scalar without quotes."""
    size: int = 1
    hint: str = ""
    """A hint to add to any error message about this value or its key. The hint names the likely cause of the error."""

    def error(self, problem: str) -> FileError:
        return FileError(f"{self.place}: {problem}{f' ({self.hint})' if self.hint else ''}")

    @property
    def is_null(self) -> bool:
        return self.is_plain and self.content in _NULLS

    def text(self, what: str) -> str:
        if not isinstance(self.content, str):
            raise self.error(f"{what} must be a single value")
        if self.is_plain and not self.content:
            raise self.error(f"{what} has no value")
        return self.content

    def items(self, what: str) -> list[Value]:
        if not (self.is_null or isinstance(self.content, list)):
            raise self.error(f"{what} must be a list, whose entries begin with a dash")
        return self.content if isinstance(self.content, list) else []

    def entries(self, what: str, known: Collection[str] | None = None) -> dict[str, Value]:
        """Returns the entries of this mapping. Raises FileError for another kind of value, or a key outside `known`."""
        if not (self.is_null or isinstance(self.content, dict)):
            raise self.error(f"{what} must be a mapping, with entries of the form `KEY: VALUE`")
        entries = self.content if isinstance(self.content, dict) else {}
        for key, value in entries.items():
            if known is not None and key not in known:
                hint = did_you_mean(key.lower(), known) or f"; the keys are {', '.join(known)}"
                # After a missing space or a stray comma, the key includes a part of a value.
                is_word = key.replace("-", "").replace("_", "").isalpha()
                raise value.error(f"{what} has an unknown key{f' {key}' if is_word else ''}{hint}")
        return entries


def read_document(file: str) -> Value:
    """Reads and parses a YAML file (`-` means standard input). Raises FileError if it is unreadable or invalid."""
    try:
        with sys.stdin.buffer if file == STANDARD_INPUT else Path(file).open("rb") as source:
            data = source.read(BYTES_MAX + 1)
        if len(data) > BYTES_MAX:
            raise ConfigError(f"it has more than {BYTES_MAX >> 20} MB")
        text, encoding = decode_text(data, "YAML file")
    except OSError as error:
        raise FileError(f"{file} cannot be read: {error.strerror}") from None
    except ConfigError as error:
        raise FileError(f"{file}: {error}") from None
    return parse_document(text.rstrip("\x1a"), file, is_ascii_only=encoding == LATIN_1)


def parse_document(text: str, file: str, *, is_ascii_only: bool = False) -> Value:
    """Parses YAML text. `file` is the name shown in error messages. Raises FileError if the text is invalid."""
    spaces = _find_false_spaces(text)
    try:
        return _Composer(text, file, is_ascii_only, spaces).document()
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line if error.problem_mark else 0
        written = "".join(text.splitlines()[line : line + 1])
        has_tab = "\t" in written
        problem = "YAML allows no tab here: use spaces" if has_tab else f"this is not valid YAML: {error.problem}"
        # The parser may notice the consequence only some lines later.
        earlier = [hint for number, hint in spaces.items() if number <= line]
        hint = _variable_hint(written) or "".join(earlier[-1:])
        raise Value("", f"{file}:{line + 1}", hint=hint).error(problem) from None
    except yaml.reader.ReaderError:
        found = yaml.reader.Reader.NON_PRINTABLE.search(text)
        line = text.count("\n", 0, found.start() if found else 0)
        raise FileError(f"{file}:{line + 1}: YAML allows no control characters") from None


def find_variables(value: Value) -> Iterator[str]:
    """Yields a warning for each YAML value that contains `${NAME}`, because cluster files do not expand variables.

    The texts of schemas are not checked.
    """
    if value.hint == NOT_EXPANDED:
        yield f"{value.place}: {NOT_EXPANDED}, so this is used as it is written"
    if isinstance(value.content, dict):
        for key, each in value.content.items():
            if key != "text" or not isinstance(each.content, str):
                yield from find_variables(each)
    elif isinstance(value.content, list):
        for each in value.content:
            yield from find_variables(each)


def _variable_hint(text: str) -> str:
    return NOT_EXPANDED if _VARIABLE.search(text) else ""


def _find_false_spaces(text: str) -> dict[int, str]:
    """Returns a hint for each line that has such a character. The keys count from 0, as the parser's lines do."""
    found = enumerate(map(_FALSE_SPACE.search, () if text.isascii() else text.splitlines()))
    return {
        number: f"line {number + 1} has the character U+{ord(each[0]):04X}, {unicodedata.name(each[0]).lower()}; "
        "YAML needs ordinary spaces"
        for number, each in found
        if each
    }


class _Composer:
    def __init__(self, text: str, file: str, is_ascii_only: bool, false_spaces: dict[int, str]) -> None:
        self._events: Iterator[Any] = yaml.parse(text, getattr(yaml, "CBaseLoader", yaml.BaseLoader))
        self._file = file
        self._is_ascii_only = is_ascii_only
        self._false_spaces = false_spaces
        self._anchors: dict[str, Value] = {}
        self._count = 0

    def document(self) -> Value:
        documents = (self._value(event, 0) for event in self._events if isinstance(event, yaml.NodeEvent))
        filled = (each for each in documents if not each.is_null)
        if (first := next(filled, None)) is None:
            raise FileError(f"{self._file} is empty; a file that declares nothing contains {{}}")
        if (second := next(filled, None)) is not None:
            raise second.error("a second YAML document begins here, but there must be only one")
        return first

    def _value(self, event: Any, depth: int) -> Value:
        place, before = f"{self._file}:{event.start_mark.line + 1}", self._count
        is_alias = isinstance(event, yaml.AliasEvent)
        if is_alias and event.anchor not in self._anchors:
            raise FileError(f"{place}: this alias has no anchor before it; a text that begins with * needs quotes")
        self._count += self._anchors[event.anchor].size if is_alias else 1
        if depth > DEPTH_MAX or self._count > VALUES_MAX:
            raise FileError(f"{place}: the limits are {DEPTH_MAX} levels of nesting and {VALUES_MAX:,} values")
        if is_alias:
            return self._anchors[event.anchor]
        if event.tag not in (None, "tag:yaml.org,2002:str"):
            raise FileError(f"{place}: YAML tags are not supported; a text that begins with ! needs quotes")
        if isinstance(event, yaml.ScalarEvent):
            if self._is_ascii_only and not event.value.isascii():
                raise FileError(f"{place}: this is not UTF-8 text; save the file as UTF-8")
            value = Value(event.value, place, not event.style, hint=self._hint_for(event))
        else:
            children = list(self._children(depth + 1))
            content = children if isinstance(event, yaml.SequenceStartEvent) else _mapping(children, event.flow_style)
            value = Value(content, place, size=self._count - before)
        if event.anchor is not None:
            self._anchors[event.anchor] = value
        return value

    def _hint_for(self, scalar: Any) -> str:
        lines = range(scalar.start_mark.line, scalar.end_mark.line + 1) if self._false_spaces else ()
        return _variable_hint(scalar.value) or next(filter(None, map(self._false_spaces.get, lines)), "")

    def _children(self, depth: int) -> Iterator[Value]:
        while not isinstance(event := next(self._events), yaml.CollectionEndEvent):
            yield self._value(event, depth)


def _mapping(children: list[Value], has_braces: bool) -> dict[str, Value]:
    entries: dict[str, Value] = {}
    merged: dict[str, Value] = {}
    for key, value in zip(children[::2], children[1::2], strict=True):
        name = key.text("a key")
        if name == "<<" and key.is_plain:
            for source in value.content if isinstance(value.content, list) else [value]:
                merged = source.entries("the value of <<") | merged
        elif name in entries:
            raise key.error(f"the key {name} is repeated; it is also at {entries[name].place}")
        else:
            follows_comma = has_braces and entries and value.is_plain and not value.content
            hint = key.hint or (COMMA_HINT if follows_comma else value.hint)
            entries[name] = value._replace(place=key.place, hint=hint)
    return merged | entries
