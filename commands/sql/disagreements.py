"""Warns about Avro schema changes that Java's Avro library and fastavro handle differently. Does no I/O.

After such a change, the two libraries read different values from the same old record. Each function returns warnings,
but only for fields that the query may use.
"""

from __future__ import annotations

from commands.sql.history import History, RecordFields, branches_of
from commands.sql.usage import FieldUsage
from schemas.field_types import INTEGERS, TIMES, FieldType, Kind

_BY_SPECIFICATION = "as Avro's specification says. Some readers, such as fastavro,"


def of_field_aliases(record: RecordFields, usage: FieldUsage) -> list[str]:
    newest = (record.newest or {}).values()
    names = {each.name for each in newest}
    aliased = {alias: each.name for each in newest for alias in each.type.aliases}
    warnings = []
    for field in record.own.values():
        old, new = field.name, field.newest.name
        rival = aliased.get(old, new)
        if old != new and old in names and _is_used(usage, old, new):
            warnings.append(
                f"{_path(usage, old)} of older records is read as {_path(usage, new)}, by its alias, "
                f"{_BY_SPECIFICATION} read it as the new field {old}"
            )
        elif rival != new and record.own is not record.newest and _is_used(usage, old, rival):
            warnings.append(
                f"older records have both {_path(usage, rival)} and its alias {old}, so the alias is ignored. Other "
                "readers fail, or may take the value of either field"
            )
    return warnings


def of_branch_aliases(branch: History, newest_union: FieldType, usage: FieldUsage) -> list[str]:
    old, new = branch.type, branch.newest.type
    is_named = old.kind in (Kind.RECORD, Kind.ENUM) or old.size > 0
    if not (is_named and old.label != new.label and old.label in branches_of(newest_union) and _is_used(usage)):
        return []
    return [
        f"the type {old.label} of older records is read as {new.label}, by its alias, {_BY_SPECIFICATION} may read "
        f"it as the new type {old.label}"
    ]


def of_logical_types(writer: FieldType, reader: FieldType, chosen: FieldType, usage: FieldUsage) -> list[str]:
    """Returns a warning if Java and fastavro would read a field's old values differently, because the field's Avro
    logical type has changed.

    Java interprets the stored number or bytes with the reader's logical type, and fastavro with the writer's. `chosen`
    is the type that the SQL query sees.
    """
    if (writer.logical_type, writer.scale) == (reader.logical_type, reader.scale) or not _is_used(usage):
        return []
    if {writer.kind, reader.kind} <= {Kind.STRING, Kind.UUID} or (writer.kind in INTEGERS and reader.kind in TIMES):
        return []  # All readers get the same text or number, and only show it in different ways.
    is_converted = chosen is not writer and bool(reader.logical_type)
    outcome = "converted, as in Java. fastavro keeps them" if is_converted else "kept. Java reads them as the new type"
    return [f"{_path(usage)} has changed from {_describe(writer)} to {_describe(reader)}. Older values are {outcome}"]


def _describe(type_: FieldType) -> str:
    if type_.logical_type == "decimal":
        return f"decimal({type_.precision},{type_.scale})"
    return type_.logical_type or type_.label


def _is_used(usage: FieldUsage, *names: str) -> bool:
    """Whether the query may use the field that `usage` describes.

    If `names` are given, this instead returns whether the query may use a child field with one of these names.
    """
    if not names and not usage.path:
        return usage.query.has_all or bool(usage.query.names)
    paths = [(*usage.path, name) for name in names] or [usage.path]
    steps = {each.lower() for each in usage.next_steps}
    return any(map(usage.query.uses, paths)) or any(name.lower() in steps for name in names)


def _path(usage: FieldUsage, *names: str) -> str:
    return ".".join((*usage.path, *names)) or "the value"
