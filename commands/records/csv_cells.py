"""Converts the text of a CSV cell to the JSON value of a field type.

Numbers and dates have regional forms, so a cell such as `1,234` or `01/02/2026` can be ambiguous. A command line option
can say how to read such a cell. Without the option, the notation is inferred from the file's unambiguous cells. If the
notation cannot be inferred, the cell is rejected.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from datetime import UTC, date, datetime, time, tzinfo
from decimal import Decimal
from typing import Any, Final

from schemas import InvalidValueError, json_values
from schemas.field_types import CONTAINERS, FRACTIONS, INTEGERS, TIMES, FieldType, Kind

OMITTED: Final[Any] = object()
"""The sentinel for a cell whose field is left out of the record. Such a field gets its default value."""
NUMBERS: Final = INTEGERS | FRACTIONS
TEXTS: Final = frozenset({Kind.STRING, Kind.BYTES})

NULL_MARKERS: Final = ("NULL", "\\N", "NA", "null")
"""The cell texts that databases and R write for null."""
_JSON_MESSAGES: Final = ("google.protobuf.Struct", "google.protobuf.ListValue", "google.protobuf.Any")
_R_POWER_OF_TEN: Final = re.compile(r"-?[1-9]e\+\d\d", re.ASCII)
"""Matches round integers as the R language writes them to a CSV file, such as 1e+05 for 100000.

An integer cell with an exponent is normally rejected, because a spreadsheet may have rounded it. R's numbers are exact,
so they are accepted. R is recognized by its lowercase e, because spreadsheets write a capital E.
"""

_BOOLEANS: Final = {
    **dict.fromkeys(("true", "t", "yes", "y", "1"), True),
    **dict.fromkeys(("false", "f", "no", "n", "0"), False),
}
_NON_FINITE: Final = {
    "nan": "NaN",
    "inf": "Infinity",
    "infinity": "Infinity",
    "-inf": "-Infinity",
    "-infinity": "-Infinity",
}
_NUMBER_FORMS: Final = {
    mark: re.compile(
        rf"[-+]?(?=[{mark}]?\d)(?:\d*|[1-9]\d{{0,2}}([{other} '\u2019\xa0\u202f])\d{{3}}(?:\1\d{{3}})*)"
        rf"(?:[{mark}]\d*)?(?:[eE][-+]?\d+)?",
        re.ASCII,
    )
    for mark, other in (".,", ",.")
}
"""The regular expression for a number, keyed by decimal mark (point or comma). Thousands separators are optional."""
_PLAIN_INTEGER: Final = re.compile(r"-?[1-9]\d{0,18}", re.ASCII)
_PLAIN_FRACTION: Final = re.compile(r"-?\d{1,30}\.\d{1,30}", re.ASCII)
_JSON_NUMBER: Final = re.compile(r"-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?", re.ASCII)
_YEAR_FIRST: Final = re.compile(r"(\d{4})(?:[-/.](\d\d?)[-/.](\d\d?)|(\d\d)(\d\d))(?:[T ]+(.+))?", re.ASCII)
_YEAR_LAST: Final = re.compile(r"(\d\d?)([-/.])(\d\d?)\2(\d{4})(?:,?[T ]+(.+))?", re.ASCII)
_CLOCK: Final = re.compile(
    r"(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?[ \u202f]?([AP]M)? ?(Z|UTC|[-+]\d\d(?::?\d\d)?)?", re.ASCII | re.I
)
_RFC_3339: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[-+]\d\d:\d\d)", re.ASCII)
_RFC_3339_TIME: Final = re.compile(r"\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[-+]\d\d:\d\d)", re.ASCII)
PLAUSIBLE_S: Final = range(315_532_800, 7_258_118_400)
"""The Unix times of the years 1980 to 2199, in seconds. A timestamp outside this range probably has the wrong unit."""


class CellError(ValueError):
    """Raised for a CSV cell that does not fit its type, or is ambiguous.

    The error message has no grammatical subject, as in `is not a date`, because the caller puts the cell's text before
    it.
    """


class Convention:
    """Tracks which of two notations, such as decimal point or comma, a CSV file uses for its numbers or its dates."""

    def __init__(self, chosen: str | None, readings: Callable[[str], dict[str, Any]], advice: str) -> None:
        self.chosen = chosen
        self._readings = readings
        self._advice = advice

    def read(self, text: str, later_cells: Callable[[], Iterable[str]], default: str | None = None) -> Any:
        """Parses a cell that can be written in several notations, such as with a decimal point or a decimal comma.

        All cells of a file must use the same notation. Unless an option has chosen the notation, the first cell that is
        valid in only one notation chooses it. An ambiguous cell such as `1,234` may come before that cell. The method
        then looks ahead through `later_cells`. If none of those cells shows the notation, `default` applies.

        Returns None if the text is not valid in any notation. Raises CellError if the cell stays ambiguous, or does not
        follow the file's notation.
        """
        found = self._readings(text)
        if len(set(found.values())) == 1 and len(found) > 1:
            return next(iter(found.values()))
        if found and self.chosen is None:
            if len(found) == 1:
                [self.chosen] = found
            else:
                shown = {name for cell in later_cells() if len(each := self._readings(cell)) == 1 for name in each}
                self.chosen = shown.pop() if len(shown) == 1 else None if shown else default
            if self.chosen is None:
                raise CellError(f"may be {' or '.join(map(str, found.values()))}: {self._advice}")
        if found and self.chosen not in found:
            raise CellError(f"is not written like the other cells, or as the options say ({self.chosen!r})")
        return found.get(self.chosen or "")


class CellParser:
    def __init__(
        self,
        later_cells: Callable[[frozenset[Kind]], Iterable[str]],
        delimiter: str,
        *,
        decimal_mark: str | None = None,
        date_order: str | None = None,
        zone: tzinfo | None = None,
    ) -> None:
        """Creates a parser for the cells of one CSV file.

        For an ambiguous cell such as `1,234`, the parser looks ahead by calling `later_cells` with a set of field
        kinds. `later_cells` must return the cells of those kinds from the current row onward.
        """
        self._later_cells = later_cells
        self._delimiter = delimiter
        self._numbers = Convention(decimal_mark, _number_readings, "give `--decimal-mark .` or `--decimal-mark ,`")
        self._dates = Convention(date_order, _date_readings, "give `--date-order dmy` or `--date-order mdy`")
        self._zone = zone

    def parse(self, cell: str, type_: FieldType) -> Any:
        """Converts a CSV cell to a JSON value of the given type. Raises CellError if the cell does not fit the type, or
        is ambiguous.
        """
        kind, text = type_.kind, cell.strip()
        if kind in TEXTS and cell:
            return cell
        if kind in NUMBERS and _PLAIN_INTEGER.fullmatch(text):
            return int(text)  # It reads the same in every notation.
        if kind in FRACTIONS and self._numbers.chosen == "." and _PLAIN_FRACTION.fullmatch(text):
            return Decimal(text)
        is_text = takes_any_text(type_)
        if not (cell if is_text else text):
            is_plain_any = kind is Kind.ANY and not (type_.is_optional or type_.number)
            is_string = is_text and not (type_.is_nullable or type_.is_optional)
            return "" if is_string or is_plain_any else null_of(type_)
        if text in NULL_MARKERS and not is_text and not _has_symbol(type_, text):
            if type_.is_required and not type_.is_nullable:
                raise CellError("stands for null, but the field needs a value")
            return null_of(type_)
        if kind in NUMBERS:
            return self._number(text, kind)
        if kind in TIMES:
            return self._time(text, type_)
        if kind is Kind.BOOLEAN:
            if text.lower() not in _BOOLEANS:
                raise CellError("is neither true nor false")
            return _BOOLEANS[text.lower()]
        if kind in CONTAINERS or type_.name in _JSON_MESSAGES or _is_json_for(text, type_):
            try:
                return json_values.load(text.encode())
            except InvalidValueError as error:
                raise CellError(f"must be JSON. {error}".rstrip(".")) from None
        return cell if is_text else text

    def _number(self, text: str, kind: Kind) -> Any:
        if kind in (Kind.FLOAT, Kind.DOUBLE) and text.lower() in _NON_FINITE:
            return _NON_FINITE[text.lower()]
        # Semicolons are the delimiter wherever a point separates thousands.
        takes_point = self._delimiter == "," or (self._delimiter != ";" and kind not in INTEGERS)
        default = "." if takes_point and "," not in text else None
        try:
            number = self._numbers.read(text, lambda: self._later_cells(NUMBERS), default)
        except InvalidValueError as error:
            raise CellError(f"is too long. {error}".rstrip(".")) from None
        if number is None:
            raise CellError("is not a number")
        if kind in INTEGERS and "e" in text.lower() and not _R_POWER_OF_TEN.fullmatch(text):
            raise CellError("has an exponent, so a spreadsheet may have rounded it: export the column as text")
        whole = json_values.as_integer(number)
        return (
            whole if whole is not None and (kind in INTEGERS or (number and not number.as_tuple().exponent)) else number
        )

    def _time(self, text: str, type_: FieldType) -> Any:
        kind = type_.kind
        if kind is Kind.TIME:
            clock, fraction = _clock(text)
            if type_.scale is None and _RFC_3339_TIME.fullmatch(text):
                return text
            return _with_fraction(clock.isoformat(), 8, fraction)
        if kind is not Kind.DATE and type_.scale and text.isascii() and text.isdigit() and len(text) != 8:
            if len(text) > 20 or int(text) // 10**type_.scale not in PLAUSIBLE_S:
                raise CellError("is a number in an unclear unit: write a time such as 2026-01-31T12:00:00Z")
            seconds, rest = divmod(int(text), 10**type_.scale)
            moment, fraction = datetime.fromtimestamp(seconds, UTC), str(rest).zfill(type_.scale)
            moment = moment if kind is Kind.TIMESTAMP else moment.replace(tzinfo=None)
            return _with_fraction(moment.isoformat(), 19, fraction)
        if kind is Kind.TIMESTAMP and type_.scale is None and _RFC_3339.fullmatch(text):
            return text  # JSON Schema stores the text itself.
        day, rest_of_text = self._day(text)
        clock, fraction = _clock(rest_of_text or "00:00")
        if kind is Kind.DATE:
            if clock.replace(tzinfo=None) != time() or fraction.strip("0"):
                raise CellError("has a time, but the field is a date")
            return day.isoformat()
        moment = datetime.combine(day, clock)
        if kind is Kind.TIMESTAMP and moment.tzinfo is None:
            moment = self._in_zone(moment)
        return _with_fraction(moment.isoformat(), 19, fraction)

    def _day(self, text: str) -> tuple[date, str | None]:
        """Parses the date at the start of `text`. Returns the date, and the remaining text if there is any."""
        if found := _YEAR_FIRST.fullmatch(text):
            day = _date(found[1], found[2] or found[4], found[3] or found[5])
        elif found := _YEAR_LAST.fullmatch(text):
            day = self._dates.read(text, lambda: self._later_cells(TIMES), "dmy" if found[2] == "." else None)
        if found is None or day is None:
            raise CellError("is not a date such as 2026-01-31")
        return day, found.groups()[-1]

    def _in_zone(self, moment: datetime) -> datetime:
        if self._zone is None:
            raise CellError("has no time zone: give one, as in `--time-zone UTC` or `--time-zone Europe/Paris`")
        earlier, later = (moment.replace(tzinfo=self._zone, fold=fold) for fold in (0, 1))
        if earlier.utcoffset() != later.utcoffset():
            raise CellError(f"occurs twice or never in {self._zone}, because the clocks change: add its offset")
        return earlier


def is_regional(cell: str) -> bool:
    """Returns whether a cell looks like a number with a comma, or like a date that does not begin with its year."""
    return bool(("," in cell and any(form.fullmatch(cell) for form in _NUMBER_FORMS.values())) or _date_readings(cell))


def takes_any_text(type_: FieldType) -> bool:
    if type_.kind is Kind.UNION:
        return any(map(takes_any_text, type_.members.values()))
    return type_.kind in (Kind.STRING, Kind.BYTES, Kind.ANY) and type_.name not in _JSON_MESSAGES


def _has_symbol(type_: FieldType, text: str) -> bool:
    branches = type_.members.values() if type_.kind is Kind.UNION else [type_]
    return any(text in each.symbols for each in branches)


def null_of(type_: FieldType) -> Any:
    """Returns the value for an empty or NULL cell: None if the field takes null, and otherwise OMITTED.

    Raises CellError if the field is required.
    """
    # A Protobuf `Value` would take null for a value of its own, rather than for a field that is not set.
    if type_.is_nullable and not (type_.kind is Kind.ANY and (type_.is_optional or type_.number)):
        return None
    if type_.is_required:
        raise CellError("is empty, and the field has no default")
    return OMITTED


def _is_json_for(text: str, type_: FieldType) -> bool:
    """Whether a CSV cell should be parsed as JSON instead of taken as a string.

    This can be true only if the type of the cell's field (`type_`) is a union, or allows any value.
    """
    if type_.kind not in (Kind.UNION, Kind.ANY):
        return False
    kinds = {each.kind for each in type_.members.values()}
    if _JSON_NUMBER.fullmatch(text):
        return bool(kinds & NUMBERS)
    return Kind.BOOLEAN in kinds if text in ("true", "false") else text.startswith(("{", "[")) and _is_json(text)


def _is_json(text: str) -> bool:
    try:
        json_values.load(text.encode())
    except InvalidValueError:
        return False
    return True


def _number_readings(text: str) -> dict[str, Decimal]:
    text = text.strip().replace("\u2212", "-")
    return {
        mark: json_values.parse_number(text.replace(found[1] or "_", "").replace(mark, "."))
        for mark, form in _NUMBER_FORMS.items()
        if (found := form.fullmatch(text))
    }


def _date_readings(text: str) -> dict[str, date]:
    found = _YEAR_LAST.fullmatch(text.strip())
    orders = {"dmy": (found[3], found[1]), "mdy": (found[1], found[3])} if found else {}
    return {order: day for order, parts in orders.items() if found and (day := _date(found[4], *parts))}


def _date(year: str, month: str, day: str) -> date | None:
    try:
        return date(int(year), int(month), int(day))
    except ValueError:
        return None


def _clock(text: str) -> tuple[time, str]:
    """Parses a time of day, such as `12:30:05.123456789`.

    Returns the time in whole seconds, and the digits after the decimal point. The digits are separate because Python's
    `time` holds only microseconds.
    """
    found = _CLOCK.fullmatch(text)
    try:
        if found is None or (found[5] and not 1 <= int(found[1]) <= 12):
            raise ValueError
        hour = int(found[1])
        if half_of_day := found[5]:
            hour %= 12
            if half_of_day.upper() == "PM":
                hour += 12
        zone = (found[6] or "").upper().replace("UTC", "Z")
        return time.fromisoformat(f"{hour:02}:{found[2]}:{found[3] or '00'}{zone}"), found[4] or ""
    except ValueError:
        raise CellError("has no time such as 12:00:00") from None


def _with_fraction(text: str, position: int, fraction: str) -> str:
    digits = fraction.rstrip("0")
    return f"{text[:position]}{'.' if digits else ''}{digits}{text[position:].replace('+00:00', 'Z')}"
