"""Chooses the branch of an Avro union for a JSON value.

A value may name its branch, as in `{"branch": value}`. A bare value goes to the branch that it fits. If it fits several
branches:

- For a number, `_rank` chooses among the numeric types.
- For an object, a record that has exactly the object's fields beats a record that would need default values.
- Any other tie is an error, and the value must name its branch.

The decoder normally returns a bare value. It adds the branch name only if the rules above would choose a different
branch for the bare value, or would fail.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any

from schemas.avro.binary import Output, long_bytes
from schemas.avro.logical import logical_type
from schemas.avro.types import Type
from schemas.errors import MismatchError
from schemas.json_values import NON_FINITE, is_number, keeps_digits

type Writer = Callable[[Output, Any, int], None]
type _Fits = dict[int, bytearray]
"""The encodings of one value, by union branch index. There is an entry for each branch that the value fits."""

_NUMBERS = (int, float, Decimal)
_CLASSES: dict[str, tuple[type, ...]] = {
    "null": (type(None),),
    "boolean": (bool,),
    "array": (list,),
    **dict.fromkeys(("record", "map"), (dict,)),
    **dict.fromkeys(("int", "long"), _NUMBERS),
    **dict.fromkeys(("float", "double"), (*_NUMBERS, str)),
    **dict.fromkeys(("string", "enum"), (str,)),
    **dict.fromkeys(("bytes", "fixed"), (str, bytes)),
}
"""Maps each kind of Avro type to the JSON values that it accepts, given as Python classes."""
_FOR_INTEGERS = ("int", "long", "time", "decimal", "double", "float")
_FOR_FRACTIONS = ("double", "float", "decimal", "int", "long", "time")


class AmbiguousBranchError(MismatchError):
    """Raised when a value fits several branches of a union equally well."""


class Union:
    def __init__(self, type_: Type, writers: Sequence[Writer], *, prefers_names: bool, takes_first: bool) -> None:
        self._type = type_
        self._branches = type_.members
        self._writers = writers
        self._prefixes = [long_bytes(index) for index in range(len(writers))]
        self._prefers_names = prefers_names
        self._takes_first = takes_first
        self._families = [_family(each) for each in type_.members]
        self._candidates: dict[type, list[int]] = {}
        self._by_name: dict[str, list[int]] = {}
        for index, branch in enumerate(type_.members):
            for class_ in _classes(branch):
                self._candidates.setdefault(class_, []).append(index)
            if branch.name:
                self._by_name.setdefault(branch.short_name, []).append(index)
        self._by_name |= {each.label: [index] for index, each in enumerate(type_.members)}
        self.has_rivals = any(len(each) > 1 for each in self._candidates.values())
        """Whether some JSON value could fit two branches of this union."""
        self._only = {
            class_: (self._prefixes[indexes[0]], writers[indexes[0]])
            for class_, indexes in self._candidates.items()
            if len(indexes) == 1
        }

    def write(self, out: Output, value: Any, depth: int) -> None:
        only = self._only.get(type(value))
        if only is not None and (type(value) is not dict or len(value) != 1 or not self._named(value)):
            out.data += only[0]
            only[1](out, value, depth)
            return
        errors: list[tuple[bool, int, MismatchError]] = []
        fits = self._choose(out, value, depth, errors)
        if len(fits) == 1:
            [(index, data)] = fits.items()
            out.data += self._prefixes[index] + data
        elif fits:
            labels = [self._branches[index].label[:100] for index in list(fits)[:5]]
            raise AmbiguousBranchError(f'fits {" and ".join(labels)}: name one, as in {{"{labels[0]}": ...}}', value)
        elif len(errors) == 1 or any(is_named or steps for is_named, steps, _ in errors):
            raise max(errors, key=lambda each: each[:2])[2]
        else:
            raise MismatchError(f"fits no branch of {self._type}", value)

    def needs_name(self, out: Output, index: int, value: Any, depth: int) -> bool:
        """Whether a decoded value of the branch `index` must be shown as `{"branch": value}`.

        The wrapper is needed if encoding the bare value again would fail, or would choose another branch.
        """
        try:
            if self._named(value) and self._has_needed_name(out, value, depth):
                return True
            return list(self._bare(out, value, depth, [], known=index)) != [index]
        except AmbiguousBranchError:
            return True

    def find_branch(self, value: Any) -> tuple[str, Any]:
        """Finds the union branch of a decoded value, and returns (branch name, value without a wrapper).

        The branch is found in the first of these ways that gives a single answer:

        1. The decoder has wrapped the value as `{"branch": value}`.
        2. Only one branch fits the value's Python type. For an Avro record, the field names must match exactly too,
           because a decoded record has all its fields.
        3. The value is encoded with each branch as a trial, and the best fit wins.
        """
        indexes = self._candidates.get(type(value), [])
        if isinstance(value, dict):
            indexes = [
                each
                for each in indexes
                if self._branches[each].kind == "map" or self._branches[each].fields.keys() == value.keys()
            ]
            if self._named(value) and (not indexes or self._has_needed_name(Output(sys.maxsize), value, 0)):
                [(label, inner)] = value.items()
                return label, inner
        if len(indexes) > 1:  # The decoder has made these trials within its limit, so they need no other.
            with suppress(AmbiguousBranchError):
                indexes = [each for each in self._bare(Output(sys.maxsize), value, 0, []) if each in indexes] or indexes
        return self._branches[indexes[0]].label, value

    def _choose(self, out: Output, value: Any, depth: int, errors: list[Any]) -> _Fits:
        if not self._named(value):
            return self._bare(out, value, depth, errors)
        if self._prefers_names:
            return self._attempt_named(out, value, depth, errors) or self._bare(out, value, depth, errors)
        # Plain JSON has a name only where it is needed. So elsewhere, such an object is a map or a record.
        try:
            bare = self._bare(out, value, depth, errors)
            if bare and not self._has_needed_name(out, value, depth):
                return bare
        except AmbiguousBranchError:
            if not self._has_needed_name(out, value, depth):
                raise
        return self._attempt_named(out, value, depth, errors)

    def _has_needed_name(self, out: Output, value: dict[str, Any], depth: int) -> bool:
        [inner] = value.values()
        try:
            fits = self._attempt_named(out, value, depth, []) if self.has_rivals else {}
        except AmbiguousBranchError:
            return False
        return any(self.needs_name(out, index, inner, depth) for index in fits)

    def _attempt_named(self, out: Output, value: dict[str, Any], depth: int, errors: list[Any]) -> _Fits:
        [inner] = value.values()
        return self._attempt(out, self._named(value), inner, depth, errors, is_named=True)

    def _named(self, value: Any) -> list[int]:
        return self._by_name.get(next(iter(value)), []) if isinstance(value, dict) and len(value) == 1 else []

    def _bare(self, out: Output, value: Any, depth: int, errors: list[Any], known: int | None = None) -> _Fits:
        """Returns the union branches that fit a value best, each with the value's encoded bytes.

        The value has no `{"branch": ...}` wrapper. More than one result means a tie.

        `known` is the index of a branch that the value is already known to fit. That branch is ranked like the others,
        but encoding is skipped for it. So its bytes in the result are empty.
        """
        candidates = self._candidates.get(float if isinstance(value, float) else type(value), [])
        out.spend(len(candidates) // 16)
        others = [each for each in candidates if each != known and self._may_fit(each, value)]
        # Without a likely branch, all are tried for the sake of their errors.
        fits = self._attempt(out, others or (candidates if known is None else []), value, depth, errors)
        if known is not None:
            fits[known] = bytearray()
        if len(fits) < 2:
            return fits
        ranks = {index: index if self._takes_first else self._rank(index, value, fits) for index in fits}
        best = min(ranks.values())
        return {index: fits[index] for index in fits if ranks[index] == best}

    def _may_fit(self, index: int, value: Any) -> bool:
        branch = self._branches[index]
        if branch.kind == "record":
            return bool(value.keys() <= branch.fields.keys())
        return branch.kind not in ("float", "double") or not isinstance(value, str) or value in NON_FINITE

    def _attempt(
        self, out: Output, indexes: list[int], value: Any, depth: int, errors: list[Any], *, is_named: bool = False
    ) -> _Fits:
        fits: _Fits = {}
        ambiguous = None
        written = out.data
        try:
            for index in indexes:
                out.data = bytearray()
                out.spend(1)
                try:
                    self._writers[index](out, value, depth)
                    fits[index] = out.data
                except AmbiguousBranchError as error:
                    ambiguous = error
                except MismatchError as error:
                    errors.append((is_named, len(error.steps), error.with_traceback(None)))
        finally:
            out.data = written
        if ambiguous is not None:
            raise ambiguous  # The value may be meant for that branch, so another one would be a guess.
        return fits

    def _rank(self, index: int, value: Any, fits: _Fits) -> int:
        """Ranks how well a value fits the branch `index`, to break ties between branches. The lowest rank wins."""
        if is_number(value):
            family = self._families[index]
            order = _FOR_INTEGERS if isinstance(value, int) else _FOR_FRACTIONS
            is_rounded = family in ("float", "double") and not keeps_digits(value, family)
            return order.index(family) + is_rounded * len(order)
        if isinstance(value, dict) and len(self._branches[index].fields) > len(value):
            branches = (self._branches[each] for each in fits)
            return any(each.kind == "record" and len(each.fields) == len(value) for each in branches)
        return 0


def _family(branch: Type) -> str:
    logical = logical_type(branch) or ""
    return "decimal" if "decimal" in logical else "time" if logical == "date" or "time" in logical else branch.kind


def _classes(branch: Type) -> tuple[type, ...]:
    return (*_NUMBERS, str) if _family(branch) in ("decimal", "time") else _CLASSES[branch.kind]
