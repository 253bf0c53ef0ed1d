"""The registry's state, built from the records of `_schemas`, with the indexes that the API calls need.

A schema id always belongs to the first schema that was stored with it. If a later record has the same id but a
different schema, the state rejects that record, as Confluent's registry does.

The rejected record is still in the topic. Log compaction keeps only the latest record of each key, so it could keep the
rejected record and drop an earlier, valid one. To prevent that, `repairs` returns records that overwrite the rejected
ones.

Schemas are not parsed while the topic is read, unless two records have the same id and different schema texts.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, Final

import msgspec
from msgspec.json import decode
from msgspec.structs import replace

from gateway.registry.state import records
from gateway.registry.state.parser import Parser
from gateway.registry.state.records import Config, Deletion, HighestIds, Key, Mode, TopicRecord, Version, encode_key
from gateway.registry.state.subjects import (
    ABOVE_CONTEXTS,
    DEFAULT_CONTEXT,
    context_of,
    scopes_of,
    split,
    within,
)

READWRITE: Final = "READWRITE"
READONLY_OVERRIDE: Final = "READONLY_OVERRIDE"
_KEY: Final = msgspec.json.Decoder(Key)
_VERSION: Final = msgspec.json.Decoder(Version)


class State:
    def __init__(self, defaults: Config) -> None:
        """Creates an empty state. `defaults` are used for settings that no record in `_schemas` sets."""
        self.defaults = defaults
        self.subjects: dict[str, dict[int, Version]] = {}
        """The versions of each subject, by version number, oldest first. Soft-deleted versions are included."""
        self.configs: dict[str, Config] = {}
        self.modes: dict[str, str] = {}
        self.recorded_contexts: set[str] = set()
        self.associations: dict[bytes, dict[str, Any]] = {}
        self.highest_ids: dict[str, int] = {}
        """The highest schema id ever used in each context."""
        self.parser = Parser(self.version)
        self._ids: dict[str, dict[int, dict[str, list[Version]]]] = {}
        """The versions, indexed by context, schema id and subject."""
        self._guids: dict[str, list[tuple[str, int]]] = {}
        self._referrers: dict[tuple[str, int], set[tuple[str, int]]] = {}
        self._spellings: dict[bytes, set[bytes]] = {}
        """Maps a record key, as this registry encodes it, to the other encodings of that key in the topic.

        Other registries may write the same JSON key with different bytes. Compaction compares bytes, so deleting the
        key takes one tombstone for each encoding.
        """
        self._rejected: dict[bytes, Version] = {}
        """The schema versions that this registry has read from `_schemas` but rejected, by record key.

        A version is rejected if its schema id already belongs to a different schema. The entry is removed when a valid
        record with the same key follows.
        """

    # Queries.

    def version(self, subject: str, number: int) -> Version | None:
        return self.subjects.get(subject, {}).get(number)

    def newest_first(self, subject: str, with_deleted: bool = False) -> Iterator[Version]:
        """Yields a subject's versions, newest first.

        The method iterates over a copy of the versions, so it is safe to change the state meanwhile.
        """
        versions = list(self.subjects.get(subject, {}).values())
        return (each for each in reversed(versions) if with_deleted or not each.deleted)

    def latest(self, subject: str, with_deleted: bool = False) -> Version | None:
        versions = reversed(self.subjects.get(subject, {}).values())
        return next((each for each in versions if with_deleted or not each.deleted), None)

    def uses(self, context: str, id: int) -> dict[str, list[Version]]:
        """Returns the versions that have the schema id `id` in `context`, grouped by subject."""
        return self._ids.get(context, {}).get(id, {})

    def with_id(self, context: str, id: int) -> Version | None:
        versions = next(iter(self.uses(context, id).values()), None)
        return None if versions is None else versions[-1]

    def with_guid(self, guid: str) -> list[Version]:
        """Returns the stored schemas with this GUID. If several versions share a schema id, only one of those versions
        is included."""
        return [found for place in self._guids.get(guid, ()) if (found := self.with_id(*place)) is not None]

    def referrers(self, version: Version, with_deleted: bool) -> list[Version]:
        places = sorted(self._referrers.get((version.subject, version.version), ()))
        found = (self.subjects[subject][number] for subject, number in places)
        return [each for each in found if with_deleted or not each.deleted]

    def contexts(self) -> list[str]:
        """Returns the names of all schema contexts: the default context first, and the rest in sorted order."""
        return [DEFAULT_CONTEXT, *sorted((self.recorded_contexts | self._ids.keys()) - {DEFAULT_CONTEXT})]

    def versions_in(self, scope: str) -> list[Version]:
        context, name = split(scope)
        if name:
            return list(self.subjects.get(scope, {}).values())
        subjects = (each for each in self.subjects if scope == ABOVE_CONTEXTS or context_of(each) == context)
        return [version for subject in subjects for version in self.subjects[subject].values()]

    def config_in(self, scope: str) -> Config:
        """Returns the effective settings of a subject or context.

        Each setting comes from the narrowest scope that sets it.
        """
        merged = self.defaults
        for each in reversed(scopes_of(scope)):
            if each in self.configs:
                fields = msgspec.structs.asdict(self.configs[each])
                merged = replace(merged, **{name: value for name, value in fields.items() if value is not None})
        return merged

    def mode_in(self, scope: str) -> str:
        modes = [self.modes[each] for each in scopes_of(scope) if each in self.modes]
        return READONLY_OVERRIDE if READONLY_OVERRIDE in modes else next(iter(modes), READWRITE)

    def behind_alias(self, subject: str) -> str:
        config = self.configs.get(subject)
        return (
            subject if config is None or not config.alias or not subject else within(context_of(subject), config.alias)
        )

    # New records.

    def tombstones(self, keys: Iterable[Key]) -> list[TopicRecord]:
        """Returns the tombstones for these keys.

        If different registries have encoded the same JSON key with different bytes, each encoding gets its own
        tombstone.
        """
        return [
            TopicRecord(spelling, None)
            for key in map(encode_key, keys)
            for spelling in (key, *sorted(self._spellings.get(key, ())))
        ]

    def repairs(self) -> list[TopicRecord]:
        """Returns the records to write to `_schemas` in order to overwrite the records that this registry has rejected.

        The registry rejects a record whose schema id already belongs to a different schema. If that record stayed the
        latest one with its key, compaction would keep it and drop the earlier, valid record. So the result has one
        record for each affected key. This record repeats the key's last valid value, or is a tombstone if there is
        none.
        """
        accepted = {key: self.version(each.subject, each.version) for key, each in self._rejected.items()}
        return [TopicRecord(key, None if each is None else msgspec.json.encode(each)) for key, each in accepted.items()]

    # Records of the topic.

    def apply(self, raw_key: bytes | None, value: bytes | None) -> str | None:
        """Applies the next record of `_schemas` to the state.

        Returns None on success, and the reason if the record is rejected or unreadable.
        """
        try:
            key = _KEY.decode(raw_key or b"")
            problem = self._apply(key, raw_key or b"", value or None)
        except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
            return f"it cannot be read: {error}"
        if raw_key and raw_key != (usual := encode_key(key)):
            if value is not None:
                self._spellings.setdefault(usual, set()).add(raw_key)
            elif usual in self._spellings:
                self._spellings[usual].discard(raw_key)
        return problem

    def _apply(self, key: Key, raw_key: bytes, value: bytes | None) -> str | None:
        scope = key.subject or ""
        match key.keytype:
            case records.SCHEMA if value is not None:
                return self._accept(raw_key, _VERSION.decode(value))
            case records.SCHEMA:
                self._rejected.pop(raw_key, None)
                self._remove(self.version(scope, key.version or 0))
            case records.CONFIG if value is not None:
                self.configs[scope] = replace(decode(value, type=Config), subject=None)
            case records.CONFIG:
                self.configs.pop(scope, None)
            case records.MODE if value is not None:
                self.modes[scope] = decode(value, type=Mode).mode
            case records.MODE:
                self.modes.pop(scope, None)
            case records.CONTEXT if value is not None:
                self.recorded_contexts.add(key.context or DEFAULT_CONTEXT)
            case records.CONTEXT:
                self.recorded_contexts.discard(key.context or DEFAULT_CONTEXT)
            case records.ASSOC if value is not None:
                self.associations[encode_key(key)] = decode(value, type=dict[str, Any])
            case records.ASSOC:
                self.associations.pop(encode_key(key), None)
            case records.DELETE_SUBJECT if value is not None:
                self._soft_delete(decode(value, type=Deletion))
            case records.CLEAR_SUBJECT if value is not None:
                self._clear(scope)
            case records.NOOP if value is not None:
                for context, id in decode(value, type=HighestIds).highest_ids.items():
                    self._count(context, id)
            case records.DELETE_SUBJECT | records.CLEAR_SUBJECT | records.NOOP:
                pass
            case _:
                return f"its keytype {key.keytype!r} is unknown"
        return None

    def _accept(self, raw_key: bytes, new: Version) -> str | None:
        old = self.version(new.subject, new.version)
        known = self.with_id(context_of(new.subject), new.id)
        if known is not None and (known.schema, known.schema_type) != (new.schema, new.schema_type):
            # Karapace prints a schema in its own way when it deletes it, or uses it for another subject.
            is_deletion = new.deleted and old is not None and old.id == new.id
            if not is_deletion and not self.parser.is_respelled(known, new):
                self._rejected[raw_key] = new
                return (
                    f"the id {new.id} belongs to another schema, version {known.version} of {known.subject!r}: {new!r}"
                )
        self._rejected.pop(raw_key, None)
        if old is not None and old.id == new.id:
            # Karapace drops metadata and rules as well, so only the deletion counts.
            self._put(replace(old, deleted=new.deleted))
        else:
            self._remove(old)
            self._add(new if known is None else _as_version_of(known, new))
        return None

    def _soft_delete(self, deletion: Deletion) -> None:
        for each in self.versions_in(deletion.subject):
            if each.subject == deletion.subject and each.version <= deletion.version and not each.deleted:
                self._put(replace(each, deleted=True))

    def _clear(self, scope: str) -> None:
        for each in self.versions_in(scope):
            if each.deleted:
                self._remove(each)

    # Indexes.

    def _add(self, new: Version) -> None:
        context = context_of(new.subject)
        versions = self.subjects.setdefault(new.subject, {})
        is_in_order = new.version > next(reversed(versions), 0)
        versions[new.version] = new
        if not is_in_order:
            self.subjects[new.subject] = dict(sorted(versions.items()))
        uses = self._ids.setdefault(context, {}).setdefault(new.id, {})
        if not uses:
            self._guids.setdefault(new.guid(), []).append((context, new.id))
        uses.setdefault(new.subject, []).append(new)
        for each in new.references or ():
            target = (within(context, each.subject), each.version)
            self._referrers.setdefault(target, set()).add((new.subject, new.version))
        self._count(context, new.id)

    def _put(self, new: Version) -> None:
        """Replaces a stored version with `new`, which has the same subject, number and content."""
        self.subjects[new.subject][new.version] = new
        versions = self.uses(context_of(new.subject), new.id)[new.subject]
        versions[:] = [new if each.version == new.version else each for each in versions]

    def _remove(self, old: Version | None) -> None:
        if old is None:
            return
        context = context_of(old.subject)
        del self.subjects[old.subject][old.version]
        _drop_if_empty(self.subjects, old.subject)
        uses = self._ids[context][old.id]
        uses[old.subject].remove(old)
        _drop_if_empty(uses, old.subject)
        if not uses:
            self._guids[old.guid()].remove((context, old.id))
            _drop_if_empty(self._guids, old.guid())
            del self._ids[context][old.id]
            _drop_if_empty(self._ids, context)
        for target in {(within(context, each.subject), each.version) for each in old.references or ()}:
            self._referrers[target].remove((old.subject, old.version))
            _drop_if_empty(self._referrers, target)
        self.parser.forget(old)

    def _count(self, context: str, id: int) -> None:
        self.highest_ids[context] = max(self.highest_ids.get(context, 0), id)


def _as_version_of(known: Version, new: Version) -> Version:
    """Returns a copy of `known` with the subject, version number and deletion flag of `new`.

    `known` and `new` have the same schema id. Storing this copy instead of `new` keeps their schema text in memory only
    once.
    """
    return replace(known, subject=new.subject, version=new.version, deleted=new.deleted)


def _drop_if_empty(index: dict[Any, Any], key: object) -> None:
    if not index[key]:
        del index[key]
