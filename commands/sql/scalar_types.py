"""Chooses a field's SQL type by examining its values.

This applies to numeric fields, and to the text fields of local files.
"""

from __future__ import annotations

from collections import Counter
from typing import Final

from commands.records.csv_cells import NULL_MARKERS
from commands.sql.fields import FieldCounter, FieldPath, is_few
from commands.sql.shapes import BIGINT, DOUBLE, HUGE, SMALL, TEXT, WIDE
from commands.sql.store import FIELDS
from commands.sql.syntax import quote

NUMERIC_TEXT: Final = r"regexp_full_match(x, ' *[-+]?[0-9][0-9.,]*([eE][-+]?[0-9]+)? *')"
REGIONAL_DATE: Final = "date"
NULL_MARKER: Final = f"x in ({', '.join(quote(each, chr(39)) for each in NULL_MARKERS)})"
LAYOUT: Final = f"""case when {NULL_MARKER} then null
    when not contains('0123456789+- ', left(x, 1)) then ''
    when {NUMERIC_TEXT} and not regexp_matches(x, '[.][0-9]+[.][0-9]{{4}}$') then regexp_replace(x, '[0-9]', '0', 'g')
    when regexp_matches(x, '^[0-9][0-9]?[-/.][0-9][0-9]?[-/.][0-9]{{4}}') then '{REGIONAL_DATE}' else '' end"""
"""An SQL expression that classifies the string `x` by its format.

For a number, the result is the text with every digit replaced by 0, such as `00.0` for `12.5`. For a date such as
31.01.2026, the result is REGIONAL_DATE. For a null marker such as NA, it is NULL. For anything else, it is an empty
string. The first character rules out most words, which is faster than a pattern.
"""
_EXPONENT: Final = "coalesce(try_cast(regexp_extract(x, '[eE]([-+]?[0-9]+)$', 1) as int), 0)"
_SCALE: Final = rf"(len(regexp_extract(x, '\.([0-9]*[1-9])', 1)) - {_EXPONENT})"
_DIGITS: Final = f"(len(regexp_extract(x, '^-?0*([0-9]*)', 1)) + {_EXPONENT})"
"""The SQL expression for the number of digits before the decimal point in `x`. `_SCALE` counts the digits after the
point.
"""
_DATE: Final = r"[0-9]{4}-[0-9]{2}-[0-9]{2}"
_CLOCK: Final = r"[0-9]{2}:[0-9]{2}(:[0-9]{2}(\.[0-9]+)?)?"
_TIME_FORMS: Final = {
    "DATE": _DATE,
    "TIME": _CLOCK,
    "TIMESTAMP": f"{_DATE}[T ]{_CLOCK}",
    "TIMESTAMPTZ": f"{_DATE}[T ]{_CLOCK}(Z|[-+][0-9]{{2}}(:?[0-9]{{2}})?)",
}
NUMBER_FORMS: Final = {
    SMALL: " *(0|-?[1-9][0-9]{0,14}) *",
    WIDE: " *-?[1-9][0-9]* *",
    DOUBLE: r" *-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]+)? *",
}
NUMERIC_TYPE: Final = "case {} end".format(
    " ".join(f"when regexp_full_match(x, '{form}') then '{name}'" for name, form in NUMBER_FORMS.items())
)
"""An SQL expression for the type of the number in the string `x`. It is NULL for other strings, including 007."""
MAY_HAVE_LONG_FRACTION: Final = r"regexp_matches(_value, '[0-9.]{19}|[0-9]{12}\.[0-9]')"
_STRING_OR_NUMBER: Final = r'("(?:[^"\\]|\\.)*")|(-?[0-9][-+.0-9eE]*)'
_CELL_FORMS: Final = {
    "BOOLEAN": "(?i)true|false",
    **NUMBER_FORMS,
    HUGE: " *[-+]?[0-9][0-9.,]* *",  # 007, +49 and 1,5 show that the column is not of plain numbers.
    **_TIME_FORMS,
}


def choose_number_type(types: set[str], path: FieldPath, counter: FieldCounter) -> str | None:
    """Returns the SQL type for a field's numbers, or None if no type holds them without rounding."""
    if types <= {SMALL, DOUBLE}:
        return DOUBLE if DOUBLE in types else BIGINT
    if types.isdisjoint((DOUBLE, HUGE)):
        return max(types - {SMALL}, key=lambda each: (each != BIGINT, scale_of(each)))
    sizes = counter.count_by(path, f"if({NUMERIC_TEXT}, (greatest({_DIGITS}, 0), greatest({_SCALE}, 0)), null)")
    sizes = Counter({size: count for size, count in sizes.items() if size})
    if types <= {SMALL, BIGINT, WIDE, DOUBLE} and all(digits <= 15 for digits, _ in sizes):
        return DOUBLE
    misfits = {
        scale: sum(count for (digits, needed), count in sizes.items() if needed > scale or digits + scale > 38)
        for scale in range(39)
    }
    scale = min(misfits, key=misfits.__getitem__)
    return f"DECIMAL(38,{scale})" if is_few(misfits[scale], sizes.total()) else None


def count_rounded_numbers(path: FieldPath, counter: FieldCounter) -> int:
    """Counts the values of a field that DOUBLE would round."""
    # DuckDB rounds a fraction as it parses the JSON, so the numbers are put in quotes. Valid JSON has no byte 1.
    marked = rf"regexp_replace({FIELDS}, '{_STRING_OR_NUMBER}', '\1' || chr(1) || '\2' || chr(1), 'g')"
    quoted = f"""replace(replace({marked}, chr(1) || chr(1), ''), chr(1), '"')"""
    return counter.count_by(path, describe_rounding(DOUBLE), quoted)[True]


def describe_rounding(type_: str) -> str:
    """Returns an SQL condition that is true if the number in the text `x` has digits that DOUBLE or FLOAT lacks.

    A fraction loses nothing if it is a DOUBLE that was printed with that many digits, as 1.000000000000000056e-01 is.
    Some writers of DOUBLEs miss the last of 16 or 17 digits, so such a fraction counts only if it looks like an amount.
    """
    digits = _significant_digits("x")
    printed = _significant_digits(f"printf('%.*e', len({digits}) - 1, try_cast(x as double))")
    shortest = _significant_digits("try_cast(x as double)::text")
    is_long = rf"len({digits}) > if(regexp_matches(x, '\.[0-9]{{1,4}} *$'), 15, 17)"
    is_rounded = f"if({is_long}, {digits} not in ({printed}, {shortest}), false)"
    is_fraction = f"len(x) > 16 and contains(x, '.') and regexp_full_match(x, '{NUMBER_FORMS[DOUBLE]}')"
    return f"({_is_rounded_integer(type_)} or if({is_fraction}, {is_rounded}, false))"


def _significant_digits(number: str) -> str:
    return f"trim(regexp_replace({number}, '[eE].*|[^0-9]', '', 'g'), '0')"


def _is_rounded_integer(type_: str) -> str:
    # An integer that is too long for HUGEINT counts as rounded.
    is_rounded = f"coalesce(try_cast(x as hugeint) != try_cast(try_cast(x as {type_}) as hugeint), true)"
    return f"(regexp_full_match(x, ' *-?[0-9]+ *') and {is_rounded})"


def infer_text_type(path: FieldPath, counter: FieldCounter, *, is_cell: bool) -> str:
    """Infers an SQL type, such as DATE or BIGINT, for a text field of a local file.

    A CSV cell (`is_cell`) can become a number, a boolean, a date or a time. A JSON string can become only a date or a
    time.

    A type is chosen only for unambiguous text. For example, `NO` does not count as a boolean, nor `007` as a number.
    """
    forms = _CELL_FORMS if is_cell else _TIME_FORMS
    cases = " ".join(f"when regexp_full_match(x, '{form}') then '{name}'" for name, form in forms.items())
    is_plain_text = "not regexp_matches(x, '^ *[-+0-9tfTF]')"  # One cheap test settles most cells.
    counts = counter.count_by(
        path, f"case when {NULL_MARKER} then null when {is_plain_text} then '' {cases} else '' end"
    )
    del counts[None]

    def find_usual(*names: str) -> set[str]:
        is_usual = is_few(counts.total() - sum(counts[each] for each in names), counts.total())
        return counts.keys() & names if is_usual else set()

    if HUGE not in counts and (numbers := find_usual(SMALL, WIDE, DOUBLE)):
        if WIDE in numbers and DOUBLE not in numbers:
            return WIDE if counter.count(path, "try_cast(x as bigint) is null") else BIGINT
        return choose_number_type(numbers, path, counter) or DOUBLE
    if days := find_usual("DATE", "TIMESTAMP"):
        return max(days)
    return next((each for each in ("TIMESTAMPTZ", "TIME", "BOOLEAN") if find_usual(each)), TEXT)


def has_regional_dates(layouts: Counter[str]) -> bool:
    return layouts[REGIONAL_DATE] > layouts[""]


def sorts_unlike_numbers(layouts: Counter[str]) -> bool:
    """Whether a text column consists mostly of numbers, and sorting them as text would give the wrong numeric order.

    `layouts` counts the values by their digit pattern (see LAYOUT). Positive numbers that all have the same pattern
    sort correctly as text.
    """
    numbers = [each for each in layouts if each and each != REGIONAL_DATE]
    return (len(numbers) > 1 or any("-" in each for each in numbers)) and layouts[""] <= sum(
        map(layouts.__getitem__, numbers)
    )


def describe_misfit(type_: str) -> str | None:
    """Returns an SQL condition that is true if casting the text `x` to `type_` would fail or round.

    Returns None if the cast is always exact.
    """
    if type_ in (TEXT, "JSON"):
        return None
    failed = f"try_cast({cast_input('x', type_)} as {type_}) is null"
    if type_.startswith("DECIMAL") or type_.endswith(("INT", "INTEGER")):
        return f"{failed} or {_SCALE} > {scale_of(type_)}"
    if type_ == "DATE":
        return f"{failed} or regexp_matches(x, '[Tt ][0-9:]*[1-9]')"
    if type_.startswith(("TIME", "INTERVAL")):
        digits = 9 if type_.endswith("_NS") else 6
        return rf"{failed} or regexp_matches(x, '\.[0-9]{{{digits}}}0*[1-9]')"
    if type_ in (DOUBLE, "FLOAT"):
        return f"{failed} or {describe_rounding(type_)}"
    return failed


def cast_input(text: str, type_: str) -> str:
    """Returns an SQL expression that prepares the expression `text` for a cast to `type_`.

    For TIMESTAMPTZ and TIMETZ, the text is converted to upper case. RFC 3339 allows a lower-case `t` and `z`, but
    DuckDB does not.
    """
    return f"upper({text})" if type_.startswith(("TIMESTAMPTZ", "TIMETZ")) else text


def scale_of(type_: str) -> int:
    return int(type_[:-1].partition(",")[2]) if type_.startswith("DECIMAL") else 0
