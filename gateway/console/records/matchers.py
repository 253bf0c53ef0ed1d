"""The three ways to search in bytes: by a text, a regular expression, or a field of JSON. Pure.

Each can also rule out a whole batch by its encoded records, which is many times faster than decoding them.
"""

from __future__ import annotations

import math
import operator
import re
from collections.abc import Callable
from itertools import takewhile
from typing import Any, Final, Protocol

import msgspec

from client.errors import ClientError
from client.packages import install_command

PROGRAM_MAX: Final = 5000
"""The largest RE2 program, which bounds the steps per byte."""
_CONDITION: Final = re.compile(r"([^=<>!]+)(!=|<=|>=|==?|<|>)(.*)", re.DOTALL)
_ORDERS: Final[dict[str, Callable[[float, float], bool]]] = {
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
_NUMBERS: Final = (int, float)
DEPTH_MAX: Final = 8
_PIECE: Final = re.compile(
    r"(?P<place>[$^]|\\[bBAz])|\\Q.*?(?:\\E|\Z)|\\[pP]\{[^}]*\}|\\.|\[\^?+\]?+(?:\[:\^?[a-z]+:\]|\\.|[^\]])*+\]",
    re.DOTALL,
)
"""Matches a pattern's anchors, and the constructs in which the same characters mean something else."""


class Matcher(Protocol):
    def may_be_in(self, payload: bytes) -> bool:
        """Returns False only if no part of these bytes can match."""

    def matches(self, data: bytes) -> bool: ...


class Text:
    """Finds a text, ignoring case."""

    def __init__(self, text: str) -> None:
        self._wanted = text.encode(errors="surrogateescape").lower()
        self._has_case = self._wanted != self._wanted.upper()

    def matches(self, data: bytes) -> bool:
        return self._wanted in (data.lower() if self._has_case else data)

    may_be_in = matches


class Expression:
    """Finds a regular expression with RE2, which takes linear time for every pattern."""

    def __init__(self, pattern: str) -> None:
        self._exact = _compile(pattern)
        # In a batch a value is surrounded by other bytes, so anchors such as `^` must match everywhere.
        self._loose = _compile(_PIECE.sub(lambda found: "(?:)" if found["place"] else found[0], pattern))

    def may_be_in(self, payload: bytes) -> bool:
        return self._loose.search(payload) is not None

    def matches(self, data: bytes) -> bool:
        return self._exact.search(data) is not None


def text_matcher(text: str) -> Matcher:
    """`bytes.lower` handles only ASCII, so RE2 finds texts with other letters."""
    others = "".join(each for each in text if not each.isascii())
    if others.lower() == others.upper() or _re2() is None:
        return Text(text)
    return Expression("(?i)" + "".join(f"\\x{{{ord(each):x}}}" for each in text))


def _re2() -> Any:
    try:
        import re2
    except ImportError:  # It has no wheel for musl.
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


class Field:
    """Compares a field of JSON with something: `customer.city=Berlin`, `items.0.price>=10`."""

    def __init__(self, condition: str) -> None:
        found = _CONDITION.fullmatch(condition)
        if found is None or not found[1].strip():
            raise ClientError(f"{condition!r} names no field: write it as customer.city=Berlin, or total>10")
        self._path = found[1].strip().removeprefix("$").removeprefix(".").split(".")
        self._sign, wanted = found[2], found[3].strip()
        is_quoted = len(wanted) > 1 and wanted[0] == wanted[-1] == '"'
        self._wanted = wanted[1:-1] if is_quoted else wanted
        self._number = None if is_quoted else _number(wanted)
        if self._sign in _ORDERS and self._number is None:
            raise ClientError(f"{wanted!r} is not a number, and {self._sign} compares numbers")
        is_literal = self._sign in ("=", "==") and self._number is None
        needed = [self._wanted] * is_literal + [name for name in self._path if not name.isdecimal()][-1:]
        self._decode, self._pick, self._rest = _field_decoder(self._path)
        self._order = _ORDERS.get(self._sign)
        self._needed = [each.encode() for each in needed if _is_plain(each)]

    def may_be_in(self, payload: bytes) -> bool:
        return all(each in payload for each in self._needed)

    def matches(self, data: bytes) -> bool:
        if not data or data[0] not in b"{[ \t\r\n":
            return False
        try:
            found = self._pick(self._decode(data))
            if self._rest:
                found = _at(found, self._rest)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError, LookupError):
            return False
        if self._order is not None:
            return type(found) in _NUMBERS and self._number is not None and self._order(found, self._number)
        return self._equals(found) != (self._sign == "!=")

    def _equals(self, found: Any) -> bool:
        if isinstance(found, str):
            return found == self._wanted
        if type(found) in _NUMBERS:
            return bool(found == self._number)
        return msgspec.json.encode(found).decode() == self._wanted


def _field_decoder(path: list[str]) -> tuple[Callable[[bytes], Any], Callable[[Any], Any], list[str]]:
    """Returns a decoder that skips all fields beside the path's first names, a function that takes the value of these
    from its result, and the rest of the path."""
    names = list(takewhile(lambda name: _is_plain(name) and not name.isdecimal(), path[:DEPTH_MAX]))
    kind: Any = Any
    for name in reversed(names):
        kind = msgspec.defstruct("Step", [("on", kind)], rename={"on": name}, gc=False)
    pick = operator.attrgetter(".".join(["on"] * len(names))) if names else lambda value: value
    return msgspec.json.Decoder(kind).decode, pick, path[len(names) :]


def _number(text: str) -> float | None:
    """Whole numbers stay exact, because ids are often too long for a float."""
    try:
        return int(text)
    except ValueError:
        try:
            return float(text) if math.isfinite(float(text)) else None
        except ValueError:
            return None


def _is_plain(text: str) -> bool:
    """Returns whether JSON encodes a text without escapes."""
    return text.isascii() and text.replace("_", "a").replace("-", "a").replace(" ", "a").isalnum()


def _at(value: Any, path: list[str]) -> Any:
    """Raises LookupError where there is no such field."""
    for name in path:
        if isinstance(value, dict):
            value = value[name]
        elif isinstance(value, list) and name.isdecimal():
            value = value[int(name)]
        else:
            raise LookupError
    return value
