"""Writes the cluster file of an existing cluster.

The cluster may hold a setting, ACL or quota that a cluster file cannot express. To detect this, the export parses each
entry as `barnabas apply` would. An entry that fails to parse, or that parses into something different, is left out.
So is whatever the login may not read: a tenant of a shared cluster often sees only its own topics. Comments at the top
of the file name each omission (`omissions.py`).
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from typing import Any, Final, NamedTuple

import yaml

from admin.acl_syntax import kind_word, name_word, operation_word
from admin.ineffective_acls import AclChecker
from admin.quotas import KINDS, format_entity, format_quota
from admin.settings import SOURCES
from client.acls import Entry as AclEntry
from client.acls import Pattern
from client.client import Client
from client.configs import (
    BROKER,
    GROUP,
    STATIC,
    TOPIC,
    Entry,
    Resource,
    config_resources,
    describe_broker_configs,
    describe_configs,
)
from client.errors import DENIED, ClientError, RefusedError, UnsupportedApiError
from client.features import describe_features
from client.quotas import describe_quotas
from client.schemas.registry import DEPTH_MAX, LATEST, Registry, Version
from client.topics import all_topics
from client.users import describe_passwords
from commands.cluster_file.access import HALF_CREATED, existing_acls
from commands.cluster_file.declarations import SCHEMA_KEYS, STATE_KEYS, parse_acls, parse_quotas, parse_setting
from commands.cluster_file.document import FileError, Value
from commands.cluster_file.inherited import InheritedSettings
from commands.cluster_file.omissions import Omissions
from commands.cluster_file.topics import CLUSTER, replica_counts
from common.listing import some_of
from config.restore_keys import TAKE_OVER
from protocol.acls import WILDCARD, ResourceType
from protocol.features import GROUP_VERSION
from protocol.internal_topics import INTERNAL_TOPICS
from protocol.sasl.scram import MECHANISMS, MIN_ITERATIONS

_DENIED: Final = "No right to describe-configs on them"


class _StoredSchema(NamedTuple):
    version: Version
    annotations: list[str]
    level: str | None


class Exporter:
    def __init__(self, client: Client, registry: Registry | None, omissions: Omissions) -> None:
        self._client, self._registry, self._omissions = client, registry, omissions
        self._acl_checker = AclChecker(client)
        self._versions: dict[str, set[int]] = {}
        """The versions of each subject that are exported."""
        self._stored: dict[tuple[str, int | str], _StoredSchema] = {}
        self._references: list[tuple[str, int, dict[str, object]]] = []

    def export(self, *, with_topics: bool = True) -> str:
        """Returns the YAML text of a cluster file that describes the cluster. Raises ClientError if a request fails.

        Without the topics, it also lacks the cluster's settings, which are mostly the defaults for topics.
        """
        client = self._client
        cluster = self._if_permitted("the settings of the cluster", self._cluster) if with_topics else None
        sections: dict[str, Callable[[], object]] = {
            "groups": lambda: dict(self._groups()),
            "users": lambda: dict(self._users()),
            "acls": lambda: list(self._acls()),
            "quotas": lambda: dict(sorted(self._quotas())),
        }
        content = {
            "cluster": cluster and {"config": cluster},
            "topics": self._if_permitted("any topics", lambda: dict(self._topics())) if with_topics else None,
            **client.map_by_key(lambda name: self._if_permitted(f"any {name}", sections[name]), sections),
        }
        self._number_references()
        self._if_permitted("any settings of brokers", self._note_other_settings, is_expressible=False)
        if self._registry is not None and (level := self._registry.level()) not in (None, "BACKWARD"):
            self._omissions.add(f"the compatibility level {level} of the whole registry")
        if self._versions:
            self._omissions.add(
                "schema ids and older versions. Another registry assigns other ids, so records that are "
                "copied there unchanged are decoded with the wrong schema"
            )
        text = yaml.dump(_filled(content), Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=2**30)
        return self._omissions.as_comments() + text

    def _if_permitted[T](self, what: str, read: Callable[[], T], *, is_expressible: bool = True) -> T | None:
        """Returns the result of `read`. If the cluster denies it, notes that `what` is left out, and returns None."""
        try:
            return read()
        except (RefusedError, UnsupportedApiError) as error:
            if isinstance(error, RefusedError) and error.code not in DENIED:
                raise
            self._omissions.add(f"{what}. {error}", is_unread=is_expressible)
            return None

    def _cluster(self) -> dict[str, object]:
        cluster = self._config("cluster", "the cluster", describe_configs(self._client, [CLUSTER])[CLUSTER])
        if cluster.get("min.insync.replicas") == 1 and not self._has_higher_static_minimum():
            del cluster["min.insync.replicas"]  # A controller stores this default by itself.
        return cluster

    def _has_higher_static_minimum(self) -> bool:
        """Whether some broker's server.properties sets min.insync.replicas above 1.

        A controller stores a cluster-wide min.insync.replicas=1 by default, so the export normally leaves that setting
        out. But the cluster-wide setting overrides server.properties. If a broker's file has a higher value, the
        cluster-wide setting makes a difference, and must be exported.
        """
        found = self._describe_brokers(["min.insync.replicas"])
        synonyms = (each for entries in found.values() for entry in entries for each in entry.synonyms)
        return any(each.source == STATIC and each.value != "1" for each in synonyms)

    def _describe_brokers(self, keys: list[str] | None) -> dict[int, list[Entry]]:
        brokers = sorted(self._client.retry(self._client.view).nodes)
        return describe_broker_configs(self._client, brokers, keys=keys, synonyms=keys is not None)

    def _note_other_settings(self) -> None:
        for node, entries in self._describe_brokers(None).items():
            own = {each.name for each in entries if SOURCES.get(each.config_source) == "broker"}
            if names := sorted(own - STATE_KEYS):
                self._omissions.add(f"the settings of broker {node}: {some_of(names)}")
        with suppress(UnsupportedApiError):
            if names := config_resources(self._client):
                self._omissions.add(f"the client metrics subscriptions {some_of(names)}")

    def _config(self, kind: str, owner: str, entries: Iterable[Entry]) -> dict[str, object]:
        found: dict[str, object] = {}
        for each in sorted(entries, key=lambda each: each.name):
            if SOURCES.get(each.config_source) == kind and each.name not in (*STATE_KEYS, TAKE_OVER):
                try:
                    text = parse_setting(kind, each.name, Value(each.value or "", owner))
                except FileError as error:
                    self._omissions.add(f"{error}")
                else:
                    found[each.name] = _scalar(text)
        return found

    def _topics(self) -> Iterator[tuple[str, object]]:
        topics = [each for each in all_topics(self._client) if not (each.is_internal or each.name in INTERNAL_TOPICS)]
        resources = [Resource(TOPIC, each.name) for each in topics]
        brokers = sorted(self._client.retry(self._client.view).nodes)
        by_broker = self._client.map_by_key(
            lambda each: describe_configs(self._client, resources, to=each, skips_denied=True), brokers
        )
        # A topic without its settings would be created with another retention.
        denied = {each.name for each in resources if any(each not in found for found in by_broker.values())}
        if denied:
            self._omissions.add(f"the topics {', '.join(sorted(denied))}. {_DENIED}", is_unread=True)
            topics = [each for each in topics if each.name not in denied]
        configs, inherited = by_broker[brokers[0]], InheritedSettings(by_broker)
        replicas = replica_counts(self._client, topics)
        broker = Resource(BROKER, str(brokers[0]))
        defaults = describe_configs(self._client, [broker], keys=["default.replication.factor"], skips_denied=True)
        is_default_single = broker in defaults and all(each.value == "1" for each in defaults[broker])
        subjects = set(self._registry.subjects()) if self._registry is not None else set()
        names = [name for topic in topics for end in SCHEMA_KEYS.values() if (name := topic.name + end) in subjects]
        self._read_schemas([(name, LATEST) for name in names])
        for topic in topics:
            count, *others = replicas[topic.name]
            if others:
                self._omissions.add(f"the replicas of topic {topic.name}, whose partitions have different numbers")
            content = {
                "partitions": len(topic.partitions),
                "replicas": None if others or (count == 1 and is_default_single) else count,
                "config": self._config("topic", f"topic {topic.name}", configs[Resource(TOPIC, topic.name)])
                | {key: _scalar(text) for key, text in inherited.retention_of(topic).items()},
                **{
                    key: self._schema(topic.name + end, LATEST, 0)
                    for key, end in SCHEMA_KEYS.items()
                    if topic.name + end in subjects
                },
            }
            yield topic.name, _filled(content)
        inherited.report(self._omissions)
        if unused := sorted(subjects - self._versions.keys()):
            self._omissions.add(f"the subjects {some_of(unused)}, which no exported topic has as its key or value")

    def _read_schemas(self, keys: Collection[tuple[str, int | str]]) -> None:
        """Fetches the schema for each (subject, version) in `keys`, concurrently. Then fetches the schemas that those
        schemas refer to."""
        for _ in range(DEPTH_MAX + 1):
            if self._registry is None or not keys:
                return
            found = self._registry.map_by_key(lambda key: self._read_schema(*key), keys)
            self._stored |= found
            references = (each for stored in found.values() for each in stored.version.references or ())
            keys = [
                key
                for key in dict.fromkeys((each.subject, each.version) for each in references)
                if key not in self._stored
            ]

    def _read_schema(self, subject: str, version: int | str) -> _StoredSchema:
        assert self._registry is not None
        found = self._registry.version(subject, version, deleted=version != LATEST)
        return _StoredSchema(found, self._registry.annotations(subject, found.version), self._registry.level(subject))

    def _schema(self, subject: str, version: int | str, depth: int) -> dict[str, object]:
        if depth > DEPTH_MAX:
            raise ClientError(f"The references of {subject} form a cycle, or a chain of more than {DEPTH_MAX}")
        found, keys, level = self._stored[subject, version]
        if found.version not in (seen := self._versions.setdefault(subject, set())):
            seen.add(found.version)
            if keys:
                self._omissions.add(f"the {' and '.join(keys)} of {subject}, version {found.version}")
        references: dict[str, dict[str, object]] = {}
        for each in found.references or ():
            references[each.name] = {"subject": each.subject, **self._schema(each.subject, each.version, depth + 1)}
            self._references.append((each.subject, each.version, references[each.name]))
        return _filled(
            {"type": found.schema_type, "compatibility": level, "text": found.schema, "references": references}
        )

    def _number_references(self) -> None:
        """Adds a `version` field to exported schema references, where one is needed.

        Schemas may refer to different versions of the same subject. `barnabas apply` must register those versions in
        the right order, so each reference to that subject gets a version number. A reference to version -1 (the latest)
        gets the highest exported version number.
        """
        for subject, version, content in self._references:
            if len(versions := self._versions[subject]) > 1:
                content["version"] = version if version > 0 else max(versions)

    def _groups(self) -> Iterator[tuple[str, object]]:
        try:
            names = config_resources(self._client, GROUP)
        except UnsupportedApiError:
            if GROUP_VERSION in describe_features(self._client):  # Groups have had settings since Kafka 4.0.
                self._omissions.add("any settings of groups, which Kafka 4.0 cannot list", is_unread=True)
            return
        found = describe_configs(self._client, [Resource(GROUP, name) for name in names], skips_denied=True)
        if denied := [name for name in names if Resource(GROUP, name) not in found]:
            self._omissions.add(f"the groups {', '.join(denied)}. {_DENIED}", is_unread=True)
        for resource, entries in sorted(found.items()):
            if config := self._config("group", f"group {resource.name}", entries):
                yield resource.name, {"config": config}

    def _users(self) -> Iterator[tuple[str, object]]:
        taken: set[str] = set()
        for name, present in sorted(describe_passwords(self._client).items()):
            stem = variable = re.sub(r"^(?=[0-9])|[^A-Z0-9]", "_", name.upper()) + "_PASSWORD"
            number = 1
            while variable in taken:
                variable = f"{stem}_{(number := number + 1)}"
            taken.add(variable)
            if (iterations := max(present.values(), default=0)) > MIN_ITERATIONS + 1:  # See HALF_CREATED.
                self._omissions.add(f"the {iterations} SCRAM iterations of user {name}")
            has_all = present.keys() == MECHANISMS.keys() or present == HALF_CREATED
            yield name, _filled({"password-env": variable, "mechanisms": None if has_all else sorted(present)})

    def _acls(self) -> Iterator[dict[str, str]]:
        operations: dict[tuple[str, Pattern, int, str], list[AclEntry]] = {}
        for pattern, entries in (existing_acls(self._client) or {}).items():
            for entry in sorted(entries):
                if problem := self._problem_with_acl(pattern, entry):
                    self._omissions.add(f"the ACL `{' '.join(_acl(pattern, [entry]).values())}`: {problem}")
                else:
                    operations.setdefault((entry.principal, pattern, entry.permission, entry.host), []).append(entry)
        return (_acl(key[1], entries) for key, entries in sorted(operations.items()))

    def _problem_with_acl(self, pattern: Pattern, entry: AclEntry) -> str | None:
        problems = self._acl_checker.find_problems({pattern: [entry]})
        with suppress(FileError):
            written = {key: Value(text, "") for key, text in _acl(pattern, [entry]).items()}
            if not problems and parse_acls(Value(written, "")).entries == {pattern: [entry]}:
                return None
        return problems[0] if problems else "it matches no request"

    def _quotas(self) -> Iterator[tuple[str, object]]:
        for entity, values in describe_quotas(self._client, {}, is_strict=False):
            named = {kind: entity[kind] for kind in KINDS.values() if kind in entity}
            owner = format_entity(named, _quote)
            numbers = {key: format_quota(value) for key, value in sorted(values.items())}
            try:
                parse_quotas(owner, Value({key: Value(str(each), owner) for key, each in numbers.items()}, owner))
            except FileError as error:
                self._omissions.add(f"the quotas of {error}")
            else:
                yield owner, numbers


def _acl(pattern: Pattern, entries: list[AclEntry]) -> dict[str, str]:
    principal, host, _, permission = entries[0]
    words = [principal, ",".join(operation_word(each.operation) for each in entries), kind_word(pattern)]
    words += [] if pattern.type is ResourceType.CLUSTER else [name_word(pattern)]
    return {permission.name.lower(): " ".join(map(_quote, words)), **({} if host == WILDCARD else {"from": host})}


def _scalar(text: str) -> object:
    is_number = re.fullmatch(r"0|-?[1-9][0-9]{0,14}", text)
    return int(text) if is_number else {"true": True, "false": False}.get(text, text)


def _quote(word: str) -> str:
    return word if re.fullmatch(r"""[^\s'"\\]+""", word) else shlex.quote(word)


def _filled(content: dict[str, Any]) -> dict[str, object]:
    return {key: value for key, value in content.items() if value}


class _Dumper(yaml.SafeDumper):
    def represent_text(self, text: str) -> yaml.ScalarNode:
        """Chooses the YAML style for a string.

        A string with control characters gets double quotes, the only style that allows escapes.
        """
        style = None if text.isprintable() else "|" if text.replace("\n", "").isprintable() else '"'
        return self.represent_scalar("tag:yaml.org,2002:str", text, style)


_Dumper.add_representer(str, _Dumper.represent_text)
