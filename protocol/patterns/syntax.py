"""The syntax tree of regular expressions, and the base class of the parsers for Java and RE2 syntax."""

from __future__ import annotations

from enum import Enum, auto
from typing import Final, NamedTuple

CODE_MAX: Final = 0x10FFFF
DEPTH_MAX: Final = 100

type Ranges = tuple[tuple[int, int], ...]


class PatternError(ValueError):
    """A pattern is invalid or unsupported."""


class Chars(NamedTuple):
    """A set of characters, by ranges of code points."""

    ranges: Ranges
    is_negated: bool = False

    def has(self, char: str) -> bool:
        code = ord(char)
        return any(first <= code <= last for first, last in self.ranges) != self.is_negated


class Anchor(Enum):
    """A zero-width assertion in a regular expression: `^`, `$`, a word boundary, or a position that is not a word
    boundary.
    """

    START = auto()
    END = auto()
    WORD_EDGE = auto()
    NO_WORD_EDGE = auto()


class Repeat(NamedTuple):
    item: Node
    low: int
    high: int | None


class Sequence(NamedTuple):
    items: tuple[Node, ...]


class Choice(NamedTuple):
    items: tuple[Node, ...]


type Node = Chars | Repeat | Sequence | Choice | Anchor

DIGIT: Final[Ranges] = ((0x30, 0x39),)
LOWER: Final[Ranges] = ((0x61, 0x7A),)
UPPER: Final[Ranges] = ((0x41, 0x5A),)
ALPHA: Final[Ranges] = (*LOWER, *UPPER)
WORD: Final[Ranges] = (*DIGIT, *ALPHA, (0x5F, 0x5F))
SPACE: Final[Ranges] = ((0x09, 0x0D), (0x20, 0x20))
ASCII_CLASSES: Final[dict[str, Ranges]] = {
    "lower": LOWER,
    "upper": UPPER,
    "ascii": ((0, 0x7F),),
    "alpha": ALPHA,
    "digit": DIGIT,
    "alnum": (*DIGIT, *ALPHA),
    "punct": ((0x21, 0x2F), (0x3A, 0x40), (0x5B, 0x60), (0x7B, 0x7E)),
    "graph": ((0x21, 0x7E),),
    "print": ((0x20, 0x7E),),
    "blank": ((0x20, 0x20), (0x09, 0x09)),
    "cntrl": ((0, 0x1F), (0x7F, 0x7F)),
    "xdigit": (*DIGIT, (0x41, 0x46), (0x61, 0x66)),
    "space": SPACE,
}
"""The POSIX character classes, by name."""


def one(char: str) -> Chars:
    return Chars(((ord(char), ord(char)),))


def ranges_of(chars: Chars) -> Ranges:
    """Returns the code point ranges that a character set matches. For a negated set, these are the ranges outside the
    listed ones.
    """
    if not chars.is_negated:
        return chars.ranges
    found: list[tuple[int, int]] = []
    start = 0
    for first, last in sorted(chars.ranges):
        if first > start:
            found.append((start, first - 1))
        start = max(start, last + 1)
    return (*found, (start, CODE_MAX))


class Reader:
    """The base class of the regular expression parsers.

    It tracks the position in the pattern, and parses alternatives (`a|b`); a subclass implements `_sequence`.
    """

    def __init__(self, text: str) -> None:
        self._text = text
        self._position = 0
        self._depth = 0

    def _peek(self) -> str:
        return self._text[self._position : self._position + 1]

    def _take_if(self, text: str) -> bool:
        if self._text.startswith(text, self._position):
            self._position += len(text)
            return True
        return False

    def _choice(self) -> Node:
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise PatternError("groups are nested too deeply")
        items = [self._sequence()]
        while self._take_if("|"):
            items.append(self._sequence())
        self._depth -= 1
        return items[0] if len(items) == 1 else Choice(tuple(items))

    def _sequence(self) -> Node:
        raise NotImplementedError
