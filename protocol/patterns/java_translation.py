"""Translates an operator's regular expression from Java's syntax to Python's, for rules that need capturing groups.

The two syntaxes look alike, but read some patterns differently: in Python, `\\w` matches all letters of Unicode, and
`[a-z&&[^x]]` is no intersection. The rules turn certificates and Kerberos principals into user names, so whatever is
not known to mean the same is refused.

Python's engine backtracks. Patterns from clients therefore go to `pattern.py` instead.
"""

from __future__ import annotations

import re
from typing import Final

from protocol.patterns.java_syntax import ANY, JavaParser
from protocol.patterns.syntax import CODE_MAX, Chars, PatternError, one

_END: Final = r"(?=(?:\r\n|[\n\r\x85\u2028\u2029])?\Z)"
"""Java's `$` also matches before a final line terminator."""
_ANCHORS: Final = {"^": r"\A", "$": _END, r"\A": r"\A", r"\Z": _END, r"\z": r"\Z", r"\b": r"\b", r"\B": r"\B"}
_EVERYTHING: Final = Chars(((0, CODE_MAX),))
_UNNAMED_GROUP: Final = re.compile(r"\((?!\?)|\(\?(?:[=!>]|<[=!])")
_NAMED_GROUP: Final = re.compile(r"\(\?<([A-Za-z][A-Za-z0-9]*)>")
_FLAGS: Final = re.compile(r"\(\?([is]*)(?:-([is]*))?([:)])")
_REPETITION: Final = re.compile(r"(?:[*+?]|\{[0-9]+(?:,[0-9]*)?\})[?+]?")
_NUMBERED_REFERENCE: Final = re.compile(r"\\([1-9])(?![0-9])")
_NAMED_REFERENCE: Final = re.compile(r"\\k<([A-Za-z][A-Za-z0-9]*)>")
_QUOTATION: Final = re.compile(r"\\Q(.*?)(?:\\E|\Z)", re.DOTALL)


def compile_java_pattern(text: str) -> re.Pattern[str]:
    """Compiles a pattern in Java's syntax. Raises PatternError if it is invalid or unsupported."""
    try:
        return re.compile(_Translator(text).translate(), re.ASCII)
    except re.error as error:
        raise PatternError(f"pattern {text!r}: {error.msg}") from None
    except OverflowError, RecursionError:
        raise PatternError(f"pattern {text!r}: it is too large") from None


class _Translator(JavaParser):
    def __init__(self, text: str) -> None:
        super().__init__(text)
        self._flags: list[frozenset[str]] = [frozenset()]
        """The flags of the pattern and of each open group. In Java, `(?i)` applies up to the end of its group."""

    def translate(self) -> str:
        parts = []
        while self._peek():
            parts.append(self._translate_token())
        return "".join(parts)

    def _take_match(self, token: re.Pattern[str]) -> re.Match[str] | None:
        found = token.match(self._text, self._position)
        if found is not None:
            self._position = found.end()
        return found

    def _translate_token(self) -> str:
        if self._peek() == "(":
            return self._open_group()
        if self._take_if(")"):
            if len(self._flags) == 1:
                raise self._error("there is a ')' without its '('")
            self._flags.pop()
            return ")"
        if self._take_if("|"):
            return "|"
        for anchor, translated in _ANCHORS.items():
            if self._take_if(anchor):
                return translated
        if found := self._take_match(_REPETITION):
            return found[0]
        if found := self._take_match(_NUMBERED_REFERENCE):
            return self._with_flags(found[0])
        if found := self._take_match(_NAMED_REFERENCE):
            return self._with_flags(f"(?P={found[1]})")
        if found := self._take_match(_QUOTATION):
            return "".join(self._format(one(char)) for char in found[1])
        if self._take_if("."):
            return self._format(_EVERYTHING if "s" in self._flags[-1] else ANY)
        chars = self._atom()
        assert isinstance(chars, Chars)
        return self._format(chars)

    def _open_group(self) -> str:
        flags = self._flags[-1]
        if found := self._take_match(_FLAGS):
            flags = flags.union(found[1]).difference(found[2] or "")
            if found[3] == ")":
                self._flags[-1] = flags
                return "(?:)"  # A repetition that follows must not apply to what came before the flags.
            opening = "(?:"
        elif found := self._take_match(_NAMED_GROUP):
            opening = f"(?P<{found[1]}>"
        elif found := self._take_match(_UNNAMED_GROUP):
            opening = found[0]
        else:
            raise self._error("unsupported group or flag (a named group is (?<name>...), and the flags are i and s)")
        self._flags.append(flags)
        return opening

    def _format(self, chars: Chars) -> str:
        ranges = "".join(rf"\U{first:08x}-\U{last:08x}" for first, last in chars.ranges)
        return self._with_flags(f"[^{ranges}]" if chars.is_negated else f"[{ranges}]")

    def _with_flags(self, token: str) -> str:
        return f"(?i:{token})" if "i" in self._flags[-1] else f"(?:{token})"
