"""Compiles the regular expressions by which members of consumer groups subscribe to topics.

The syntax and the error messages are those of re2j, the RE2 port that Kafka uses. Topic names are ASCII and have no
line breaks. So this module keeps only the ASCII characters of a Unicode property class, and the flags `m` and `s` have
no effect.
"""

from __future__ import annotations

import re
import unicodedata
from string import ascii_lowercase
from typing import Final

from common.digits import is_digits
from protocol.patterns.pattern import Pattern
from protocol.patterns.syntax import (
    ALPHA,
    ASCII_CLASSES,
    CODE_MAX,
    DIGIT,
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

LENGTH_MAX: Final = 0x7FFF
"""The maximum length of a subscription's regular expression. It equals the limit for any string in a Kafka request.

The limit is this high because some subscriptions list all their topics, separated by `|`.
"""
REPEAT_MAX: Final = 1000

_REPETITION: Final = re.compile(r"(?:([*+?])|\{(0|[1-9][0-9]*)(,(0|[1-9][0-9]*)?)?\})\??")
_WORD: Final = re.compile(r"[A-Za-z0-9_-]+")
_NAME: Final = re.compile(r"\(\?P?<([A-Za-z0-9_]+)>")
_FLAGS: Final = re.compile(r"\(\?([imsU]*)(?:-([imsU]+))?([:)])")
_PROPERTY: Final = re.compile(r"\\[pP](?:\{(\^?)([^}]*)\}|([^{]))", re.DOTALL)
_ESCAPE: Final = re.compile(r"\\(?:x([0-9a-fA-F]{2})|x\{([0-9a-fA-F]+)\}|([1-7][0-7]{1,2}|0[0-7]{0,2})|([^A-Za-z0-9]))")
_CONTROLS: Final = {"\\a": "\a", "\\f": "\f", "\\n": "\n", "\\r": "\r", "\\t": "\t", "\\v": "\v"}
_ANCHORS: Final = {
    "^": Anchor.START,
    "$": Anchor.END,
    "\\A": Anchor.START,
    "\\z": Anchor.END,
    "\\b": Anchor.WORD_EDGE,
    "\\B": Anchor.NO_WORD_EDGE,
}
_PERL_CLASSES: Final[dict[str, Ranges]] = {
    "\\d": DIGIT,
    "\\s": ((0x09, 0x0A), (0x0C, 0x0D), (0x20, 0x20)),
    "\\w": WORD,
}
_ALSO: Final = {"k": "\u212a", "s": "\u017f"}
"""Maps an ASCII letter to the non-ASCII character that also matches it when case is ignored."""

_CATEGORIES: Final = (
    "C Cc Cf Co Cs L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps S Sc Sk Sm So Z Zl Zp Zs"
)
_SCRIPTS_BEYOND_ASCII: Final = """
Arabic Armenian Avestan Balinese Bamum Batak Bengali Bopomofo Brahmi Braille Buginese Buhid Canadian_Aboriginal Carian
Cham Cherokee Coptic Cuneiform Cypriot Cyrillic Deseret Devanagari Egyptian_Hieroglyphs Ethiopic Georgian Glagolitic
Gothic Greek Gujarati Gurmukhi Han Hangul Hanunoo Hebrew Hiragana Imperial_Aramaic Inherited Inscriptional_Pahlavi
Inscriptional_Parthian Javanese Kaithi Kannada Katakana Kayah_Li Kharoshthi Khmer Lao Lepcha Limbu Linear_B Lisu Lycian
Lydian Malayalam Mandaic Meetei_Mayek Mongolian Myanmar New_Tai_Lue Nko Ogham Ol_Chiki Old_Italic Old_Persian
Old_South_Arabian Old_Turkic Oriya Osmanya Phags_Pa Phoenician Rejang Runic Samaritan Saurashtra Shavian Sinhala
Sundanese Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le Tai_Tham Tai_Viet Tamil Telugu Thaana Thai Tibetan Tifinagh
Ugaritic Unknown Vai Yi
"""


def compile_re2(text: str) -> Pattern:
    """Compiles a regular expression. Raises PatternError if it is invalid."""
    if len(text) > LENGTH_MAX:
        raise PatternError(f"longer than {LENGTH_MAX} characters")
    return Pattern(_Parser(text).parse())


class _Parser(Reader):
    def __init__(self, text: str) -> None:
        super().__init__(text)
        self._ignores_case = False
        self._names: set[str] = set()

    def parse(self) -> Node:
        node = self._choice()
        if self._peek():
            raise PatternError("unexpected )")
        return node

    def _take_match(self, pattern: re.Pattern[str]) -> re.Match[str] | None:
        match = pattern.match(self._text, self._position)
        if match is not None:
            self._position = match.end()
        return match

    def _sequence(self) -> Node:
        items: list[Node] = []
        is_repeated = False
        while self._peek() not in ("", "|", ")"):
            repetition = self._take_match(_REPETITION)
            if repetition is None:
                items += self._atoms()
            else:
                low, high = _counts(repetition)
                if is_repeated:
                    raise PatternError("invalid nested repetition operator")
                if not items:
                    raise PatternError("missing argument to repetition operator")
                items[-1] = Repeat(items[-1], low, high)
            is_repeated = repetition is not None
        return Sequence(tuple(items))

    def _atoms(self) -> list[Node]:
        if word := self._take_match(_WORD):
            return [self._one(char) for char in word[0]]
        for text, anchor in _ANCHORS.items():
            if self._take_if(text):
                return [anchor]
        if self._take_if("\\Q"):
            quoted, end, _ = self._text[self._position :].partition("\\E")
            self._position += len(quoted + end)
            return [self._one(char) for char in quoted]
        if self._peek() == "(":
            return self._group()
        if self._take_if("["):
            return [self._class()]
        if self._take_if("."):
            return [Chars(one("\n").ranges, is_negated=True)]
        return [self._escaped_class() or self._one(self._char())]

    def _group(self) -> list[Node]:
        """Parses a parenthesized group. Returns an empty list for a group that only sets flags."""
        outer = self._ignores_case
        if self._text.startswith(("(?P<", "(?<"), self._position):
            name = self._take_match(_NAME)
            if name is None:
                raise PatternError("invalid named capture")
            if name[1] in self._names:
                raise PatternError("duplicate capture group name")
            self._names.add(name[1])
        elif self._text.startswith("(?", self._position):
            flags = self._take_match(_FLAGS)
            if flags is None:
                raise PatternError("invalid or unsupported Perl syntax")
            self._ignores_case = (outer or "i" in flags[1]) and "i" not in (flags[2] or "")
            if flags[3] == ")":
                return []
        else:
            self._position += 1
        node = self._choice()
        if not self._take_if(")"):
            raise PatternError("missing closing )")
        self._ignores_case = outer
        return [node]

    def _class(self) -> Chars:
        is_negated = self._take_if("^")
        ranges: list[tuple[int, int]] = []
        is_first = True
        while is_first or self._peek() != "]":
            is_first = False
            chars = self._posix_class() or self._escaped_class()
            if chars is None:
                first = last = self._char()
                if self._peek() == "-" and not self._text.startswith("-]", self._position):
                    self._position += 1
                    last = self._char()
                    if last < first:
                        raise PatternError("invalid character class range")
                chars = self._fold_case(((ord(first), ord(last)),))
            ranges += ranges_of(chars)
        self._position += 1
        return Chars(tuple(ranges), is_negated)

    def _posix_class(self) -> Chars | None:
        """Parses a class such as `[:alpha:]` or `[:^alpha:]`. Returns None if there is none at the current position."""
        end = self._text.find(":]", self._position)
        if end < 0 or not self._text.startswith("[:", self._position):
            return None
        name = self._text[self._position + 2 : end]
        self._position = end + 2
        ranges = {**ASCII_CLASSES, "word": WORD}.get(name.removeprefix("^"))
        if ranges is None:
            raise PatternError("invalid character class range")
        return self._fold_case(ranges, is_negated=name.startswith("^"))

    def _escaped_class(self) -> Chars | None:
        """Parses a class such as `\\d` or `\\p{Lu}`. Returns None if there is none at the current position."""
        escape = self._text[self._position : self._position + 2]
        if escape in ("\\p", "\\P"):
            match = self._take_match(_PROPERTY)
            if match is None:
                raise PatternError("invalid character class range")
            is_negated = (escape == "\\P") != bool(match[1])
            return self._fold_case(_property(match[3] or match[2]), is_negated=is_negated)
        ranges = _PERL_CLASSES.get(escape.lower())
        if ranges is None:
            return None
        self._position += 2
        return self._fold_case(ranges, is_negated=escape[1].isupper())

    def _char(self) -> str:
        char = self._peek()
        if not char:
            raise PatternError("missing closing ]")
        if char != "\\":
            self._position += 1
            return char
        escape = self._text[self._position : self._position + 2]
        if escape == "\\":
            raise PatternError("trailing backslash at end of expression")
        if escape in _CONTROLS:
            self._position += 2
            return _CONTROLS[escape]
        match = self._take_match(_ESCAPE)
        if match is None:
            raise PatternError("invalid escape sequence")
        if match[4]:
            return match[4]
        code = int(match[3], 8) if match[3] else int(match[1] or match[2], 16)
        if code > CODE_MAX:
            raise PatternError("invalid escape sequence")
        return chr(code)

    def _one(self, char: str) -> Chars:
        return self._fold_case(one(char).ranges)

    def _fold_case(self, ranges: Ranges, *, is_negated: bool = False) -> Chars:
        """Returns the character set for `ranges`. If the pattern ignores case at this point, the set includes both
        cases of each letter.
        """
        if self._ignores_case:
            chars = Chars(ranges)
            for letter in ascii_lowercase:
                cases = (letter, letter.upper(), _ALSO.get(letter, letter))
                if any(map(chars.has, cases)):
                    ranges += one(cases[0]).ranges + one(cases[1]).ranges
        return Chars(ranges, is_negated)


def _counts(repetition: re.Match[str]) -> tuple[int, int | None]:
    if repetition[1]:
        return int(repetition[1] == "+"), 1 if repetition[1] == "?" else None
    if not all(map(is_digits, filter(None, repetition.group(2, 4)))):
        raise PatternError("invalid repeat count")
    low = int(repetition[2])
    high = int(repetition[4]) if repetition[4] else None if repetition[3] else low
    if max(low, high or 0) > REPEAT_MAX or (high is not None and high < low):
        raise PatternError("invalid repeat count")
    return low, high


def _property(name: str) -> Ranges:
    """Returns the ASCII characters of a Unicode category or script."""
    if name == "Any":
        return ((0, CODE_MAX),)
    if name == "Latin":
        return ALPHA
    if name == "Common":
        return ((0, 0x40), (0x5B, 0x60), (0x7B, 0x7F))
    if name in _SCRIPTS_BEYOND_ASCII.split():
        return ()
    if name not in _CATEGORIES.split():
        raise PatternError("invalid character class range")
    return tuple((code, code) for code in range(0x80) if unicodedata.category(chr(code)).startswith(name))
