"""Splits a CSV file into its header and rows.

The delimiter is detected, and a file with an ambiguous layout is rejected.
"""

from __future__ import annotations

import csv
import re
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, dropwhile, islice, pairwise, repeat, tee
from typing import Final

import msgspec

from admin.formulas import unescape_formula
from client.errors import ClientError
from commands.records.scanner import RECORD_BYTES_MAX, TruncatedInputError

DELIMITERS: Final = ",;\t|"
TITLE_ROWS_MAX: Final = 10
LOOK_AHEAD_ROWS: Final = 1000
_NAMED_DELIMITER: Final = re.compile(r'"?sep=(.)"?\s*', re.IGNORECASE)
"""Matches a line such as `sep=;`, which Excel uses at the start of a file to declare the delimiter."""
_DATA: Final = re.compile(r"[-+]?\d[\d.,/:\sTZ+-]*", re.ASCII)
_JSON: Final = re.compile(r'[\s\[]*[{\[]\s*(?:"|$)')
_YEAR: Final = re.compile(r"(?:1[89]|2[01])\d\d", re.ASCII)
_QUOTED: Final = re.compile(r'"[^"]*"')
_IS_HEADER: Final = "if it is the header, give --has-header"
_ABOVE: Final = "if lines come before the header, skip them with --skip-lines"


class Row(msgspec.Struct, frozen=True, gc=False):
    line: int
    cells: list[str]


class CsvTable:
    def __init__(
        self,
        lines: Iterable[bytes],
        delimiter: str | None = None,
        skip_lines: int = 0,
        columns: Sequence[str] = (),
        *,
        has_header: bool = False,
        keeps_crlf: bool = False,
        unescapes_formulas: bool = True,
        ignores_unnamed: bool = False,
        warn: Callable[[str], None] = lambda text: None,
    ) -> None:
        """Reads the column names from the file's header, unless `columns` gives them. Raises ClientError.

        With `has_header`, the first row is taken as a header even if it looks like data. When an irregular row or cell
        is skipped or changed, `warn` is called, once for each kind of irregularity.
        """
        self._ignores_unnamed, self._warn = ignores_unnamed, warn
        self._unescapes_formulas = unescapes_formulas
        self._warned: set[str] = set()
        csv.field_size_limit(RECORD_BYTES_MAX)
        texts = _texts(lines)
        self._skipped = sum(1 for _ in islice(texts, skip_lines))
        for first in texts:
            if named := _NAMED_DELIMITER.fullmatch(first):
                delimiter = delimiter or named[1]
            elif first.strip(DELIMITERS + ' "\r\n'):
                break
            self._skipped += 1
        else:
            first = ""
        if not (columns or has_header) and _JSON.match(first):
            raise ClientError(f"Line {self._skipped + 1} looks like JSON: read it with `-f jsonl`")
        texts = chain([first], texts)
        if delimiter is None:
            texts, sample = tee(texts)
            delimiter = _find_delimiter(sample, self._skipped + 1)
        self.delimiter = delimiter
        self._line_end = "\n" if keeps_crlf else first[len(first.rstrip("\r\n")) :]
        has_spaces = f"{delimiter} " in _QUOTED.sub('""', first)
        self._reader = csv.reader(texts, delimiter=delimiter, strict=True, skipinitialspace=has_spaces)
        self._rows = self._read_rows()
        self._ahead: deque[Row] = deque()
        if columns and has_header:
            next(self._rows, None)
        self._header = Row(0, list(columns)) if columns else next(self._rows, Row(0, []))
        self.names = [name.strip() for name in self._header.cells]
        """The name of each column, from the header. A column with an empty name is not read."""
        self._check_header(is_certain=has_header or bool(columns))

    def __iter__(self) -> Iterator[Row]:
        """Yields the data rows, each with a cell for every named column. Raises ClientError for a malformed row."""
        has_header, is_first = bool(self._header.line), True
        width, has_unnamed = len(self.names), "" in self.names
        while row := (self._ahead.popleft() if self._ahead else next(self._rows, None)):
            is_header = row.cells == self._header.cells
            # Files that were joined repeat their header. In a single column, a value may well equal the name.
            if is_header and (width > 1 if has_header else is_first):
                has_header = True
                self._warn_once("header", f"Line {row.line} has the names of the columns, so such lines are skipped")
            else:
                if is_header and has_header:
                    self._warn_once("header", f"Line {row.line} has the name of the column, and is read as data")
                if has_unnamed or len(row.cells) != width:
                    self._check_width(row)
                yield row
            is_first = False

    def _warn_once(self, kind: str, text: str) -> None:
        if kind not in self._warned:
            self._warned.add(kind)
            self._warn(text)

    def look_ahead(self) -> Iterable[Row]:
        """Returns the next rows without consuming them."""
        self._ahead.extend(islice(self._rows, LOOK_AHEAD_ROWS - len(self._ahead)))
        return self._ahead

    def _read_rows(self) -> Iterator[Row]:
        line = self._skipped + 1
        try:
            for cells in self._reader:
                next_line = self._skipped + self._reader.line_num + 1
                text = "".join(cells)
                if next_line > line + 1 or "'" in text:
                    cells = self._restore_cells(line, cells)
                if text.strip():
                    yield Row(line, cells)
                line = next_line
        except csv.Error as error:
            if "end of data" in str(error):
                raise TruncatedInputError(f"The input ends inside a quote that begins in line {line}") from None
            raise ClientError(f'Line {line}: {error}; a quote inside a quoted cell is written as ""') from None

    def _restore_cells(self, line: int, cells: list[str]) -> list[str]:
        """Undoes what saving the file has done to line ends inside cells, and to formulas."""
        if "\r" in self._line_end and any(self._line_end in cell for cell in cells):
            self._warn_once(
                "line end", f"Line {line}: a line end inside a cell becomes LF, unless --keep-crlf is given"
            )
            cells = [cell.replace(self._line_end, "\n") for cell in cells]
        if self._unescapes_formulas and (plain := list(map(unescape_formula, cells))) != cells:
            self._warn_once(
                "formula", f"Line {line}: the ' before a formula is removed, unless --no-escape-formulas is given"
            )
            cells = plain
        return cells

    def _check_header(self, *, is_certain: bool) -> None:
        where, names = f"Line {self._header.line}" if self._header.line else "--columns", list(filter(None, self.names))
        if repeated := [name for name, count in Counter(names).items() if count > 1]:
            raise ClientError(f"{where}: two columns have the name {repeated[0]!r}")
        if is_certain or not self._header.line:
            return
        if (data := next(filter(_DATA.fullmatch, names), None)) and not self._has_years_as_names():
            raise ClientError(
                f"{where} should name the columns, but has {data!r}: name them with --columns; {_IS_HEADER}; {_ABOVE}"
            )
        # Some programs quote each whole line. In a name, a space follows the comma.
        is_quoted_line = len(names) == 1 and self.delimiter in names[0].replace(", ", "")
        if is_quoted_line or all(name[0] == name[-1] == "'" for name in names):
            raise ClientError(f"{where}: CSV has double quotes around single cells, and no other quotes; {_IS_HEADER}")

    def _has_years_as_names(self) -> bool:
        """Whether the numbers in the first row are column names such as 2023, 2024, 2025, rather than data.

        The numbers count as names if they are evenly spaced years, and if most cells below them do not look like years.
        """
        places = [place for place, name in enumerate(self.names) if _DATA.fullmatch(name)]
        if len(places) < 2 or not all(_YEAR.fullmatch(self.names[place]) for place in places):
            return False
        steps = {int(self.names[right]) - int(self.names[left]) for left, right in pairwise(places)}
        below = [row.cells[place] for row in self.look_ahead() for place in places if place < len(row.cells)]
        return len(steps) == 1 and 2 * sum(bool(_YEAR.fullmatch(cell)) for cell in below) < sum(map(bool, below))

    def _check_width(self, row: Row) -> None:
        line, cells = row.line, row.cells
        named = max(index for index, name in enumerate(self.names) if name) + 1 if "" in self.names else len(self.names)
        if len(cells) < named or any(map(str.strip, cells[len(self.names) :])):
            raise ClientError(
                f"Line {line} has {len(cells)} cells, and the header has {named}: quote a cell that contains "
                f"{self.delimiter!r}; {_ABOVE}; if the header lacks a name, give all with --has-header --columns"
            )
        for index, (name, cell) in enumerate(zip(self.names, cells, strict=False)) if "" in self.names else ():
            if cell.strip() and not (name or self._ignores_unnamed):
                raise ClientError(
                    f"Line {line}: column {index + 1} has data, but no name in the header: leave it out with "
                    f"`--ignore-column ''`, or name all columns with --has-header --columns; {_ABOVE}"
                )


def _texts(lines: Iterable[bytes]) -> Iterator[str]:
    """Decodes lines as UTF-8, and also splits at a lone carriage return, the line end of classic Mac OS."""
    for number, line in enumerate(chain.from_iterable(map(bytes.splitlines, lines, repeat(True))), 1):
        try:
            yield line.decode()
        except UnicodeDecodeError:
            raise ClientError(
                f"Line {number} is not UTF-8: name the encoding, as in `--charset windows-1252`"
            ) from None


def _find_delimiter(texts: Iterator[str], line: int) -> str:
    """Detects the delimiter: the character in `DELIMITERS` that splits the header into several columns.

    If more than one character splits the header, the first data row decides: the delimiter must split that row into as
    many columns as the header.
    """
    samples = dict(zip(DELIMITERS, tee(islice(texts, LOOK_AHEAD_ROWS), len(DELIMITERS)), strict=True))
    widths = {each: _widths(sample, each) for each, sample in samples.items()}
    header = {each: next(widths[each], 0) for each in DELIMITERS}
    found = [each for each in DELIMITERS if header[each] > 1]
    if len(found) > 1:
        found = [each for each in found if next(widths[each], header[each]) == header[each]] or found
    elif not found:
        for other in DELIMITERS[1:]:
            if _is_table(widths[other]):
                problem = f"Line {line} has one column, but later ones have {other!r}"
                raise ClientError(f"{problem}: give --delimiter; {_ABOVE}")
    if len(found) > 1:
        raise ClientError(f"Line {line}: the delimiter may be {' or '.join(map(repr, found))}: give --delimiter")
    return found[0] if found else ","


def _is_table(widths: Iterator[int]) -> bool:
    """Whether the rows below a line of one column look like a table, which may follow further title lines."""
    if next(widths, 0) > 1:
        return True
    rest = list(dropwhile(lambda width: width == 1, islice(widths, TITLE_ROWS_MAX)))
    return len(rest) > 1 and rest[0] == rest[1] > 1 and 1 not in rest


def _widths(texts: Iterator[str], delimiter: str) -> Iterator[int]:
    try:
        rows = csv.reader(texts, delimiter=delimiter, skipinitialspace=True, strict=True)
        yield from (len(cells) for cells in rows if any(map(str.strip, cells)))
    except csv.Error:
        yield 0
