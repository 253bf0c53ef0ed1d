"""Searches records by JSON fields, as in `customer.city=Berlin && (total>10 || items[0].qty>=2)`. Pure.

An ambiguous expression is rejected, because a wrong guess at its meaning would silently find nothing. Numbers are
compared exactly. A string that holds a number is compared as a number, because Avro decimals and Protobuf's 64-bit
integers are strings in JSON.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from itertools import takewhile
from typing import Any, Final, NamedTuple

import msgspec

from admin.json_escapes import escape_pattern
from client.errors import ClientError
from client.schemas.decoder import without_branch_names
from common.digits import is_digits
from gateway.console.records.json_paths import NOT_JSON, NUMBER, PATH, STRING, Path, parse_path, parse_string, values_at
from gateway.console.records.matchers import Matcher

DEPTH_MAX: Final = 8
"""The maximum nesting depth of parentheses in a search.

`_field_decoder` uses the same number as its limit on the steps of a JSON path.
"""
_ORDERS: Final[dict[str, Callable[[Any, Any], bool]]] = {
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}
_SIGN: Final = re.compile(r"!=|<=|>=|==?|<|>")
_QUOTED: Final = re.compile(rf"{STRING}|'[^']*'")
_JSON_TOKEN: Final = re.compile(rf"{STRING}|[][{{}}]")
_BARE: Final = re.compile(r"(?:(?!&&|\|\|).)*", re.DOTALL)
_BARE_IN_PARENTHESES: Final = re.compile(r"(?:(?!&&|\|\|)[^)])*")
_AMBIGUOUS: Final = re.compile(r"""^[=<>!~*"'(]|\*$|[\s&|,;].*[=<>]|\s(?:and|or|&|\|)(?:\s|$)""", re.I | re.DOTALL)
_TYPED_NUMBER: Final = re.compile(r"[+-]?(?:\d++\.?\d*|\.\d+)(?:[eE][+-]?\d{1,9})?", re.ASCII)
_EXACT: Final = msgspec.json.Decoder(float_hook=Decimal)
_CANONICAL: Final = msgspec.json.Encoder(decimal_format="number", order="sorted")


class Combination(NamedTuple):
    combine: Callable[[Iterable[bool]], bool]
    """How the operands' results are combined: `all` for && and `any` for ||."""
    operands: Sequence[Matcher]

    def may_be_in(self, payload: bytes) -> bool:
        return self.combine(each.may_be_in(payload) for each in self.operands)

    def matches(self, data: bytes) -> bool:
        return self.combine(each.matches(data) for each in self.operands)


class Condition:
    """A search condition that compares one JSON field with a value. A record without the field never matches."""

    def __init__(self, path: Path, sign: str, wanted: str, *, is_quoted: bool) -> None:
        self._wanted, self._is_negated, self._order = wanted, sign == "!=", _ORDERS.get(sign)
        self._number: Decimal | int | None = None
        if not is_quoted and _TYPED_NUMBER.fullmatch(wanted):
            self._number = int(wanted) if is_digits(wanted) else Decimal(wanted)
        if self._order is not None and self._number is None:
            raise ClientError(f"{wanted!r} is not a number, and {sign} compares numbers")
        self._takes_strings = self._number is not None and bool(self._order or NUMBER.fullmatch(wanted))
        self._json = None if is_quoted else _canonical(wanted)
        self._decode, self._pick, self._rest = _field_decoder(path)
        is_literal = sign in ("=", "==") and self._number is None
        needed = [wanted] * is_literal + [name for name in path if name and not name.isdecimal()][-1:]
        self._needed = [each.encode() for each in needed if _is_plain(each)]
        self._escapes = escape_pattern(b"".join(self._needed).decode())

    def may_be_in(self, payload: bytes) -> bool:
        return all(each in payload for each in self._needed) or self._escapes.search(payload) is not None

    def matches(self, data: bytes) -> bool:
        if not data or data[0] not in b"{[ \t\r\n":
            return False  # An exception for every plain key would double the time of a search.
        try:
            found = self._pick(self._decode(data))
            if not self._rest:
                return self._accepts(found)
            if any(map(self._accepts, values_at(found, self._rest))):
                return True
        except NOT_JSON:
            pass
        return type(data) is not bytes and self.matches(without_branch_names(data) or b"")

    def _accepts(self, found: Any) -> bool:
        kind = type(found)
        if kind is str and self._takes_strings and NUMBER.fullmatch(found):
            found, kind = Decimal(found), Decimal
        is_number = kind is Decimal or kind is int
        if self._order is not None:
            return is_number and self._order(found, self._number)
        if is_number or kind is str:
            return bool(found == (self._number if is_number else self._wanted)) != self._is_negated
        return (_CANONICAL.encode(found) == self._json) != self._is_negated


class _Presence(Condition):
    """Matches the records that have a field, whatever its value."""

    def __init__(self, path: Path) -> None:
        super().__init__(path, "!=", "", is_quoted=True)

    def _accepts(self, found: Any) -> bool:
        return True


def list_fields(text: str) -> dict[str, Matcher]:
    """Returns each field that a search names, with a matcher for the records that have it. Raises ClientError."""
    parser = _Parser(text)
    parser.parse()
    return {name: _Presence(parse_path(name)) for name in parser.fields}


def parse_conditions(text: str) -> Matcher:
    """Parses a search by JSON fields, in which `&&` binds more tightly than `||`. Raises ClientError."""
    return _Parser(text).parse()


class _Parser:
    def __init__(self, text: str) -> None:
        self._rest = text.strip()
        self._depth = 0
        self.fields: list[str] = []

    def parse(self) -> Matcher:
        matcher = self._alternatives()
        if self._rest:
            raise ClientError(f"{self._rest!r} is not understood: join conditions with && or ||")
        return matcher

    def _alternatives(self) -> Matcher:
        return self._joined("||", any, lambda: self._joined("&&", all, self._operand))

    def _joined(self, sign: str, combine: Callable[[Iterable[bool]], bool], operand: Callable[[], Matcher]) -> Matcher:
        operands = [operand()]
        while self._skip(sign):
            operands.append(operand())
        return Combination(combine, operands) if operands[1:] else operands[0]

    def _operand(self) -> Matcher:
        if not self._skip("("):
            return self._condition()
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise ClientError(f"A search can have at most {DEPTH_MAX} levels of parentheses")
        matcher = self._alternatives()
        if not self._skip(")"):
            raise ClientError(f"A ) is missing {f'before {self._rest!r}' if self._rest else 'at the end'}")
        self._depth -= 1
        return matcher

    def _condition(self) -> Condition:
        text = self._rest
        path, sign = self._take(PATH), self._take(_SIGN)
        if not path or not sign:
            what = f"{text!r} is not a field with a comparison" if text else "A condition is missing at the end"
            raise ClientError(f"{what}: write it as customer.city=Berlin, or items[0].qty>10")
        if {"not", "and", "or"} & {*path.lower().split()[:-1]} and '"' not in path:
            raise ClientError(f'{path!r} is not understood: write &&, || or !=, or a field\'s name as ["{path}"]')
        if quoted := self._take(_QUOTED):
            wanted = parse_string(quoted) if quoted[0] == '"' else quoted[1:-1]
        else:
            wanted = self._container() if self._rest.startswith(("{", "[")) else self._bare_value()
        self.fields.append(path)
        return Condition(parse_path(path), sign, wanted, is_quoted=bool(quoted))

    def _container(self) -> str:
        depth, end = 0, len(self._rest)
        for token in _JSON_TOKEN.finditer(self._rest):
            if token[0] in "[{":
                depth += 1
            elif token[0] in "]}":
                depth -= 1
            if not depth:
                end = token.end()
                break
        text = self._rest[:end]
        if _canonical(text) is None:
            raise ClientError(f"{text!r} is not JSON: put it in quotes if it is a string")
        self._skip(text)
        return text

    def _bare_value(self) -> str:
        text = self._take(_BARE_IN_PARENTHESES if self._depth else _BARE).strip()
        if _AMBIGUOUS.search(text) or text.count("(") != text.count(")"):
            raise ClientError(
                f"{text!r} is not understood: put it in quotes if it is a string. Conditions use =, !=, <, <=, > or "
                ">=, and are joined with && or ||"
            )
        return text

    def _take(self, pattern: re.Pattern[str]) -> str:
        found = pattern.match(self._rest)
        text = found[0] if found else ""
        self._skip(text)
        return text

    def _skip(self, text: str) -> bool:
        is_next = self._rest.startswith(text)
        self._rest = self._rest.removeprefix(text).lstrip()
        return is_next


def _canonical(text: str) -> bytes | None:
    try:
        return _CANONICAL.encode(_EXACT.decode(text))
    except NOT_JSON:
        return None


def _field_decoder(path: Path) -> tuple[Callable[[bytes], Any], Callable[[Any], Any], Path]:
    """Builds a fast JSON decoder that skips all fields except those on `path`.

    Returns (decode, pick, rest). `pick(decode(data))` follows the path's leading field names, and `rest` has the steps
    that the caller must still follow. For `order.items[0].qty`, `pick` gives the array `order.items`, and `rest` is
    `[0].qty`.
    """
    steps = [name or "" for name in path[:DEPTH_MAX]]
    names = list(takewhile(lambda name: _is_plain(name) and not name.isdecimal(), steps))
    kind: Any = Any
    for name in reversed(names):
        kind = msgspec.defstruct("Step", [("on", kind)], rename={"on": name}, gc=False)
    pick = operator.attrgetter(".".join(["on"] * len(names))) if names else lambda value: value
    return msgspec.json.Decoder(kind, float_hook=Decimal).decode, pick, path[len(names) :]


def _is_plain(text: str) -> bool:
    """Returns whether JSON writers normally encode a text without escapes."""
    return text.isascii() and text.replace("_", "a").replace("-", "a").replace(" ", "a").isalnum()
