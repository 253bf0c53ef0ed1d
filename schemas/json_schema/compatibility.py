"""Checks whether a reader's JSON Schema accepts the values of a writer's schema.

The rules are those of Confluent Schema Registry 8. They compare the schemas keyword by keyword, and do not reason about
sets of values. So they reject some harmless changes and allow some harmful ones. docs/develop/schemas.md lists these
cases.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import chain
from typing import Any

from schemas.errors import shown
from schemas.json_schema.faults import Fault, Step, to_incompatibility
from schemas.json_schema.nodes import Node
from schemas.json_schema.patterns import Matcher
from schemas.json_schema.shapes import COMBINED, Shape, Shapes
from schemas.json_schema.validation import exact
from schemas.limits import MAX_INCOMPATIBILITIES, Walk, comparison_budget, finish
from schemas.schema import Incompatibility, Sides

type Faults = Walk[list[Fault]]

_BOUNDS = {
    "string": ("maxLength", "minLength"),
    "number": ("maximum", "minimum", "exclusiveMaximum", "exclusiveMinimum"),
    "object": ("maxProperties", "minProperties"),
    "array": ("maxItems", "minItems", "maxContains", "minContains"),
}
_ALLOWED_IF_LENIENT = frozenset(
    {
        "ADDITIONAL_PROPERTIES_NARROWED",
        "ADDITIONAL_PROPERTIES_REMOVED",
        "UNEVALUATED_PROPERTIES_NARROWED",
        "UNEVALUATED_PROPERTIES_REMOVED",
        "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
        "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
        "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
        "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    }
)
_LEAVES = frozenset({"string", "number", "boolean", "null", "const", "any", "nothing"})
_CHANGED = "has {0} in {reader} and {1} in {writer}"
_ADDED = "has {0} in {reader}, but not in {writer}"
_OPEN = "is only in {reader}, and {writer} allows any value there because it is open (it lacks '{0}': false)"


def incompatibilities(reader: Node, writer: Node, sides: Sides, lenient: bool) -> list[Incompatibility]:
    return [to_incompatibility(fault, sides) for fault in _Comparison(lenient).run(reader, writer)]


class _Comparison:
    def __init__(self, lenient: bool) -> None:
        self._allowed = _ALLOWED_IF_LENIENT if lenient else frozenset()
        self._budget = comparison_budget()
        self._shapes = Shapes(self._budget)
        self._matcher = Matcher()
        # None while the pair is being compared.
        self._results: dict[tuple[Shape, Shape], list[Fault] | None] = {}
        self._assumed: set[tuple[Shape, Shape]] = set()

    def run(self, reader: Node, writer: Node) -> list[Fault]:
        """Compares two JSON Schemas, and returns the incompatibilities.

        In recursive schemas, comparing the subschemas A and B can lead to comparing A and B again. To end the
        recursion, the inner comparison assumes that A and B are compatible. The outer comparison may then prove this
        assumption wrong.

        A wrong assumption can hide incompatibilities elsewhere. So if a pass made a wrong assumption and found the
        whole schemas compatible, the method runs another pass. The new pass treats A and B as incompatible.
        """
        while True:
            faults = finish(self._compare(reader, writer))
            if faults or not any(self._results[pair] for pair in self._assumed):
                return faults
            self._results = {pair: found for pair, found in self._results.items() if found}
            self._assumed.clear()

    def _compare(self, reader: Shape | Node, writer: Shape | Node, step: Step | None = None) -> Faults:
        self._budget.spend()
        pair = (self._shapes.of(reader), self._shapes.of(writer))
        if pair[0].kind in _LEAVES and pair[1].kind in _LEAVES:
            # Thousands of constants make many pairs, and each is quicker compared than remembered.
            found = yield from self._shapes_differ(*pair)
            return [fault.under(step) for fault in found] if step else found
        if pair not in self._results:
            self._results[pair] = None
            found = yield from self._shapes_differ(*pair)
            self._results[pair] = [each for each in found if each.error_type not in self._allowed][
                :MAX_INCOMPATIBILITIES
            ]
        faults = self._results[pair]
        if faults is None:
            self._assumed.add(pair)
            return []
        self._budget.spend(len(faults))
        return [fault.under(step) for fault in faults] if step else list(faults)

    def _shapes_differ(self, reader: Shape, writer: Shape) -> Faults:
        if reader.kind in COMBINED and writer.kind in COMBINED:
            found = yield from self._compare_combined(reader, writer)
            # A type with an enum is an `allOf`. Confluent's registry looks for a branch for each of the two, and so
            # refuses to make it optional. One branch that accepts both is enough.
            is_widened = found and writer.kind == "allOf" and reader.kind != "allOf"
            return [] if is_widened and not (yield from self._kinds_differ(reader, writer)) else found
        if reader.kind != writer.kind:
            return (yield from self._kinds_differ(reader, writer))
        faults: list[Fault] = []
        match reader.kind:
            case "object":
                faults = yield from self._objects(reader, writer)
            case "array":
                faults = yield from self._arrays(reader, writer)
            case "enum" | "const":
                self._budget.spend(len(writer[writer.kind]) // 32)
                faults = list(_values(reader, writer))
            case "not" if (yield self._compare(writer["not"], reader["not"])):
                predicate = "excludes more by 'not' in {reader} than in {writer}"
                faults = [Fault("NOT_TYPE_EXTENDED", predicate).under(Step("not"))]
        self._budget.spend()
        return [*faults, *_bounds(reader, writer), *_constraints(reader, writer)]

    def _kinds_differ(self, reader: Shape, writer: Shape) -> Faults:
        pairs: list[tuple[Shape | Node, Shape | Node]] = []
        if reader.kind in ("anyOf", "oneOf") or len(reader.branches) == 1:
            pairs = [(branch, writer) for branch in reader.branches]
        elif writer.kind == "allOf" or len(writer.branches) == 1:
            pairs = [(reader, branch) for branch in writer.branches]
        for pair in pairs:
            if not (yield self._compare(*pair)):
                return []
        if writer.kind == "nothing" or reader.kind == "any" or (_is_bytes(reader) and _is_bytes(writer)):
            return []
        return [Fault("TYPE_CHANGED", "is {0} in {reader} and {1} in {writer}", (str(reader), str(writer)))]

    def _compare_combined(self, reader: Shape, writer: Shape) -> Faults:
        read, written = len(reader.branches), len(writer.branches)
        if not (
            reader.kind in (writer.kind, "anyOf")
            or (written == 1 and (read == 1 or reader.kind == "oneOf"))
            or (read == 1 and writer.kind == "allOf")
        ):
            return [Fault("COMBINED_TYPE_CHANGED", _CHANGED, (reader.kind, writer.kind))]
        faults = []
        if read > written and reader.kind == "allOf":
            faults.append(Fault("PRODUCT_TYPE_EXTENDED", "must meet more conditions in {reader} than in {writer}"))
        if read < written and writer.kind != "allOf":
            faults.append(Fault("SUM_TYPE_NARROWED", "has fewer alternatives in {reader} than in {writer}"))
        partners: dict[int, int] = {}
        for index in range(written):
            if len(partners) < read:
                yield self._find_partner(index, reader, writer, partners, set())
        if len(partners) < min(read, written):
            predicate = "has a branch in {writer} that no branch in {reader} accepts"
            cause = yield from self._cause(reader, writer, partners)
            faults.append(Fault("COMBINED_TYPE_SUBSCHEMAS_CHANGED", predicate, cause=cause))
        return faults

    def _find_partner(
        self, index: int, reader: Shape, writer: Shape, partners: dict[int, int], tried: set[int]
    ) -> Walk[bool]:
        """Tries to pair the writer's branch `index` with a compatible branch of the reader's schema.

        A branch is one entry of an `anyOf`, `oneOf` or `allOf`. `partners` has the pairs so far, as a map from reader
        index to writer index. Returns whether a pair was found.

        The search tries the unpaired reader branches first. If none is compatible, the search tries to break up an
        existing pair and take its reader branch. That succeeds only if the pair's writer branch finds a new partner.
        This is the augmenting-path step of a maximum bipartite matching.
        """
        # Branches mostly keep their order between versions, so start after the reader branch that was paired last.
        start = next(reversed(partners), -1) + 1
        for taken in (False, True):
            for other in chain(range(start, len(reader.branches)), range(start)):
                self._budget.spend(other % 16 == 0)
                if (other in partners) != taken or other in tried:
                    continue
                if (yield self._compare(reader.branches[other], writer.branches[index])):
                    continue
                tried.add(other)
                if not taken or (yield self._find_partner(partners[other], reader, writer, partners, tried)):
                    partners[other] = index
                    return True
        return False

    def _cause(self, reader: Shape, writer: Shape, partners: dict[int, int]) -> Walk[Fault | None]:
        """Explains why a branch of the writer's schema could not be paired with any branch of the reader's schema.

        The method compares an unpaired writer branch with an unpaired reader branch of the same kind, such as two
        objects. It returns their first incompatibility. The result is None if no unpaired branches have the same kind.
        """
        matched = set(partners.values())
        free = [self._shapes.of(each) for index, each in enumerate(reader.branches) if index not in partners]
        by_kind = {shape.kind: shape for shape in reversed(free)}
        for index, branch in enumerate(writer.branches):
            if index not in matched and (like := by_kind.get(self._shapes.of(branch).kind)):
                return next(iter((yield self._compare(like, branch))), None)
        return None

    def _objects(self, reader: Shape, writer: Shape) -> Faults:
        read, written = reader["properties"] or {}, writer["properties"] or {}
        required, was_required = set(reader["required"] or ()), set(writer["required"] or ())
        self._budget.spend((len(read) + len(written) + len(required) + len(was_required)) // 4)
        predicate = "is required in {reader} and has no default, but is optional in {writer}"
        faults = [
            Fault("REQUIRED_ATTRIBUTE_ADDED", predicate).under(Step("required", name))
            for name in written
            if name in read and name in required and name not in was_required and not _has_default(read[name])
        ]
        for name in {**written, **read}:
            step = Step("properties", name)
            if name in read and name in written:
                faults += yield self._compare(read[name], written[name], step)
            elif name in written:
                faults += yield from self._check_removed(written[name], reader, step)
            else:
                faults += yield from self._property_added(read[name], name in required, writer, step)
        faults += yield from self._dependencies(reader, writer)
        faults += yield from self._others(reader, writer, "additionalProperties")
        return faults + (yield from self._others(reader, writer, "unevaluatedProperties"))

    def _arrays(self, reader: Shape, writer: Shape) -> Faults:
        faults: list[Fault] = []
        if (each_read := _each_item(reader)) and (each_written := _each_item(writer)):
            faults += yield self._compare(each_read, each_written, Step("items"))
        elif each_read:
            faults.append(Fault("SCHEMA_ADDED", _ADDED, ("a schema",)).under(Step("items")))
        read, written = reader["prefixItems"] or [], writer["prefixItems"] or []
        for index in range(max(len(read), len(written))):
            self._budget.spend()
            step = Step("items", index)
            if index >= len(read):
                faults += yield from self._check_removed(written[index], reader, step)
            elif index < len(written):
                faults += yield self._compare(read[index], written[index], step)
            elif not _is_open(writer):
                faults += yield from self._check_covered(read[index], writer, step)
            elif not _is_empty(read[index]):
                faults.append(Fault("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", _OPEN, ("additionalItems",)).under(step))
        faults += yield from self._others(reader, writer, "additionalItems")
        return faults + (yield from self._others(reader, writer, "unevaluatedItems"))

    def _property_added(self, schema: Node, required: bool, writer: Shape, step: Step) -> Faults:
        needs_value = required and not _has_default(schema)
        if _is_open(writer):
            kind = (
                "REQUIRED_PROPERTY"
                if needs_value
                else "REQUIRED_PROPERTY_WITH_DEFAULT"
                if required
                else "OPTIONAL_PROPERTY"
            )
            fault = Fault(f"{kind}_ADDED_TO_OPEN_CONTENT_MODEL", _OPEN, ("additionalProperties",))
            return [] if _is_empty(schema) else [fault.under(step)]
        faults = yield from self._check_covered(schema, writer, step)
        if needs_value:
            predicate = "is required in {reader} and has no default, but {writer} does not have it"
            faults.append(Fault("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", predicate).under(step))
        return faults

    def _check_covered(self, schema: Node, writer: Shape, step: Step) -> Faults:
        """Checks a property or array item that only the reader's schema declares.

        The writer's data may still contain that property or item, for example under `additionalProperties`. So the
        reader's subschema, `schema`, must accept every value that the writer allowed there.
        """
        before = self._schema_for_others(writer, step)
        faults: list[Fault] = (yield self._compare(schema, before, step)) if before else []
        if faults:
            predicate = "is only in {reader}, and does not accept all that {writer} allows in its place"
            error_type = f"{_member(writer)}_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"
            faults.append(Fault(error_type, predicate).under(step))
        return faults

    def _check_removed(self, schema: Node, reader: Shape, step: Step) -> Faults:
        if _is_open(reader):
            return []
        now = self._schema_for_others(reader, step)
        if now is None:
            fault = Fault(
                f"{_member(reader)}_REMOVED_FROM_CLOSED_CONTENT_MODEL", "is only in {writer}, and {reader} is closed"
            )
            return [] if schema.source is False else [fault.under(step)]
        faults: list[Fault] = yield self._compare(now, schema, step)
        if faults:
            predicate = "is only in {writer}, and {reader} does not allow all of its values in its place"
            error_type = f"{_member(reader)}_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"
            faults.append(Fault(error_type, predicate).under(step))
        return faults

    def _schema_for_others(self, shape: Shape, step: Step) -> Node | None:
        """Returns the subschema for a property or array item that `shape` does not declare, or None if there is none.

        For example, an undeclared property may fall under `additionalProperties`.
        """
        if shape.kind == "object":
            for pattern, schema in shape["patternProperties"] or ():
                if self._matcher.finds(pattern, str(step.name)):
                    return schema  # type: ignore[no-any-return]
        additional, unevaluated = _rest(shape)
        if additional:
            return None if additional.source is False else additional
        return None if unevaluated is None or unevaluated.source is False or _is_empty(unevaluated) else unevaluated

    def _others(self, reader: Shape, writer: Shape, keyword: str) -> Faults:
        is_unevaluated = keyword.startswith("unevaluated")
        read, written = _rest(reader)[is_unevaluated], _rest(writer)[is_unevaluated]
        if read is None or (written and written.source is False):
            return []
        if read.source is False:
            return [_keyword_fault(keyword, "REMOVED", _ADDED, f"'{keyword}': false")]
        if written is None or (is_unevaluated and _is_empty(written) and not _is_empty(read)):
            return [_keyword_fault(keyword, "NARROWED", _ADDED, f"a schema for '{keyword}'")]
        faults: list[Fault] = yield self._compare(read, written, Step(keyword))
        return faults

    def _dependencies(self, reader: Shape, writer: Shape) -> Faults:
        faults = []
        for name, names in (reader["dependentRequired"] or {}).items():
            before = (writer["dependentRequired"] or {}).get(name, ())
            self._budget.spend(1 + (len(names) + len(before)) // 32)
            if more := set(names) - set(before):
                change = "ADDED" if not before else "EXTENDED" if set(before) <= set(names) else "CHANGED"
                details = (f"the rule that {shown(name)} requires {shown(min(more))}",)
                faults.append(Fault(f"DEPENDENCY_ARRAY_{change}", _ADDED, details).under(Step("dependencies", name)))
        for name, schema in (reader["dependentSchemas"] or {}).items():
            self._budget.spend()
            if before := (writer["dependentSchemas"] or {}).get(name):
                faults += yield self._compare(schema, before, Step("dependencies", name))
            else:
                details = (f"a schema that depends on {shown(name)}",)
                faults.append(Fault("DEPENDENCY_SCHEMA_ADDED", _ADDED, details).under(Step("dependencies", name)))
        return faults


def _keyword_fault(keyword: str, change: str, predicate: str, *details: str) -> Fault:
    return Fault(f"{re.sub('(?=[A-Z])', '_', keyword).upper()}_{change}", predicate, details).under(Step(keyword))


def _tightened(keyword: str, change: str, read: Any, written: Any) -> Fault:
    if written is None:
        return _keyword_fault(keyword, "ADDED", _ADDED, f"'{keyword}': {shown(read)}")
    return _keyword_fault(keyword, change, _CHANGED, f"'{keyword}': {shown(read)}", shown(written))


def _bounds(reader: Shape, writer: Shape) -> Iterator[Fault]:
    for keyword in _BOUNDS.get(reader.kind, ()):
        read, written = _bound(reader, keyword), _bound(writer, keyword)
        is_upper = "max" in keyword.lower()
        if read is not None and (written is None or (read < written if is_upper else read > written)):
            yield _tightened(keyword, "DECREASED" if is_upper else "INCREASED", read, written)


def _bound(shape: Shape, keyword: str) -> Any:
    if keyword.endswith("Contains") and (shape["contains"] is None or shape.node.resource.draft <= 7):
        return None
    return shape.node.keywords.get(keyword, 1 if keyword == "minContains" else None)


def _constraints(reader: Shape, writer: Shape) -> Iterator[Fault]:
    if reader.kind == "string" and reader["pattern"]:
        read, written = reader["pattern"].text, writer["pattern"] and writer["pattern"].text
        if read != written:
            yield _tightened("pattern", "CHANGED", read, written)
    if reader.kind == "array" and reader["uniqueItems"] and not writer["uniqueItems"]:
        yield _tightened("uniqueItems", "ADDED", True, None)
    if reader.kind == "number" and (read := reader["multipleOf"]):
        written = writer["multipleOf"]
        if written is None or exact(written) % exact(read):
            expanded = written and not exact(read) % exact(written)
            yield _tightened("multipleOf", "EXPANDED" if expanded else "CHANGED", read, written)
    if reader.is_integer and not writer.is_integer:
        yield Fault("TYPE_NARROWED", "is integer in {reader} and number in {writer}")


def _values(reader: Shape, writer: Shape) -> Iterator[Fault]:
    read, written = reader[reader.kind], writer[writer.kind]
    if lost := [value for key, value in written.items() if key not in read]:
        change = "NARROWED" if read.keys() <= written.keys() else "CHANGED"
        predicate = "can be {0} in {writer}, but not in {reader}"
        yield Fault(f"ENUM_ARRAY_{change}", predicate, (shown(lost[0]),)).under(Step(reader.kind))


def _member(shape: Shape) -> str:
    return "PROPERTY" if shape.kind == "object" else "ITEM"


def _each_item(shape: Shape) -> Node | None:
    """Returns the subschema that applies to all items of an array, or None if there is none or the array is a tuple."""
    items: Node | None = shape["items"]
    if shape["prefixItems"] or (items and isinstance(items.source, bool) and shape.node.resource.draft > 7):
        return None
    return items


def _rest(shape: Shape) -> tuple[Node | None, Node | None]:
    """Returns the two subschemas that apply to the undeclared properties of an object, or to the undeclared items of an
    array.

    For an object, they are (`additionalProperties`, `unevaluatedProperties`). For an array, they are the corresponding
    keywords for items. A missing keyword gives None. `"additionalProperties": true` and its counterpart for arrays also
    give None, because they allow everything, as a missing keyword does.
    """
    if shape.kind == "object":
        additional, unevaluated = shape["additionalProperties"], shape["unevaluatedProperties"]
    else:
        additional = shape["additionalItems"] or (None if _each_item(shape) else shape["items"])
        unevaluated = shape["unevaluatedItems"]
    return None if additional and additional.source is True else additional, unevaluated


def _is_open(shape: Shape) -> bool:
    additional, unevaluated = _rest(shape)
    has_patterns = shape.kind == "object" and shape["patternProperties"]
    return not additional and not has_patterns and (unevaluated is None or _is_empty(unevaluated))


def _is_empty(node: Node) -> bool:
    return not node.keywords and node.source is not False


def _has_default(node: Node) -> bool:
    return isinstance(node.source, dict) and "default" in node.source


def _is_bytes(shape: Shape) -> bool:
    """Whether a subschema has `"connect.type": "bytes"`.

    Kafka Connect has changed the JSON type of its bytes fields over time. So two subschemas with this marker count as
    compatible even if their JSON types differ.
    """
    return isinstance(shape.node.source, dict) and shape.node.source.get("connect.type") == "bytes"
