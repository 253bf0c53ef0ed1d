"""Copies the schemas of one registry into another, with their ids and versions.

Records name their schema by id, so an id must refer to the same schema in both registries. `SchemaCopy` reads both
registries completely and finds all conflicts before it writes. It plans only the differences, so an interrupted copy
can be run again.

A record can also name its schema by GUID, which is a digest of the schema, and an association can choose a topic's
subject. The copy cannot keep those in every registry, so it reports each one that differs.
"""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from graphlib import CycleError, TopologicalSorter
from itertools import groupby, pairwise
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from client.batching import run_in_parallel
from client.errors import ClientError
from client.schemas.errors import RegistryRefusedError, UnusableSchemaError
from client.schemas.registry import AnnotatedVersion, Registry, context_prefix

IMPORT: Final = "IMPORT"
SUBJECTS_AT_ONCE: Final = 16
"""The maximum number of subjects that are in IMPORT mode at the same time while schemas are copied."""


class VersionKey(NamedTuple):
    subject: str
    version: int

    def __str__(self) -> str:
        return f"version {self.version} of {self.subject}"


class RegistrySnapshot:
    """All schema versions in a registry, including the soft-deleted ones."""

    def __init__(self, registry: Registry) -> None:
        self.registry = registry
        self.subjects = registry.subjects(deleted=True)
        keys = _list_versions(registry, self.subjects, deleted=True)
        self.versions = registry.map_by_key(lambda key: registry.annotated_version(*key), keys)
        # Read last, so that a version that is registered meanwhile does not look deleted.
        self.live = set(_list_versions(registry, registry.subjects(), deleted=False))
        self._by_id = {(context_prefix(key.subject), each.id): key for key, each in self.versions.items()}

    def with_id_of(self, version: AnnotatedVersion) -> VersionKey | None:
        """Returns a version in this registry that has the same schema id as `version`, in the same context."""
        return self._by_id.get((context_prefix(version.subject), version.id))

    def references(self, key: VersionKey) -> list[VersionKey]:
        context = context_prefix(key.subject)
        return [
            VersionKey(
                (each.subject if context_prefix(each.subject) else context + each.subject).removeprefix(":.:"),
                each.version,
            )
            for each in self.versions[key].references or ()
        ]


def _list_versions(registry: Registry, subjects: list[str], *, deleted: bool) -> list[VersionKey]:
    found = registry.map_by_key(lambda subject: registry.versions(subject, deleted=deleted), subjects)
    return [VersionKey(subject, number) for subject, numbers in found.items() for number in numbers]


class SchemaCopy:
    def __init__(self, source: Registry, destination: Registry) -> None:
        """Compares two registries and plans the copy, without writing anything. Raises ClientError if one cannot be
        read.
        """
        try:
            self.source = RegistrySnapshot(source)
        except ClientError as error:
            is_login = isinstance(error, RegistryRefusedError) and error.status == 401
            remedy = "; put basic.auth.user.info=USER:PASSWORD into the file of --from-config" if is_login else ""
            raise ClientError(f"The source registry cannot be read: {str(error).removesuffix('.')}{remedy}") from None
        self._destination = RegistrySnapshot(destination)
        order = self._in_dependency_order()
        self.imports = [key for key in order if key not in self._destination.versions]
        will_be_live = self._destination.live.union(self.imports)
        self.deletions = [key for key in reversed(order) if key in will_be_live and key not in self.source.live]
        self.settings = self._changed_settings()
        """The settings to change in the destination registry, by subject or context. The key None stands for the
        default context.
        """
        self.modes = destination.map_by_key(lambda subject: destination.mode(subject) or "", self.source.subjects)
        self.conflicts = [*self._version_conflicts(), *self._unusable_schemas(), *self._read_only_subjects()]
        self._lost_associations = list(filter(None, source.map_by_key(self._lost_of, self.source.subjects).values()))
        self._copies = dict(self._destination.versions)
        """The versions in the destination, including those that `apply` has imported."""

    def differences(self) -> list[str]:
        """Returns what clients would miss in the destination. New versions have a GUID only after `apply`."""
        changed = [
            (key, version.guid, copy.guid)
            for key, version in self.source.versions.items()
            if version.guid and (copy := self._copies.get(key)) and copy.guid != version.guid
        ]
        guids = [
            f"{key} has the GUID {old} in the source, and {new} in the destination" for key, old, new in changed if new
        ]
        if len(guids) < len(changed):
            guids.append("the destination has no GUIDs, so it cannot find the schema of a record that names it by GUID")
        return [*guids, *self._lost_associations]

    def _lost_of(self, subject: str) -> str:
        """Describes the associations of a subject that only the source has. Returns "" if there are none."""
        try:
            lost = set(self.source.registry.associations(subject))
            # Without an association, serializers use the subject TOPIC-key or TOPIC-value anyway.
            lost = {each for each in lost if each.frozen or subject != f"{each.resource_name}-{each.association_type}"}
            if lost:
                lost.difference_update(self._destination.registry.associations(subject))
        except RegistryRefusedError as error:
            return f"the associations of {subject} cannot be read: {error}"
        parts = " and ".join(sorted(f"the {each.association_type}s of {each.resource_name}" for each in lost))
        return parts and f"the association of {subject} with {parts} is not copied, so serializers will not follow it"

    def apply(self) -> None:
        """Imports the planned schema versions into the destination registry. Then soft-deletes the versions that are
        deleted in the source, and applies the settings. Raises ClientError if a request fails.
        """
        assert not self.conflicts
        registry = self._destination.registry
        for batch in self._batches():
            with _deferred_signals():  # The threads inherit the mask.
                run_in_parallel([partial(self._import, subject, keys) for subject, keys in batch.items()])
        for key in self.deletions:  # In turn, because a version can be deleted only after those that refer to it.
            registry.delete_version(*key)
        # Last, since settings such as `normalize` would change the imported schemas.
        registry.map_by_key(lambda scope: registry.set_settings(scope, self.settings[scope]), self.settings)
        with_guid = [key for key in self.imports if self.source.versions[key].guid]
        self._copies |= registry.map_by_key(lambda key: registry.annotated_version(*key), with_guid)

    def _batches(self) -> Iterator[dict[str, list[VersionKey]]]:
        """Splits the planned imports into batches. Each batch maps subjects to their schema versions.

        No subject refers to another subject in the same batch.
        """
        batch: dict[str, list[VersionKey]] = {}
        for subject, of_subject in groupby(self.imports, lambda key: key.subject):
            keys = list(of_subject)
            needed = {subject, *(each.subject for key in keys for each in self.source.references(key))}
            if len(batch) == SUBJECTS_AT_ONCE or not needed.isdisjoint(batch):
                yield batch
                batch = {}
            batch[subject] = keys
        if batch:
            yield batch

    def _import(self, subject: str, keys: list[VersionKey]) -> None:
        registry = self._destination.registry
        with _import_mode(registry, subject):
            for key in keys:
                version = self.source.versions[key]
                if owner := self._destination.with_id_of(version):  # An id has one text, however it is formatted.
                    version = replace(self._destination.versions[owner], subject=key.subject, version=key.version)
                if (given := registry.import_version(version)) != version.id:
                    raise ClientError(f"{registry.url} gave {key} the id {given} instead of {version.id}")

    def _in_dependency_order(self) -> list[VersionKey]:
        """Returns the source registry's schema versions in an order in which they can be imported.

        Each version comes after the versions that it refers to, and after the earlier versions of its subject.
        """
        versions = self.source.versions
        graph = TopologicalSorter({key: self.source.references(key) for key in versions})
        for earlier, later in pairwise(versions):
            if earlier.subject == later.subject:
                graph.add(later, earlier)
        try:
            return [key for key in graph.static_order() if key in versions]
        except CycleError as error:
            raise ClientError(f"In the source, the references of {error.args[1][0]} lead back to it") from None

    def _version_conflicts(self) -> Iterator[str]:
        existing = self._destination.versions
        for key, version in self.source.versions.items():
            owner = self._destination.with_id_of(version)
            if key in existing and existing[key].id != version.id:
                yield f"{key} has id {version.id} in the source, and id {existing[key].id} in the destination"
            elif owner is not None and not self._is_same(version, existing[owner]):
                yield f"id {version.id} is {key} in the source, and another schema in the destination ({owner})"
            elif key in existing and key in self.source.live and key not in self._destination.live:
                yield f"{key} is soft-deleted in the destination, and not in the source"

    def _is_same(self, original: AnnotatedVersion, copy: AnnotatedVersion) -> bool:
        def properties(each: AnnotatedVersion) -> tuple[object, ...]:
            return each.schema_type, set(each.references or ()), each.metadata or None, each.rule_set or None

        # Registries differ in how they format the same schema.
        return properties(original) == properties(copy) and (
            original.schema == copy.schema
            or self.source.registry.parsed(original, original.subject).text
            == self._destination.registry.parsed(copy, copy.subject).text
        )

    def _unusable_schemas(self) -> Iterator[str]:
        def find_problem(key: VersionKey) -> str | None:
            try:
                self.source.registry.parsed(self.source.versions[key], key.subject)
            except (UnusableSchemaError, RegistryRefusedError) as error:
                return f"{key} cannot be parsed with its references: {error}"
            return None

        return filter(None, self.source.registry.map_by_key(find_problem, self.imports).values())

    def _read_only_subjects(self) -> Iterator[str]:
        changed = {key.subject for key in (*self.imports, *self.deletions)} | self.settings.keys()
        for subject, mode in self.modes.items():
            if subject in changed and mode.startswith("READONLY"):
                yield f"{subject} has the mode {mode} in the destination"

    def _changed_settings(self) -> dict[str | None, dict[str, Any]]:
        """Returns the settings to change in the destination registry, by subject or context. The key None stands for
        the default context.

        A context is a namespace for subjects, and has default settings for them. Normally a context's defaults are
        copied from the source registry. But a context in the destination may also hold subjects that the source lacks,
        and new defaults would affect those subjects. Such a context keeps its defaults. Each copied subject then gets
        the source's defaults as its own settings.
        """
        source = self.source.registry
        destination = self._destination.registry
        shared = set(map(context_prefix, {*self._destination.subjects} - {*self.source.subjects}))
        wanted, present = (each.map_by_key(each.settings, self.source.subjects) for each in (source, destination))
        changes: dict[str | None, dict[str, Any]] = {}
        for context, subjects in groupby(sorted(self.source.subjects, key=context_prefix), context_prefix):
            scope = context or None
            defaults = _differences(source.settings(scope), destination.settings(scope))
            if context not in shared:
                changes[scope] = defaults
                defaults = {}
            for subject in subjects:
                changes[subject] = _differences(defaults | wanted[subject], present[subject])
        return {scope: settings for scope, settings in changes.items() if settings}


def _differences(wanted: dict[str, Any], present: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in wanted.items() if present.get(key) != value}


@contextmanager
def _deferred_signals() -> Iterator[None]:
    """Delays SIGINT, SIGTERM and SIGHUP until the block ends, so that Ctrl-C cannot leave a subject in IMPORT mode."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGINT, signal.SIGTERM, signal.SIGHUP))
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


@contextmanager
def _import_mode(registry: Registry, subject: str) -> Iterator[None]:
    """Puts one subject into IMPORT mode for the duration of the block. Applications can keep using the other
    subjects.
    """
    if registry.mode(subject) == IMPORT:
        yield
        return
    before = registry.mode(subject, is_own=True)
    try:
        registry.set_mode(subject, IMPORT)
        yield
    finally:
        if registry.mode(subject, is_own=True) != before:
            registry.set_mode(subject, before)
