"""Parses Java regular expressions into a tree.

The parser supports what is needed to match whole strings:

- characters, `.`, `^`, `$` and `\\Q...\\E`;
- character classes, including ranges, negation and the predefined classes;
- groups and alternatives;
- greedy and reluctant repetitions, which mean the same when the whole string must match.

The following raise PatternError: back references, look-around, possessive repetitions, word boundaries, Unicode
property classes other than the ASCII ones, intersections of classes, and flags.
"""

from __future__ import annotations

from typing import Final

from protocol.patterns.syntax import (
    ASCII_CLASSES,
    DIGIT,
    SPACE,
    WORD,
    Anchor,
    Chars,
    Node,
    PatternError,
    Ranges,
    Reader,
    Repeat,
    Sequence,
    one,
    ranges_of,
)

_LINE_ENDS: Final[Ranges] = ((0x0A, 0x0A), (0x0D, 0x0D), (0x85, 0x85), (0x2028, 0x2029))
_BLANKS: Final[Ranges] = (
    *((ord(char), ord(char)) for char in " \t\xa0\u1680\u180e\u202f\u205f\u3000"),
    (0x2000, 0x200A),
)
_CLASSES: Final = {"d": DIGIT, "w": WORD, "s": SPACE, "h": _BLANKS}
_NAMED: Final = {
    name: ASCII_CLASSES[name.lower()]
    for name in (
        *("Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct"),
        *("Graph", "Print", "Blank", "Cntrl", "XDigit", "Space"),
    )
}
_CONTROLS: Final = {"t": "\t", "n": "\n", "r": "\r", "f": "\f", "a": "\a", "e": "\x1b"}
ANY: Final = Chars(_LINE_ENDS, is_negated=True)


class JavaParser(Reader):
    def parse(self) -> Node:
        node = self._choice()
        if self._position < len(self._text):
            raise self._error("there is a ')' without its '('")
        return node

    def _error(self, what: str) -> PatternError:
        return PatternError(f"pattern {self._text!r}: {what}, near index {self._position}")

    def _take(self) -> str:
        char = self._peek()
        if not char:
            raise self._error("it ends too early")
        self._position += 1
        return char

    def _sequence(self) -> Node:
        items: list[Node] = []
        while self._peek() not in ("", "|", ")"):
            if self._take_if("\\Q"):
                quoted, _, _ = self._text[self._position :].partition("\\E")
                self._position = min(self._position + len(quoted) + 2, len(self._text))
                items += [one(char) for char in quoted]
                if not quoted:
                    continue
                items[-1] = self._parse_repetition(items[-1])
            else:
                items.append(self._parse_repetition(self._atom()))
        return Sequence(tuple(items))

    def _parse_repetition(self, node: Node) -> Node:
        while True:
            char = self._peek()
            if char == "*":
                low, high = 0, None
            elif char == "+":
                low, high = 1, None
            elif char == "?":
                low, high = 0, 1
            elif char == "{":
                low, high = self._counts()
            else:
                return node
            if char != "{":
                self._take()
            if self._peek() == "+":
                raise self._error("possessive repetitions are not supported")
            self._take_if("?")
            node = Repeat(node, low, high)

    def _counts(self) -> tuple[int, int | None]:
        self._take()
        low = self._number()
        high: int | None = low
        if self._take_if(","):
            high = None if self._peek() == "}" else self._number()
        if not self._take_if("}") or (high is not None and high < low):
            raise self._error("a repetition is written {n}, {n,} or {n,m}")
        return low, high

    def _number(self) -> int:
        start = self._position
        while self._peek() in tuple("0123456789"):
            self._position += 1
        digits = self._text[start : self._position]
        if not digits or len(digits) > 6:
            raise self._error("a repetition needs numbers, not too large ones")
        return int(digits)

    def _atom(self) -> Node:
        char = self._take()
        if char == "(":
            return self._group()
        if char == "[":
            return self._class()
        if char == ".":
            return ANY
        if char == "^":
            return Anchor.START
        if char == "$":
            return Anchor.END
        if char in "*+?{":
            raise self._error(f"there is nothing for {char!r} to repeat")
        return self._escape() if char == "\\" else one(char)

    def _group(self) -> Node:
        if self._take_if("?<") and self._peek() not in ("=", "!"):
            while self._take() != ">":
                pass
        elif self._text[self._position - 2 : self._position] == "?<" or (
            self._peek() == "?" and not self._take_if("?:")
        ):
            raise self._error("look-around, flags and atomic groups are not supported")
        node = self._choice()
        if not self._take_if(")"):
            raise self._error("a group is not closed")
        return node

    def _escape(self) -> Node:
        char = self._take()
        if char in ("A", "z", "Z"):
            return Anchor.START if char == "A" else Anchor.END
        return self._parse_escape(char)

    def _parse_escape(self, char: str) -> Chars:
        """Returns the characters that a backslash escape stands for, inside or outside a character class."""
        if char.lower() in _CLASSES:
            return Chars(_CLASSES[char.lower()], is_negated=char.isupper())
        if char in ("p", "P"):
            return Chars(self._named_class(), is_negated=char == "P")
        if char in _CONTROLS:
            return one(_CONTROLS[char])
        if char in ("x", "u"):
            return one(self._hexadecimal(2 if char == "x" else 4))
        if char.isascii() and char.isalnum():
            raise self._error(f"\\{char} is not supported")
        return one(char)

    def _named_class(self) -> Ranges:
        if self._take_if("{"):
            name, found, _ = self._text[self._position :].partition("}")
            ranges = _NAMED.get(name)
            if found and ranges is not None:
                self._position += len(name) + 1
                return ranges
        raise self._error("only the ASCII classes \\p{Lower}, \\p{Alpha} and so on are supported")

    def _hexadecimal(self, digits_count: int) -> str:
        digits = self._text[self._position : self._position + digits_count]
        self._position += digits_count
        try:
            if len(digits) != digits_count or not digits.isalnum():
                raise ValueError
            return chr(int(digits, 16))
        except ValueError:
            raise self._error(f"an escape needs {digits_count} hexadecimal digits") from None

    def _class(self) -> Chars:
        is_negated = self._take_if("^")
        ranges = list(self._class_item())  # Here, a `]` is an ordinary character.
        while self._peek() != "]":
            ranges += self._class_item()
        self._take()
        return Chars(tuple(ranges), is_negated)

    def _class_item(self) -> Ranges:
        if self._take_if("&&"):
            raise self._error("intersections of classes are not supported")
        char = self._take()
        if char == "[":
            return ranges_of(self._class())
        first = self._parse_escape(self._take()) if char == "\\" else one(char)
        following = self._text[self._position : self._position + 2]
        if not _is_one(first) or following[:1] != "-" or following in ("-", "-]", "-["):
            return ranges_of(first)
        self._take()
        char = self._take()
        last = self._parse_escape(self._take()) if char == "\\" else one(char)
        if not _is_one(last) or first.ranges[0][0] > last.ranges[0][0]:
            raise self._error("a character range must be in ascending order")
        return ((first.ranges[0][0], last.ranges[0][0]),)


def _is_one(chars: Chars) -> bool:
    return not chars.is_negated and len(chars.ranges) == 1 and chars.ranges[0][0] == chars.ranges[0][1]
