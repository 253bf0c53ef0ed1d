"""Chooses an SQL column type for each field of the loaded values, and lists the values that a column cannot hold.

A field may hold numbers in most records, but `true` in a few. Such rare values of a different type are called outliers
(`fields.is_few` decides what is rare). The column gets the field's usual type, and the outliers become NULL. That
is a loss, which fails a query that reads them, and so is a value that the type would round.
But "10" among numbers is converted, and NaN among strings means NULL.
DuckDB's `json_transform` would silently convert all outliers, for example `true` to 1. So a field with outliers is
extracted as JSON first, and then converted by a separate expression.

If field names differ only in letter case, the column gets the more frequent spelling.

Recursive values, Protobuf's `Struct`, untyped maps and objects with over 500 fields normally get the SQL type JSON.
They become a struct only if the query names their fields.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from copy import deepcopy
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from functools import cached_property
from typing import Any, Final, NamedTuple

from commands.sql import scalar_types
from commands.sql.fields import FieldCounter, FieldPath, Loss, TextField, TextKind, is_few
from commands.sql.shapes import BIGINT, DOUBLE, FIELDS_MAX, TEXT, Shape, merge_into
from commands.sql.store import FIELDS
from commands.sql.syntax import quote
from commands.sql.usage import Usage
from common.quantities import pluralize


class Origin(Enum):
    TOPIC = auto()
    JSON_FILE = auto()
    CSV_FILE = auto()


@dataclass
class TypeOptions:
    """The arguments of `--type`."""

    types: dict[str, str]
    """The SQL type that the user has chosen for each field.

    The keys are lower-case field paths, optionally prefixed with a table name.
    """
    used: set[str] = field(default_factory=set)

    def find(self, table: str, path: FieldPath) -> str | None:
        names = [name for name in (f"{table}.{path}".lower(), str(path).lower()) if name in self.types]
        self.used.update(names)
        return self.types[names[0]] if names else None


class Column(NamedTuple):
    structure: Any
    """The column's structure argument for DuckDB's `json_transform`: a type name, or a list or dict of structures."""
    finish: Callable[[str], str] | None = None
    """A function that applies a further conversion after `json_transform`, or None if none is needed.

    It takes an SQL expression and returns a new one.
    """

    def of_json(self, text: str) -> str:
        value = f"json_transform({text}, {quote(json.dumps(self.structure), chr(39))})"
        return self.finish(value) if self.finish else value


_JSON: Final = Column("JSON")
_IS_NAN: Final = "(json_type(j) = 'DOUBLE' and x = 'NaN')"
"""pandas writes NaN for a missing string."""


class ColumnPlanner:
    def __init__(
        self, table: str, origin: Origin, counter: FieldCounter, usage: Usage, options: TypeOptions, *, has_json: bool
    ) -> None:
        """`has_json` says that some values were stored as JSON, whose fractions may have more digits than a DOUBLE."""
        self._has_json = has_json
        self._table, self._origin, self._counter, self._usage, self._options = table, origin, counter, usage, options
        self._variables = 0
        self._usual: dict[FieldPath, str] = {}
        """An SQL condition for each field that has outliers, which are a few values of an unexpected type.

        The condition is true for the field's normal values, and false for its outliers.
        """
        self.warnings: list[str] = []
        self.hints: list[str] = []
        """Explains columns whose type may surprise, in case DuckDB rejects the query."""
        self.losses: list[Loss] = []
        self.text_fields: list[TextField] = []
        self._unnamed_columns: tuple[str, ...] = ()
        """The columns that the query can read only through `*`. If it reads one, it expects every field."""

    def plan(self, root: Shape, taken: Collection[str]) -> str | None:
        """Chooses a typed column for each field of the loaded values. `root` describes the shape of these values.

        Returns an SQL expression for a struct that holds these columns, or None if there are none. `taken` has names
        that other columns already use.
        """
        tracked = list(root.fields or ())
        self._unnamed_columns = tuple(name for name in (*tracked, *taken) if name.lower() not in self._usage.names)
        if root.is_cut and self._usage.has_all:
            is_cut = f"not list_has_all([{', '.join(map(_string, tracked))}], json_keys(j))"
            text = f"with fields beyond the first {FIELDS_MAX}, which have a column only if the query names them"
            self._add_loss(self._unnamed_columns, FieldPath(), is_cut, text)
        fields = {name: each for name, each in (root.fields or {}).items() if not each.is_opaque or self._is_used(name)}
        column = self._plan_struct(fields, FieldPath(), taken)
        return None if column is _JSON else column.of_json(FIELDS)

    def _is_used(self, *names: str) -> bool:
        return self._usage.uses(names)

    def _plan(self, shape: Shape, path: FieldPath) -> Column:
        is_scalar = not (shape.element or shape.entry)
        if (chosen := self._options.find(self._table, path)) and (is_scalar or _is_nested(chosen)):
            return self._cast(chosen, path, is_chosen=True)
        if shape.has_unused_default and self._is_used(*path.names) and not path.is_repeated:
            lacking = self._counter.count_rows(f"not json_exists({FIELDS}, {quote(path.json_path, chr(39))})")
            self._warn(lacking, f"without {path}: NULL, because the default of a JSON Schema is not applied")
        kinds = _kinds_of(shape)
        if shape.is_opaque:
            return self._plan_json(path)
        if len(kinds) < 2:
            return self._plan_kind(kinds[0], shape, path) if kinds else _JSON
        if not self._is_used(*path.names):
            return _JSON
        if not (kind := self._choose_kind(shape, path, kinds)):
            return self._plan_json(path)
        usual = self._usual[path] = _fits_kind("j", shape, kind)
        text = f"of {path} with a type other than {kind}: NULL in that column"
        is_odd = f"not {usual} and not {_IS_NAN}" if kind == "string" else f"not {usual}"
        if shape.is_union:  # The schema says that the other branches have no fields.
            self._warn(self._counter.count(path, is_odd), text)
        else:
            self._add_loss([path], path, is_odd, f"{text}. `--type {path}={TEXT}` keeps all values")
        if kind == "number" and shape.has_strings:
            found = self._counter.count_by(path, f"if(json_type(j) = 'VARCHAR', {scalar_types.NUMERIC_TYPE}, null)")
            shape = replace(shape, number_types=shape.number_types | set(filter(None, found)))
        inner = self._plan_kind(kind, shape, path)
        return Column("JSON", self._bind(lambda j: f"if({_fits_kind(j, shape, kind)}, {inner.of_json(j)}, null)"))

    def _choose_kind(self, shape: Shape, path: FieldPath, kinds: list[str]) -> str | None:
        """Chooses one kind of value, such as `number` or `object`, for the column of a field that has several kinds.

        Normally the most frequent kind is chosen, and values of other kinds become NULL. Returns None if no kind can be
        chosen, for example because too many values would become NULL. The column then gets the SQL type JSON.
        """
        counts = self._counter.count_by(path, _kind_of_json("j", shape))
        if not counts:
            return kinds[0]
        if "string" in counts and "number" in counts and not shape.is_union:
            without_nan = counts - Counter(number=self._counter.count(path, _IS_NAN))
            counts = without_nan if without_nan["string"] > without_nan["number"] else counts
        name, [(kind, _)] = path.names[-1], counts.most_common(1)
        wants_fields = "object" in counts and self._usage.steps_into(name) and name.lower() not in self._usage.whole
        kind = "object" if wants_fields else kind
        odd = counts.total() - counts[kind]
        if kind in kinds and (not odd or wants_fields or (is_few(odd, counts.total()) and not shape.is_union)):
            return str(kind)
        found = ", ".join(pluralize(count, each) for each, count in counts.most_common())
        example = DOUBLE if "number" in counts else TEXT
        self.hints.append(
            f"{path} has mixed types ({found}), so it is JSON. Give it a type, as in `--type {path}={example}`"
        )
        return None

    def _plan_kind(self, kind: str, shape: Shape, path: FieldPath) -> Column:
        if kind == "boolean":
            return Column("BOOLEAN")
        if kind == "number":
            return self._plan_number(shape, path)
        if kind == "string":
            return self._plan_string(shape, path)
        if kind == "array":
            structure, finish = self._plan(shape.element or Shape(), path.elements())
            return Column([structure], finish and self._for_each(finish))
        if shape.entry:
            return self._plan_map(shape, path)
        name = path.names[-1]
        if (shape.is_open and not self._usage.steps_into(name)) or (shape.is_cut and self._is_whole(path)):
            return self._plan_json(path)
        return self._plan_struct(shape.fields or {}, path, ())

    def _is_whole(self, path: FieldPath) -> bool:
        return self._usage.has_all or any(name.lower() in self._usage.whole for name in path.names)

    def _plan_json(self, path: FieldPath) -> Column:
        self.text_fields.append(TextField(path, TextKind.JSON))
        return _JSON

    def _plan_number(self, shape: Shape, path: FieldPath) -> Column:
        type_ = scalar_types.choose_number_type(shape.number_types, path, self._counter)
        if type_ and type_.startswith("DECIMAL"):
            return self._cast(type_, path)
        if type_ != BIGINT and self._is_used(*path.names) and (type_ is None or self._may_have_long_fractions):
            text = f"of {path} would be rounded to {DOUBLE}. Give it a type, as in `--type '{path}=DECIMAL(38,20)'`"
            loss = Loss((str(path),), text, lambda counter: scalar_types.count_rounded_numbers(path, counter))
            self.losses += [loss] if loss.count(self._counter) else []
        return Column(type_ or DOUBLE)

    @cached_property
    def _may_have_long_fractions(self) -> bool:
        return self._has_json and bool(self._counter.count_rows(scalar_types.MAY_HAVE_LONG_FRACTION))

    def _plan_string(self, shape: Shape, path: FieldPath) -> Column:
        types, is_used = shape.string_types, self._is_used(*path.names)
        if self._origin is not Origin.TOPIC and is_used:
            types = {scalar_types.infer_text_type(path, self._counter, is_cell=self._origin is Origin.CSV_FILE)}
            if types == {DOUBLE}:
                changed = self._counter.count(path, r"regexp_matches(x, '\.[0-9]*0 *$|[eE]')")
                self._warn(
                    changed,
                    f"of {path} changed by conversion to a number, such as 1.10 to 1.1. `--type {path}={TEXT}` keeps "
                    "the text",
                )
        if len(types) == 1 and TEXT not in types:
            return self._cast(min(types), path)
        if is_used and len(types) > 1:
            self.hints.append(
                f"{path} has mixed types ({', '.join(sorted(types))}), so it is text. "
                f"Give it a type, as in `--type {path}={min(types)}`"
            )
        self.text_fields.append(TextField(path, TextKind.TIMES if types - {TEXT} else TextKind.STRING))
        return Column(TEXT)

    def _check_cast(self, type_: str, path: FieldPath, misfit: str, *, is_chosen: bool) -> None:
        condition = f"try_cast(j as {type_}) is null" if _is_nested(type_) else misfit
        condition = f"({condition}) and {self._usual.get(path, 'true')}"
        text = f"of {path} cannot be converted to {type_} exactly: NULL or rounded"
        count = self._counter.count(path, condition)
        if is_chosen or not count:
            self._warn(count, text)
            return
        if self._origin is Origin.CSV_FILE:
            condition += f" and not {scalar_types.NULL_MARKER}"
        is_time = type_ in ("TIME", "TIMESTAMP", "TIMESTAMPTZ")
        option = f"{path}={type_}_NS" if is_time else f"{path}={TEXT}"
        if type_ == DOUBLE and self._counter.count(path, scalar_types.describe_rounding(DOUBLE)):
            option = f"'{path}=DECIMAL(38,20)'"
        text += f". Give it a type, as in `--type {option}`"
        count -= self._add_loss([path], path, condition, text, is_time=is_time and len(path.steps) == 1)
        self._warn(count, f"of {path} with a text such as NA: read as NULL")

    def _cast(self, type_: str, path: FieldPath, *, is_chosen: bool = False) -> Column:
        if self._is_used(*path.names) and (misfit := scalar_types.describe_misfit(type_)):
            self._check_cast(type_, path, misfit, is_chosen=is_chosen)
        if type_ == TEXT or type_.startswith("DECIMAL") or _is_nested(type_):
            return Column(type_)  # On its way through text, a number with a fraction would become a DOUBLE.
        return Column(TEXT, lambda text: f"try_cast({scalar_types.cast_input(text, type_)} as {type_})")

    def _plan_map(self, shape: Shape, path: FieldPath) -> Column:
        entry = deepcopy(shape.entry or Shape())
        for each in (shape.fields or {}).values():
            merge_into(entry, each)
        # The query names a key of the map between the names of the path, so any field of a value may be used.
        usage = self._usage
        if usage.uses(path.names):
            self._usage = replace(usage, has_all=True)
        inner = self._plan(entry, path.entries())
        self._usage = usage
        values = self._for_each(inner.of_json)
        return Column("MAP(VARCHAR, JSON)", self._bind(lambda m: f"map(map_keys({m}), {values(f'map_values({m})')})"))

    def _plan_struct(self, fields: dict[str, Shape], path: FieldPath, taken: Collection[str]) -> Column:
        columns = {name: self._plan(fields[name], path.field(name)) for name in self._choose_names(fields, path, taken)}
        if not columns:
            return _JSON
        structure = {name: each.structure for name, each in columns.items()}
        if not any(each.finish for each in columns.values()):
            return Column(structure)

        def pack(struct: str) -> str:
            members = (
                f"{quote(name)} := {(each.finish or str)(f'struct_extract({struct}, {quote(name, chr(39))})')}"
                for name, each in columns.items()
            )
            return f"if({struct} is null, null, struct_pack({', '.join(members)}))"

        return Column(structure, self._bind(pack))

    def _choose_names(self, fields: Collection[str], path: FieldPath, taken: Collection[str]) -> list[str]:
        """Returns the field names that get a column. Of several names that differ only in case, at most one gets a
        column. If the query uses that field, the spelling that occurs most often in the data is chosen.
        """
        spellings: dict[str, list[str]] = {}
        for name in fields:
            spellings.setdefault(name.lower(), []).append(name)
        chosen = []
        for folded, names in spellings.items():
            is_usable = folded and folded not in taken and "\0" not in folded
            if is_usable and (len(names) == 1 or not self._is_used(*path.names, folded)):
                chosen.append(names[0])
            elif self._is_used(*path.names, folded):
                has_name = {name: f"list_contains(json_keys(j), {_string(name)})" for name in names}
                counts = {name: self._counter.count(path, condition) for name, condition in has_name.items()}
                if is_usable:
                    chosen.append(max(names, key=lambda name: (counts[name], name in self._usage.spellings)))
                    del counts[chosen[-1]]
                for name, count in counts.items():
                    field_ = quote(str(path.field(name)))
                    text = f"with the field {field_}, whose name is empty or already in use: it has no column"
                    if is_usable or path.steps:
                        self._add_loss([path.field(name)], path, has_name[name], text)
                    elif self._usage.has_all and folded not in self._usage.names:
                        self._add_loss(self._unnamed_columns, path, has_name[name], text)
                    else:  # The query may well mean the record's own column of that name.
                        self._warn(count, text)
        return chosen

    def _warn(self, count: int, text: str) -> None:
        if count:
            self.warnings.append(f"{pluralize(count, 'value')} {text}")

    def _add_loss(
        self, lacking: Iterable[FieldPath | str], path: FieldPath, condition: str, text: str, *, is_time: bool = False
    ) -> int:
        """Records a loss in the fields `lacking` for each value at `path` that meets `condition`. Returns how many."""
        loss = Loss(tuple(map(str, lacking)), text, lambda counter: counter.count(path, condition), is_time=is_time)
        if count := loss.count(self._counter):
            self.losses.append(loss)
        return count

    def _for_each(self, convert: Callable[[str], str]) -> Callable[[str], str]:
        self._variables += 1
        name = f"_v{self._variables}"
        return lambda items: f"list_transform({items}, lambda {name}: {convert(name)})"

    def _bind(self, convert: Callable[[str], str]) -> Callable[[str], str]:
        """Wraps an SQL conversion so that DuckDB evaluates the conversion's argument only once.

        This holds even if the SQL from `convert` uses the argument several times.
        """
        each = self._for_each(convert)
        return lambda value: f"{each(f'[{value}]')}[1]"


def _kind_of_json(value: str, shape: Shape) -> str:
    """Returns an SQL expression for the kind of a JSON value: `object`, `array`, `boolean`, `string` or `number`."""
    is_decimal = f"try_cast({value} ->> '$' as double) is not null" if shape.has_decimals else "false"
    return f"""case json_type({value}) when 'OBJECT' then 'object' when 'ARRAY' then 'array' when 'BOOLEAN'
        then 'boolean' when 'VARCHAR' then if({is_decimal}, 'number', 'string') else 'number' end"""


def _fits_kind(value: str, shape: Shape, kind: str) -> str:
    """Returns an SQL condition that is true if a JSON value is of `kind`, or can be converted to it."""
    found = _kind_of_json(value, shape)
    if kind == "number":
        return f"({found} = 'number' or regexp_full_match({value} ->> '$', '{scalar_types.NUMBER_FORMS[DOUBLE]}'))"
    return f"({found} = '{kind}')"


def _kinds_of(shape: Shape) -> list[str]:
    found = {
        "number": shape.number_types,
        "string": shape.has_strings,
        "boolean": shape.has_booleans,
        "object": shape.fields is not None or shape.entry,
        "array": shape.element,
    }
    return [kind for kind, occurs in found.items() if occurs]


def _is_nested(type_: str) -> bool:
    return type_ == "JSON" or type_.endswith("]") or type_.startswith(("STRUCT", "MAP"))


def _string(text: str) -> str:
    """Returns an SQL expression whose value is the string `text`, even if `text` contains a zero byte."""
    return f"decode(from_hex('{text.encode().hex()}'))"
