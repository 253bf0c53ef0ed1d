"""Tracks how the type of a field changes through the later versions of its schema. Does no I/O.

To convert an old value, each field of its schema version must be matched with the same field in the later versions.
Comparing every pair of versions would be too slow. So the versions are processed from newest to oldest. Each one is
matched against a summary of all later versions, and is then added to that summary. The work grows only with the total
size of the schemas.

Nested fields are matched on first use, because types may be recursive.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from schemas import InvalidValueError
from schemas.avro.compatibility import PROMOTIONS
from schemas.field_types import ELEMENT, FieldType, Kind

type Spellings = Mapping[str, frozenset[str]]
"""Maps each lower-case name to the spellings in which it occurs, such as `sold` to `Sold` and `SOLD`."""


def branches_of(type_: FieldType) -> Mapping[str, FieldType]:
    """Returns a union type's branches by label. Any other type counts as a union of one branch."""
    return type_.members if type_.kind is Kind.UNION else {type_.label or type_.kind: type_}


class _summary[T]:
    """A decorator like `cached_property`, for a property of `History` that summarizes one schema version and all newer
    ones.

    The decorated method builds the summary step by step. It receives the summary of the newer versions, or None if
    there are none, and adds its own version. The decorator calls the method for each version, from newest to oldest. It
    uses a loop, because a subject can have more versions than Python's recursion limit allows.
    """

    def __init__(self, compute: Callable[[History, T | None], T]) -> None:
        self._compute, self._name = compute, compute.__name__

    def __get__(self, history: History, _: type) -> T:
        missing: list[History] = []
        later: History | None = history
        while later is not None and self._name not in later.__dict__:
            missing.append(later)
            later = later.newer
        value: Any = None if later is None else later.__dict__[self._name]
        for each in reversed(missing):
            value = each.__dict__[self._name] = self._compute(each, value)
        return value  # type: ignore[no-any-return]


class Default(NamedTuple):
    source: History
    """The field's history, starting at the schema version that declares this default.

    The first entry gives the type of `value`. Further entries give the field's types in newer versions.
    """
    value: Any


class UnionNames(NamedTuple):
    """A summary of a union's branches: their kinds, their labels, and the names of their fields.

    The summary covers one schema version and all newer versions.
    """

    kinds: frozenset[Kind]
    labels: Spellings
    """The labels of the branches, both with and without their namespaces."""
    fields: Spellings
    """The field names of all record branches in the union."""


class History:
    """A field's type in one schema version.

    It links to the field's type in the next version that has the field.
    """

    def __init__(self, type_: FieldType, newer: History | None = None, name: str = "") -> None:
        """Creates the history entry for a field's type in one schema version.

        `newer` is the entry for the next newer version. `name` is the field's name in this version, if the field is in
        a record.
        """
        self.type, self.newer, self.name = type_, newer, name
        self.newest: History = newer.newest if newer else self
        self.is_ever_union: bool = type_.kind is Kind.UNION or (newer is not None and newer.is_ever_union)

    @_summary
    def fields(self, later: RecordFields | None) -> RecordFields:
        """The fields of this record type, merged from this schema version and all newer ones.

        Versions in which the type is not a record are skipped.
        """
        later = later or RecordFields()
        return later.add_older(self.type) if self.type.kind is Kind.RECORD else later

    @_summary
    def elements(self, later: Mapping[Kind, History] | None) -> Mapping[Kind, History]:
        """The history of this array's or map's element type, in this schema version and all newer ones.

        A field can be an array in some versions and a map in others. So the result has up to two histories: one for the
        array elements under Kind.ARRAY, and one for the map values under Kind.MAP.
        """
        later, kind = later or {}, self.type.kind
        if kind not in (Kind.ARRAY, Kind.MAP):
            return later
        return {**later, kind: History(self.type.members[ELEMENT], later.get(kind))}

    @_summary
    def branches(self, later: UnionBranches | None) -> UnionBranches:
        return (later or UnionBranches()).add_older(self.type)

    @_summary
    def union_names(self, later: UnionNames | None) -> UnionNames:
        later, branches = later or UnionNames(frozenset(), {}, {}), branches_of(self.type).values()
        return UnionNames(
            later.kinds | {each.kind for each in branches},
            _add_names(later.labels, (name for each in branches for name in (each.label, _short_name(each.label)))),
            _add_names(later.fields, (name for each in branches if each.kind is Kind.RECORD for name in each.members)),
        )

    @_summary
    def default(self, later: Default | None) -> Default | None:
        """The field's default value, taken from the newest schema version that has a valid default.

        Only this schema version and newer ones are searched. None if none of them has a valid default.
        """
        if later is None and self.type.load_default:
            with suppress(InvalidValueError):
                return Default(self, self.type.load_default())
        return later

    @_summary
    def until_rename(self, later: History | None) -> History:
        """A copy of this field's history that stops where the field was renamed.

        For example, the field is called `a` in schema versions 1 and 2, and `b` in version 3. If this history starts at
        version 1, the copy covers versions 1 and 2.
        """
        return History(self.type, later if later and later.name == self.name else None, self.name)


class RecordFields:
    """The fields of a record type in one schema version and all later ones. Each field has an id that survives
    renames.
    """

    def __init__(self) -> None:
        self.histories: dict[int, History] = {}
        """The history of each field's type, by field id. The fields of the newest schema version come first.

        Schema versions are added from newest to oldest. Each history starts at the oldest version so far that has the
        field. For example, suppose that versions 4, 3 and 2 were added. If only version 2 lacks a field, that field's
        history starts at version 3.
        """
        self.own: dict[int, History] = {}
        """The histories of the fields that exist in the oldest schema version added so far, by field id."""
        self.newest: dict[int, History] | None = None
        self._by_number: dict[int | None, int] = {}
        self._by_name: dict[str, int] = {}
        self._by_alias: dict[str, int] = {}

    def add_older(self, record: FieldType) -> RecordFields:
        """Returns a new RecordFields that also covers `record`, the record's type in the next older schema version."""
        ids, result = self._match(record.members), RecordFields()
        result.histories, result._by_number = dict(self.histories), dict(self._by_number)
        result._by_name, result._by_alias = dict(self._by_name), dict(self._by_alias)
        for name, type_ in record.members.items():
            id_ = ids.get(name, len(result.histories))
            result.histories[id_] = result.own[id_] = History(type_, self.histories.get(id_), name)
            result._by_name[name] = id_
            result._by_alias.pop(name, None)
            if type_.number is not None:
                result._by_number[type_.number] = id_
        for id_, each in reversed(result.own.items()):
            if each.type.aliases:
                result._by_alias |= dict.fromkeys(each.type.aliases, id_)
        result.newest = result.own if self.newest is None else self.newest
        return result

    def _match(self, members: Mapping[str, FieldType]) -> dict[str, int]:
        """Matches the fields of an older schema version (`members`) with the fields of the newer versions.

        The result maps the name of each older field to the id of the matching newer field. These rules are tried in
        order, until one finds a match:

        1. A newer field has the same Protobuf field number.
        2. A newer field has the same name, and no field lists that name as an Avro alias.
        3. A newer field lists the older field's name as an Avro alias.
        4. A newer field has the same name.

        For example, a newer version renames the field `name` to `title`, and gives `title` the alias `name`. It also
        adds an unrelated field called `name`. By rule 3, the older field matches `title`, as in Avro's specification.
        """

        def find_unchanged(name: str) -> int | None:
            id_ = self._by_name.get(name)
            return id_ if id_ is not None and self.histories[id_].name == name and name not in self._by_alias else None

        ids: dict[str, int] = {}
        taken: set[int] = set()
        rules: tuple[Callable[[str], int | None], ...] = (
            lambda name: self._by_number.get(members[name].number),
            find_unchanged,
            self._by_alias.get,
            self._by_name.get,
        )
        for find_id in rules:
            for name in members:
                if name not in ids and (id_ := find_id(name)) is not None and id_ not in taken:
                    ids[name] = id_
                    taken.add(id_)
        return ids


class _Reader(NamedTuple):
    """A union branch that may be able to read the values of a branch from an older schema version.

    If several branches can read the values, the `_Reader` that sorts first is used. `_Reader` tuples sort by nearest
    schema version, then by best kind of match (`rank`), and then by position in the union.
    """

    version: int
    rank: int
    position: int
    history: History


class UnionBranches:
    """The branches of a union in one schema version and all newer versions.

    `own` has the branches of the oldest of these versions, by label. `_readers` is a lookup table that also covers the
    newer versions. `add_older` uses the table to link an older version's branches to newer branches.
    """

    def __init__(self) -> None:
        self.own: dict[str, History] = {}
        self._version = 0
        """A number that orders this schema version among the others. Each older version has a lower number."""
        self._readers: dict[tuple[str, ...], _Reader] = {}

    def add_older(self, union: FieldType) -> UnionBranches:
        """Returns a new UnionBranches that also covers `union`, the union's type in the next older schema version.

        Each branch of `union` is linked to the branch of a newer version that can read its values.
        """
        branches, result = branches_of(union), UnionBranches()
        result.own = {label: History(each, self._find_reader(each, branches)) for label, each in branches.items()}
        result._version, result._readers = self._version - 1, dict(self._readers)
        for position, history in reversed(list(enumerate(result.own.values()))):
            label, kind = history.type.label, history.type.kind
            # As in Java: an alias, then the same name, then another namespace or a promotion.
            ranks: dict[tuple[str, ...], int] = {("label", label): 1, ("kind", kind): 1}
            ranks |= {("alias", each): 0 for each in history.type.label_aliases}
            ranks |= {("promoted", each): 2 for each in PROMOTIONS.get(label, ())}
            ranks["short", _short_name(label), kind] = 2
            for key, rank in ranks.items():
                result._readers[key] = _Reader(result._version, rank, position, history)
        return result

    def _find_reader(self, branch: FieldType, siblings: Mapping[str, FieldType]) -> History | None:
        """Finds the union branch in a newer schema version that can read values written as `branch`.

        The nearest version with such a branch wins. Returns the history of that newer branch, or None if there is none.
        """
        label = branch.label
        keys: list[tuple[str, ...]] = [("kind", branch.kind)]  # The branches of a JSON Schema have no names.
        if label:
            keys = [("alias", label), ("label", label), ("short", _short_name(label), branch.kind), ("promoted", label)]
        readers = sorted(self._readers[key] for key in keys if key in self._readers)
        if len(readers) > 1 and readers[0].rank == 0 and readers[1][:2] == (readers[0].version, 1):
            new_label = readers[0].history.type.label
            if new_label in siblings and ("alias", new_label) not in self._readers:
                return readers[1].history  # The older version has both branches, so the alias is of an earlier rename.
        return readers[0].history if readers else None


def _add_names(spellings: Spellings, names: Iterable[str]) -> Spellings:
    added: dict[str, frozenset[str]] = {}
    for name in names:
        folded = name.lower()
        if name not in (known := added.get(folded) or spellings.get(folded, frozenset())):
            added[folded] = known | {name}
    return {**spellings, **added} if added else spellings


def _short_name(label: str) -> str:
    return label.rpartition(".")[2]
