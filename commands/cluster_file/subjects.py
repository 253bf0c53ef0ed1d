"""Plans the schemas of a cluster file. A schema that is any version of its subject is unchanged."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from client.errors import ClientError
from client.schemas.registry import Definition, Reference, Registry
from commands.cluster_file.changes import Change, Plan
from commands.cluster_file.declarations import Subject
from commands.schemas.subjects import check, live_versions, reasons_of, register
from schemas import InvalidSchemaError, Schema, levels, parse


class _Planned(NamedTuple):
    schema: Schema
    version: int | None
    """None if it is not registered yet."""


class SubjectPlanner:
    def __init__(self, registry: Registry, plan: Plan) -> None:
        self._registry, self._plan = registry, plan
        self._planned: dict[tuple[str, Definition], _Planned] = {}
        self._levels: dict[str, levels.Level] = {}
        self._new: dict[str, list[Schema]] = {}
        """The schemas that the plan adds to each subject."""

    def plan(self, subjects: Sequence[Subject]) -> None:
        for subject in subjects:
            with self._plan.checking(subject.place, f"subject {subject.name}"):
                self._resolve(subject)

    def _resolve(self, subject: Subject) -> _Planned:
        """Plans the subject after those that it refers to."""
        is_new_level = self._change_level(subject)
        key = subject.name, subject.definition
        if key in self._planned:
            return self._planned[key]
        references = {name: self._resolve(each) for name, each in subject.references.items()}
        definition = _with_references(subject, {name: each.version for name, each in references.items()})
        found = None if definition is None else self._registry.look_up(subject.name, definition)
        imported = {name: each.schema for name, each in references.items()}
        try:
            schema = parse(subject.definition.schema_type, subject.definition.schema, imported, stored=bool(found))
        except InvalidSchemaError as error:
            raise ClientError(f"the schema at {subject.place} is invalid: {error}") from None
        if found is None:
            versions = live_versions(self._registry, subject.name)
            self._plan.add(Change("schema", subject.name, "add a version" if versions else "create"))
            # The registry can only check against what it has already.
            is_known = not is_new_level and subject.name not in self._new
            if reasons := self._conflicts(subject, schema, versions, definition if is_known else None):
                raise ClientError(f"the schema is not compatible with {subject.name}: {' '.join(reasons)}")
            self._new.setdefault(subject.name, []).append(schema)
            self._plan.steps.append(partial(self._register, subject))
        return self._planned.setdefault(key, _Planned(schema, None if found is None else found.version))

    def _change_level(self, subject: Subject) -> bool:
        if subject.level is None:
            return subject.name in self._levels
        if self._levels.get(subject.name, subject.level) != subject.level:
            raise ClientError(f"the file gives {subject.name} two compatibility levels")
        if subject.name not in self._levels and (old := self._registry.level(subject.name)) != subject.level:
            self._levels[subject.name] = subject.level
            self._plan.add(Change("schema", subject.name, "compatibility", old, subject.level.value))
            self._plan.steps.append(partial(self._registry.set_level, subject.level.value, subject.name))
        return subject.name in self._levels

    def _conflicts(self, subject: Subject, schema: Schema, versions: list[int], known: Definition | None) -> list[str]:
        registry, name = self._registry, subject.name
        if known is not None and versions:
            verdict = check(registry, name, known)
            return [] if verdict.is_compatible else reasons_of(verdict) or ["The registry gives no reason."]
        earlier = [registry.parsed(registry.version(name, each), name) for each in versions] + self._new.get(name, [])
        if not earlier:
            return []
        level = levels.Level(self._levels.get(name) or registry.level(name) or registry.level() or "BACKWARD")
        conflict = levels.check(level, schema, reversed(list(enumerate(earlier, 1))))
        return [] if conflict is None else conflict.sentences()

    def _register(self, subject: Subject) -> None:
        versions = {
            name: self._planned[each.name, each.definition].version for name, each in subject.references.items()
        }
        definition, key = _with_references(subject, versions), (subject.name, subject.definition)
        assert definition is not None
        register(self._registry, subject.name, definition, subject.place)
        found = self._registry.look_up(subject.name, definition) or self._registry.version(subject.name)
        self._planned[key] = self._planned[key]._replace(version=found.version)


def _with_references(subject: Subject, versions: dict[str, int | None]) -> Definition | None:
    """Returns None if a schema that it refers to has no version yet."""
    known = [Reference(name, subject.references[name].name, version) for name, version in versions.items() if version]
    if len(known) < len(versions):
        return None
    return replace(subject.definition, references=tuple(known)) if known else subject.definition
