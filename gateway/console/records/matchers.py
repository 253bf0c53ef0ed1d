"""Searches bytes for a text or a regular expression. Searching by JSON fields is in `conditions.py`. Pure.

Each matcher can also check a batch's undecoded bytes to rule out the whole batch. This check is many times faster than
decoding the batch's records.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import chain
from typing import Any, Final, Protocol

from admin.json_escapes import escape_pattern, unescaped_forms
from client.errors import ClientError
from common.packages import install_command

PROGRAM_MAX: Final = 5000
"""The size limit of a compiled RE2 regular expression. This bounds the work per byte of searched data."""
_PIECE: Final = re.compile(
    r"(?P<place>[$^]|\\[bBAz])|\\Q.*?(?:\\E|\Z)|\\[pP]\{[^}]*\}|\\.|\[\^?+\]?+(?:\[:\^?[a-z]+:\]|\\.|[^\]])*+\]",
    re.DOTALL,
)
"""Finds the anchors in a regex, such as `^` and `$`.

It also matches escapes and character classes, so that a `^` or `$` inside them is not mistaken for an anchor.
"""


class Matcher(Protocol):
    def may_be_in(self, payload: bytes) -> bool:
        """Whether a batch's encoded records may contain a match. False means that no record can match."""

    def matches(self, data: bytes) -> bool: ...


class Text:
    """A matcher that searches for a plain text, ignoring case."""

    def __init__(self, text: str) -> None:
        self._wanted = text.encode(errors="surrogateescape").lower()
        self._has_case = self._wanted != self._wanted.upper()

    def matches(self, data: bytes) -> bool:
        return self._wanted in (data.lower() if self._has_case else data)

    may_be_in = matches


class Expression:
    """A matcher that searches for a regular expression. It uses RE2, which takes linear time for every pattern."""

    def __init__(self, pattern: str) -> None:
        self._exact = _compile(pattern)
        # In a batch a value is surrounded by other bytes, so anchors such as `^` must match everywhere.
        self._loose = _compile(_PIECE.sub(lambda found: "(?:)" if found["place"] else found[0], pattern))

    def may_be_in(self, payload: bytes) -> bool:
        return self._loose.search(payload) is not None

    def matches(self, data: bytes) -> bool:
        return self._exact.search(data) is not None


class UnescapingMatcher:
    """A matcher that first searches the stored bytes, and then searches them again with JSON escapes resolved."""

    def __init__(self, matcher: Matcher, escapes: re.Pattern[bytes]) -> None:
        """Wraps `matcher`.

        `escapes` is a regex for the JSON escapes that could hide a match. Data is unescaped and searched a second time
        only if it contains such an escape.
        """
        self._matcher = matcher
        self._find_escape = escapes.search

    def may_be_in(self, payload: bytes) -> bool:
        # A batch cannot be decoded as a whole, because the length before a value may be the byte of a backslash.
        return self._matcher.may_be_in(payload) or self._find_escape(payload) is not None

    def matches(self, data: bytes) -> bool:
        matches = self._matcher.matches
        return matches(data) or (self._find_escape(data) is not None and any(map(matches, unescaped_forms([data]))))

    def may_be_among(self, values: Sequence[bytes]) -> bool:
        """Whether any of `values` may match the search.

        All values are unescaped together, which is several times faster than unescaping them one by one.
        """
        return any(map(self._matcher.may_be_in, chain([b"\0".join(values)], unescaped_forms(values))))


def expression_matcher(pattern: str) -> Matcher:
    return UnescapingMatcher(Expression(pattern), escape_pattern())


def text_matcher(text: str) -> Matcher:
    return UnescapingMatcher(_literal_matcher(text), escape_pattern(text))


def _literal_matcher(text: str) -> Matcher:
    """Returns a case-insensitive matcher for a text.

    A text with non-ASCII letters is matched with RE2, because `bytes.lower` converts only ASCII.
    """
    others = "".join(each for each in text if not each.isascii())
    if others.lower() == others.upper() or _re2() is None:
        return Text(text)
    return Expression("(?i)" + "".join(f"\\x{{{ord(each):x}}}" for each in text))


def _re2() -> Any:
    try:
        import re2
    except ImportError:  # It has no wheel for musl and older Macs.
        return None
    return re2


def _compile(pattern: str) -> Any:
    re2 = _re2()
    if re2 is None:
        raise ClientError(f"Regular expressions need a package: `{install_command('google-re2')}`")
    options = re2.Options()
    options.log_errors, options.never_capture, options.max_mem = False, True, 2 << 20
    try:
        compiled = re2.compile(pattern.encode(errors="replace"), options)
    except re2.error as error:
        cause = error.args[0].decode(errors="replace") if isinstance(error.args[0], bytes) else error
        raise ClientError(f"RE2 cannot use this expression: {cause}. It has no look-around and no \\1") from None
    finally:
        re2.purge()  # Its cache would keep megabytes for each pattern.
    if compiled.programsize > PROGRAM_MAX:
        raise ClientError("This expression is too large: use smaller counts in {…}")
    return compiled
