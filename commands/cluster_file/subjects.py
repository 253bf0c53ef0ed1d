"""Plans the registration of the schemas that a cluster file declares.

A schema needs no change if it equals any existing version of its subject.

Protobuf schemas are registered in normalized form. Serializers look a schema up by its descriptor, which spells the
names of types in full, and so equals the text of a .proto file only after both are normalized.

A file may refer to several versions of one subject. These versions are registered from oldest to newest, because the
last one registered becomes the latest version, which producers use.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from functools import cache, partial
from typing import NamedTuple

from msgspec.structs import replace

from client.errors import ClientError
from client.schemas.registry import PROTOBUF, Definition, Reference, Registry
from commands.cluster_file.changes import UNDOES_DELETION, Change, Plan, is_temporary
from commands.cluster_file.declarations import Subject
from commands.cluster_file.history import schema_digest
from commands.schemas.subjects import check, check_locally, live_versions, look_up_either_form, parse_versions, register
from common.read_ahead import read_ahead
from schemas import InvalidSchemaError, Schema, levels, parse


class _Planned(NamedTuple):
    schema: Schema
    version: int | None
    """The schema's version in its subject, or None if it is not registered yet."""


class SubjectPlanner:
    def __init__(self, registry: Registry, plan: Plan) -> None:
        self._registry, self._plan = registry, plan
        self._planned: dict[Hashable, _Planned] = {}
        self._declared: dict[str, dict[Hashable, Subject]] = {}
        """The schemas that the file declares, by subject and then by `_identity`.

        If the file declares the same schema twice, the declaration that is registered later (higher `rank`) is kept.
        """
        self._started: set[Hashable] = set()
        self._withheld: set[Hashable] = set()
        self._levels: dict[str, levels.Level] = {}
        self._new: dict[str, list[Schema]] = {}
        """The schemas that the plan adds to each subject."""
        self._referenced: set[Hashable] = set()
        self._first_levels: dict[str, str] = {}
        """The compatibility levels that the plan must set before it registers any schema, by subject."""
        # Cached, so that one plan makes each registry request only once.
        self._find = cache(partial(look_up_either_form, registry))
        self._versions_of = cache(partial(live_versions, registry))
        self._level_of = cache(registry.level)
        self._mode_of = cache(registry.mode)
        self._check = cache(partial(check, registry))
        self._schemas_of = cache(lambda name: parse_versions(registry, name, self._versions_of(name)))

    def plan(self, subjects: Sequence[Subject]) -> None:
        self._collect(subjects)
        # The first goes alone, because the registry may have to start, and to check the login.
        if subjects and self._prefetch(subjects[0]):
            list(read_ahead(self._prefetch, subjects[1:]))
        first_step = len(self._plan.steps)
        for subject in subjects:
            with self._plan.checking(subject.place, f"subject {subject.name}"):
                self._resolve(subject)
        if self._first_levels:
            self._plan.steps.insert(first_step, self._set_first_levels)
        for name, declared in self._declared.items():
            latest = max(declared.values(), key=lambda each: each.rank)
            with self._plan.checking(latest.place, f"subject {name}"):
                self._check_stays_latest(latest)

    def _prefetch(self, subject: Subject) -> bool:
        """Fetches and caches what planning will need to know about a subject. Returns False if the registry rejects a
        request.

        The error is not reported here. Planning repeats the request later, and reports the error together with the
        subject's line in the cluster file.
        """
        try:
            self._fill_caches(subject)
        except ClientError as error:
            if is_temporary(error):
                raise
            return False
        return True

    def _fill_caches(self, subject: Subject) -> int | None:
        """Sends the registry requests that are needed to plan a schema's registration, and caches the responses for
        `_resolve`.

        Returns the schema's version, or None if it is not registered.
        """
        name = subject.name
        is_new_level = subject.level is not None and self._level_of(name) != subject.level
        references = {key: self._fill_caches(each) for key, each in subject.references.items()}
        definition = _with_references(subject, references)
        found = None if definition is None else self._find(name, definition)
        versions = self._versions_of(name)
        if found is None or is_new_level:
            self._mode_of(name)
        if found is not None:
            return found.version
        if versions and definition is not None and not is_new_level:
            self._check(name, definition)
        else:
            self._schemas_of(name)
        return None

    def _collect(self, subjects: Iterable[Subject]) -> None:
        for subject in subjects:
            declared, key = self._declared.setdefault(subject.name, {}), _identity(subject)
            if key not in declared or declared[key].rank < subject.rank:
                declared[key] = subject
            self._referenced.update(map(_identity, subject.references.values()))
            self._collect(subject.references.values())

    def _older(self, subject: Subject) -> list[Subject]:
        declared = self._declared[subject.name]
        rank = declared[_identity(subject)].rank
        return sorted((each for each in declared.values() if each.rank < rank), key=lambda each: each.rank)

    def _check_stays_latest(self, latest: Subject) -> None:
        planned = self._planned.get(_identity(latest))
        if planned is None or planned.version is None:
            return
        for each in self._older(latest):
            if (key := _identity(each)) in self._planned and key not in self._withheld and self._look_up(each) is None:
                raise ClientError(
                    f"the older schema at {each.place} is not registered, and would become the latest version of "
                    f"{latest.name}; refer to a version that the subject has"
                )
        if latest.is_of_topic and (newest := max(self._versions_of(latest.name), default=0)) > planned.version:
            self._plan.undeclared.append(
                f"{latest.place}: this schema is version {planned.version} of {latest.name}, "
                f"and the newer version {newest} stays the latest"
            )

    def _look_up(self, subject: Subject) -> int | None:
        """Returns the version number of a schema in the registry, or None if the schema is not registered.

        If the schema was missing during planning, the registry is asked again. Another run of `barnabas apply` may have
        registered the schema since then.
        """
        if (version := self._planned[_identity(subject)].version) is not None:
            return version
        definition = _with_references(subject, {name: self._look_up(each) for name, each in subject.references.items()})
        found = None if definition is None else look_up_either_form(self._registry, subject.name, definition)
        return None if found is None else found.version

    def _resolve(self, subject: Subject) -> _Planned:
        """Plans the registration of a schema.

        The schemas that it refers to, and older versions of its subject, are planned first.
        """
        is_new_level = self._change_level(subject)
        key = _identity(subject)
        if key not in self._started:
            self._started.add(key)
            for older in self._older(subject):
                self._resolve(older)
        if key in self._planned:
            return self._planned[key]
        references = {name: self._resolve(each) for name, each in subject.references.items()}
        definition = _with_references(subject, {name: each.version for name, each in references.items()})
        found = None if definition is None else self._find(subject.name, definition)
        imported = {name: each.schema for name, each in references.items()}
        try:
            schema = parse(subject.definition.schema_type, subject.definition.schema, imported, stored=bool(found))
        except InvalidSchemaError as error:
            raise ClientError(f"the schema at {subject.place} is invalid: {error}") from None
        if found is None:
            self._add_version(subject, schema, None if is_new_level else definition)
        return self._planned.setdefault(key, _Planned(schema, None if found is None else found.version))

    def _add_version(self, subject: Subject, schema: Schema, definition: Definition | None) -> None:
        versions = self._versions_of(subject.name)
        change = Change("schema", subject.name, "add a version" if versions else "create")
        if any(_identity(each) in self._withheld for each in subject.references.values()):
            change = change._replace(risk=UNDOES_DELETION)
        if not self._plan.add_missing(schema_digest(subject), change):
            self._withheld.add(_identity(subject))
            return
        self._check_mode(subject.name, "READONLY", "IMPORT")
        # The registry can only check against what it has already.
        if reasons := self._conflicts(subject, schema, versions, None if subject.name in self._new else definition):
            raise ClientError(f"the schema is not compatible with {subject.name}: {' '.join(reasons)}")
        self._new.setdefault(subject.name, []).append(schema)
        self._plan.steps.append(partial(self._register, subject))

    def _check_mode(self, name: str, *refusing: str) -> None:
        if (mode := self._mode_of(name) or "").startswith(refusing):
            raise ClientError(f"{name} cannot be changed, because the registry has the mode {mode} for it")

    def _change_level(self, subject: Subject) -> bool:
        if subject.level is None:
            return subject.name in self._levels
        if self._levels.get(subject.name, subject.level) != subject.level:
            raise ClientError(f"the file gives {subject.name} two compatibility levels")
        if subject.name not in self._levels and (old := self._level_of(subject.name)) != subject.level:
            self._check_mode(subject.name, "READONLY")
            self._levels[subject.name] = subject.level
            self._plan.add(Change("schema", subject.name, "compatibility", old, subject.level.value))
            if subject.name in self._new:  # A planned version was checked under the old level.
                self._plan.steps.append(partial(self._registry.set_level, subject.level.value, subject.name))
            else:
                self._first_levels[subject.name] = subject.level.value
        return subject.name in self._levels

    def _set_first_levels(self) -> None:
        wanted = self._first_levels
        self._registry.map_by_key(lambda name: self._registry.set_level(wanted[name], name), wanted)

    def _conflicts(self, subject: Subject, schema: Schema, versions: list[int], known: Definition | None) -> list[str]:
        registry, name = self._registry, subject.name
        if known is not None and versions:
            verdict = self._check(name, known)
            return [] if verdict.is_compatible else verdict.reasons or ["The registry gives no reason."]
        earlier = self._schemas_of(name) + self._new.get(name, [])
        return check_locally(registry, name, schema, earlier, self._levels.get(name))

    def _register(self, subject: Subject) -> None:
        """Registers one schema, as one step of the plan.

        The steps run one at a time, so the registry assigns new schema ids in the order of the cluster file.
        """
        versions = {name: self._planned[_identity(each)].version for name, each in subject.references.items()}
        definition, key = _with_references(subject, versions), _identity(subject)
        assert definition is not None
        normalize = definition.schema_type == PROTOBUF
        register(self._registry, subject.name, definition, subject.place, normalize=normalize)
        if key in self._referenced:
            found = look_up_either_form(self._registry, subject.name, definition)
            found = found or self._registry.version(subject.name)
            self._planned[key] = self._planned[key]._replace(version=found.version)


def _identity(subject: Subject) -> Hashable:
    """Returns a key that identifies a schema version: its subject, its definition and its references."""
    references = frozenset((name, _identity(each)) for name, each in subject.references.items())
    return subject.name, subject.definition, references


def _with_references(subject: Subject, versions: dict[str, int | None]) -> Definition | None:
    """Returns the schema's definition with a version number in each reference.

    `versions` maps each reference's name to the version number. Returns None if any of these numbers is None.
    """
    known = [Reference(name, subject.references[name].name, version) for name, version in versions.items() if version]
    if len(known) < len(versions):
        return None
    return replace(subject.definition, references=tuple(known)) if known else subject.definition
