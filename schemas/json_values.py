"""Reads and writes record values as JSON without losing digits: a number with a fraction or an exponent becomes a
Decimal.
"""

from __future__ import annotations

import json
import struct
from collections import Counter
from decimal import Decimal
from typing import Any, NoReturn

import msgspec

from schemas.errors import InvalidValueError, MismatchError, NotJsonError, shown
from schemas.json_text import SINGLE_OVERFLOW, Number, shortest_float

MAX_DIGITS = 1_000
"""The limit on a number's digits, and on its exponent.

A limit is needed because the time to convert a number grows with the square of its length.
"""

NON_FINITE = ("NaN", "Infinity", "-Infinity")
_FLOAT_LIMITS = {"float": (SINGLE_OVERFLOW, 2.0**-150), "double": (float("inf"), 0.0)}
"""The limits of the types `float` and `double`, each as a pair (too large, too small).

A number rounds to infinity if its magnitude is at least the first limit. It rounds to zero if its magnitude is at most
the second limit.
"""

_ENCODER = msgspec.json.Encoder(decimal_format="number")
_WITH_DIGITS = msgspec.json.Decoder(float_hook=msgspec.Raw)


def parse_number(text: str) -> Decimal:
    """Parses a number as a Decimal. Raises InvalidValueError if the text's length or the number's exponent exceeds
    `MAX_DIGITS`.
    """
    try:
        number = Decimal(text)
        if len(text) <= MAX_DIGITS and abs(number.adjusted()) <= MAX_DIGITS:
            return number
    except ArithmeticError:
        pass
    raise InvalidValueError(f"The value has a number beyond the limit of {MAX_DIGITS:,} digits.")


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        [(name, _)] = Counter(name for name, _ in pairs).most_common(1)
        raise InvalidValueError(f"The field {shown(name)} is given twice.")
    return found


def _refuse_constant(name: str) -> NoReturn:
    raise NotJsonError(f"{name} needs quotes")


_DECODER = json.JSONDecoder(parse_float=parse_number, object_pairs_hook=_object, parse_constant=_refuse_constant)


def load(text: bytes) -> Any:
    """Parses a JSON value. A number with a fraction or an exponent becomes a Decimal.

    Raises NotJsonError for invalid JSON, and InvalidValueError for a repeated key or a number that breaks the
    `MAX_DIGITS` limit.
    """
    try:
        return _DECODER.decode(text.decode())
    except json.JSONDecodeError as error:
        cause = error.msg.removesuffix(" at")
        raise NotJsonError(f"{cause[0].lower()}{cause[1:]} at character {error.pos + 1}") from None
    except UnicodeDecodeError as error:
        raise NotJsonError(f"byte {error.start + 1} is not UTF-8") from None
    except RecursionError:
        raise InvalidValueError("The nesting is deeper than the limit of Python's stack.") from None
    except InvalidValueError:
        raise
    except ValueError:
        raise InvalidValueError("The value has an integer with too many digits.") from None


def _float_if_exact(text: str) -> float | Decimal:
    number, nearest = parse_number(text), float(text)
    return nearest if exact(nearest) == number else number


def load_plain(text: bytes) -> Any:
    """Parses valid JSON as `json.loads` does, except that a number which would lose digits as a float becomes a
    Decimal.
    """
    return msgspec.json.Decoder(float_hook=_float_if_exact).decode(text)


def dump(value: Any) -> bytes:
    """Serializes a value as JSON, with Decimals as numbers. Raises InvalidValueError if that is not possible."""
    try:
        return _ENCODER.encode(value)
    except (UnicodeError, TypeError) as error:
        raise InvalidValueError(f"The value is not JSON: {error}.") from None


def compact(text: bytes) -> bytes:
    """Removes whitespace and needless escapes from JSON. Numbers stay as written. Raises NotJsonError."""
    try:
        if b"\\" in text:
            return _ENCODER.encode(_WITH_DIGITS.decode(text))
        return msgspec.json.format(text.decode(), indent=-1).encode()
    except (msgspec.DecodeError, UnicodeError) as error:
        raise NotJsonError(str(error)) from None


def is_number(value: Any) -> bool:
    return isinstance(value, int | float | Decimal) and not isinstance(value, bool)


def exact(number: float | Decimal) -> int | Decimal:
    """Converts a float to the Decimal with the same printed digits. Other numbers are returned unchanged.

    For example, 0.1 becomes Decimal("0.1"), although the float's binary value is slightly larger.
    """
    if not isinstance(number, float):
        return number
    is_written = isinstance(number, Number) and len(number.digits) <= MAX_DIGITS
    return Decimal(number.digits if is_written else float.__repr__(number))  # type: ignore[attr-defined]


def as_integer(value: Any) -> int | None:
    """Returns the value as an int if it is a whole number, and otherwise None. JSON does not distinguish 1 from 1.0."""
    if type(value) is int:
        return value
    if isinstance(value, Decimal):
        is_whole = value.is_finite() and value.adjusted() <= MAX_DIGITS and value == value.to_integral_value()
        return int(value) if is_whole else None
    # A larger float may have been rounded already.
    return int(value) if isinstance(value, float) and value.is_integer() and abs(value) <= 2**53 else None


def as_float(value: float | Decimal, kind: str) -> float:
    """Converts a JSON number to a float, for a schema field whose type (`kind`) is "float" or "double".

    Raises MismatchError if the number is too large for that type, or so small that it would become zero. An integer is
    also rejected if it would lose digits.
    """
    try:
        number = float(value)
    except OverflowError:
        number = float("inf")
    too_large, too_small = _FLOAT_LIMITS[kind]
    if abs(number) >= too_large and (abs(number) < float("inf") or not isinstance(value, float)):
        raise MismatchError(f"is too large for a {kind}", value)
    if abs(number) <= too_small and value != 0:
        raise MismatchError(f"is too small for a {kind}", value)
    if type(value) is int and abs(value) > 2**24 and not keeps_digits(value, kind):
        raise MismatchError(f"has more digits than a {kind} keeps", value)
    return number


def keeps_digits(value: float | Decimal, kind: str) -> bool:
    """Whether a number looks unchanged after it is stored as the type `kind`, which is "float" or "double".

    The stored number must either be exactly equal, or print with the same digits. For example, 0.1 has no exact binary
    form, but still prints as 0.1.
    """
    number = float(value)
    if kind == "float":
        printed = shortest_float(number)
        return exact(printed) == exact(value) or (abs(number) < _FLOAT_LIMITS[kind][0] and _as_single(number) == value)
    return number == value or exact(number) == value


def _as_single(number: float) -> float:
    return float(struct.unpack("f", struct.pack("f", number))[0])
