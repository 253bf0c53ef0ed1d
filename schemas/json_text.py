"""Parses the JSON of schemas, with limits on size and depth, and prints JSON as Java's Jackson library does.

The output must match Jackson's, because registries compare schemas as text.
"""

from __future__ import annotations

import json
import math
import re
import struct
from collections.abc import Callable
from decimal import Decimal
from itertools import accumulate
from typing import Any, NoReturn, Self

import msgspec

from schemas.errors import InvalidSchemaError, shown
from schemas.limits import MAX_CONTAINERS, MAX_DEPTH, LimitExceededError, check_depth

# It also matches a string without an end, so that no text is scanned twice.
_STRING = r'"(?:[^"\\]++|\\.)*+"?'
_ALL_BUT_BRACKETS = re.compile(rf'{_STRING}|[^\[\]{{}}"]++', re.DOTALL)
_STRING_OR_COMMENT = re.compile(rf"({_STRING})|//[^\n]*+|/\*.*?(?:\*/|\Z)", re.DOTALL)
_ESCAPE = re.compile(r"\\\\|\\u(00[0-9a-f]{2})")
_SINGLE = struct.Struct("<f")
SINGLE_OVERFLOW = 2.0**128 - 2.0**103
"""The smallest magnitude that rounds to infinity as a 32-bit float."""
_STEPS = {"{": 1, "[": 1, "}": -1, "]": -1}


class Number(float):
    """A float that also stores the exact text to print for it."""

    __slots__ = ("digits",)
    digits: str

    def __new__(cls, digits: str) -> Self:
        number = super().__new__(cls, digits)
        number.digits = digits
        return number


def java_double(value: float | str) -> Number:
    """Returns a number that prints as Java's `Double.toString` would print `value`."""
    value = float(value)
    if not math.isfinite(value):
        return Number(name_of_non_finite(value))
    if value == 0 or 1e-3 <= abs(value) < 1e7:
        return Number(repr(value))
    mantissa, exponent = f"{Decimal(repr(value)).normalize():E}".split("E")
    return Number(f"{mantissa if '.' in mantissa else mantissa + '.0'}E{int(exponent)}")


def java_decimal(digits: str) -> Number:
    """Returns a number that prints as Java's `BigDecimal.toString` would: with all its digits, and never as -0."""
    number = Decimal(digits)
    return Number(str(number if number else number.copy_abs()))


def name_of_non_finite(value: float) -> str:
    return "NaN" if math.isnan(value) else "Infinity" if value > 0 else "-Infinity"


def shortest_float(value: float) -> float:
    """Returns the shortest decimal that rounds to the same 32-bit float as `value`: 0.1, not 0.10000000149011612."""
    try:
        bits = _SINGLE.pack(value)
    except OverflowError:
        return value
    (exact,) = _SINGLE.unpack(bits)
    for layout in ("%.6g", "%.7g", "%.8g", "%.9g"):
        candidate = float(layout % exact)
        if abs(candidate) < SINGLE_OVERFLOW and _SINGLE.pack(candidate) == bits:
            return candidate
    return value


def without_comments(text: str) -> str:
    """Replaces comments with spaces, so that line and column numbers are preserved."""
    if "//" not in text and "/*" not in text:
        return text
    return _STRING_OR_COMMENT.sub(lambda found: found[1] or re.sub(r"[^\n]", " ", found[0]), text)


def check_nesting(text: str, subject: str, max_containers: int) -> None:
    if text.count("{") + text.count("[") <= MAX_DEPTH:
        return
    brackets = _ALL_BUT_BRACKETS.sub("", text)
    check_depth(max(accumulate(map(_STEPS.__getitem__, brackets)), default=0), subject)
    if len(brackets) > 2 * max_containers:
        raise LimitExceededError(f"The {subject} has more than the limit of {max_containers:,} objects and arrays.")


def load(text: str, fraction: Callable[[str], Number], non_finite: bool = False) -> Any:
    """Parses the JSON text of a schema.

    `fraction` converts the text of each non-integer number to a `Number`. The conversion differs between schema
    languages.
    """
    if not text.strip():
        raise InvalidSchemaError("The schema is empty.")
    check_nesting(text, "schema", MAX_CONTAINERS)
    try:
        return json.loads(text, parse_float=fraction, parse_constant=Number if non_finite else _refuse_constant)
    except json.JSONDecodeError as error:
        cause = error.msg.removesuffix(" at").removesuffix(" starting")
        raise InvalidSchemaError(
            f"The schema is not JSON: {cause[0].lower()}{cause[1:]} at line {error.lineno}, column {error.colno}."
        ) from None
    except InvalidSchemaError:
        raise
    except ValueError, ArithmeticError:
        raise InvalidSchemaError("The schema has a number with too many digits.") from None


def _refuse_constant(name: str) -> NoReturn:
    raise InvalidSchemaError(f"The schema is not JSON: {name} needs quotes.")


def _digits(number: Number) -> object:
    return msgspec.Raw(number.digits) if number.digits[-1].isdigit() else number.digits


_ENCODER = msgspec.json.Encoder(enc_hook=_digits)


def dump(value: Any) -> str:
    try:
        text = _ENCODER.encode(value).decode()
    except UnicodeEncodeError as error:
        raise InvalidSchemaError(f"The schema has half of a surrogate pair in {shown(error.object)}.") from None
    if "\\u00" not in text:
        return text
    return _ESCAPE.sub(lambda found: f"\\u{found[1].upper()}" if found[1] else found[0], text)


def with_sorted_keys(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: with_sorted_keys(value[key]) for key in sorted(value, key=java_order)}
    return [with_sorted_keys(each) for each in value] if isinstance(value, list) else value


def java_order(text: str) -> bytes:
    return text.encode("utf-16-be", "surrogatepass")
