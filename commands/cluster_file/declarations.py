"""Reads what a cluster file declares, and runs the checks that are possible without contacting a cluster."""

from __future__ import annotations

import math
import os
import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple

from admin import acl_syntax
from admin.quotas import QuotaSyntaxError, parse_entity, quota
from admin.settings import describe_missing_unit, key_table, setting_hint, without_listener, without_unit
from client.acls import Entry, Pattern
from client.errors import ClientError
from client.name_matching import did_you_mean
from client.schemas.languages import language_of
from client.schemas.registry import AVRO, JSON, PROTOBUF, Definition
from commands.cluster_file.document import FileError, Value, find_variables, read_document
from commands.schemas.files import read_schema
from commands.secret_files import read_password
from config.apply_messages import HISTORY_KEY
from config.definition import ConfigError, Type, parse_type
from config.migration import SOURCE_KEY
from config.protection import PROTECTED
from config.restore_keys import RESTORE_KEYS
from protocol.acls import WILDCARD, Permission
from protocol.internal_topics import INTERNAL_TOPICS
from protocol.sasl.scram import MECHANISMS
from protocol.topic_names import topic_name_problem
from schemas.levels import Level

SECTIONS: Final = ("cluster", "topics", "groups", "users", "acls", "quotas")
SCHEMA_KEYS: Final = {"key-schema": "-key", "value-schema": "-value"}
"""The fields that name a schema in a topic's declaration. Each field maps to the suffix of the schema's subject name.

For example, the `value-schema` of the topic `orders` is registered under the subject `orders-value`.
"""
TOPIC_KEYS: Final = ("partitions", "replicas", "config", *SCHEMA_KEYS)
DEFINITION_KEYS: Final = ("file", "text", "type", "compatibility", "references", "version")
USER_KEYS: Final = ("password-env", "password-file", "mechanisms")
ACL_KEYS: Final = ("allow", "deny", "from")
STATE_KEYS: Final = frozenset(
    {
        *(*RESTORE_KEYS, HISTORY_KEY, SOURCE_KEY),
        *("barnabas.compatible.release", "barnabas.retention.paused", "barnabas.tiered.accept.store"),
        *("leader.replication.throttled.replicas", "follower.replication.throttled.replicas"),
    }
)
"""The settings in which a restore, a repair, a migration or a reassignment stores its state.

A cluster file may not declare them.
"""
TEXT_BYTES_MAX: Final = 32767
"""The maximum length of a string in Kafka's protocol, in bytes."""


class Settings(NamedTuple):
    place: str
    values: dict[str, str]


class Topic(NamedTuple):
    place: str
    partitions: int | None
    replicas: int | None
    config: dict[str, str]


class Subject(NamedTuple):
    place: str
    name: str
    definition: Definition
    level: Level | None
    references: dict[str, Subject]
    rank: float
    """This schema's place in the registration order of its subject. The lowest rank is registered first.

    A topic's key or value schema has an infinite rank, so it is registered last. A referenced schema is ranked by the
    `version` in the reference, or has rank 0 if the reference gives no version.
    """
    file: str | None = None

    @property
    def is_of_topic(self) -> bool:
        return self.rank == math.inf


class User(NamedTuple):
    place: str
    variable: str | None
    file: Path | None
    mechanisms: list[str]
    """The user's SCRAM mechanisms. Empty if the file does not name any."""

    def read_password(self) -> str:
        """Reads the user's password from the declared file or environment variable. Raises ClientError if the password
        is empty or invalid.
        """
        if self.file is not None:
            password, source = read_password(str(self.file)), f"the first line of {self.file} is empty"
        else:
            # A name in another style may be the password itself, typed in the wrong place.
            shown = self.variable if (self.variable or "").isupper() else "that password-env names"
            password, source = os.environ.get(self.variable or "", ""), f"the variable {shown} is not set"
        if not password:
            raise ClientError(f"there is no password: {source}")
        if password != password.encode(errors="replace").decode() or {"\r", "\n"} & set(password):
            raise ClientError("the password must be one line of UTF-8 text")
        return password


class Quotas(NamedTuple):
    place: str
    entity: dict[str, str | None]
    values: dict[str, float]


class Acls(NamedTuple):
    place: str
    entries: dict[Pattern, list[Entry]]


@dataclass
class Declarations:
    cluster: Settings = field(default_factory=lambda: Settings("", {}))
    topics: dict[str, Topic] = field(default_factory=dict)
    protected: set[str] = field(default_factory=set)
    """The topics to protect. That takes several requests, so the setting is not in their `config`."""
    subjects: list[Subject] = field(default_factory=list)
    groups: dict[str, Settings] = field(default_factory=dict)
    users: dict[str, User] = field(default_factory=dict)
    acls: list[Acls] = field(default_factory=list)
    quotas: list[Quotas] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)

    def all_subjects(self) -> Iterator[Subject]:
        """Yields the topics' schemas, and all schemas that they refer to, directly or indirectly."""
        left = list(self.subjects)
        while left:
            yield (subject := left.pop())
            left += subject.references.values()


def read_declarations(file: str) -> Declarations:
    """Reads and validates a cluster file. Paths in the file are relative to its folder. Raises FileError."""
    document, folder, found = read_document(file), Path(file).parent, Declarations()
    # As in Compose, keys that begin with x- are a place for anchors.
    used = {key: value for key, value in document.entries("the file").items() if not key.startswith("x-")}
    document, empty = document._replace(content=used), Value("", document.place, is_plain=True)
    sections = dict.fromkeys(SECTIONS, empty) | document.entries("the file", SECTIONS)
    found.cluster = _settings("cluster", sections["cluster"])
    found.warnings = list(dict.fromkeys((*find_variables(document), *_find_missing_units(document))))
    similar: dict[str, str] = {}
    for name, value in sections["topics"].entries("topics").items():
        if problem := topic_name_problem(name) or (name in INTERNAL_TOPICS and f"{name} is an internal topic"):
            raise value.error(problem)
        if (other := similar.setdefault(name.replace(".", "_"), name)) != name:
            raise value.error(f"the topics {other} and {name} collide, because Kafka treats . and _ alike")
        keys = value.entries(f"topic {name}", TOPIC_KEYS)
        counts = _count(keys, "partitions", 2**31 - 1), _count(keys, "replicas", 2**15 - 1)
        config = _config("topic", keys)
        if config.pop(PROTECTED, None) is not None:
            found.protected.add(name)
        found.topics[name] = Topic(value.place, *counts, config)
        found.subjects += [_subject(name + end, keys[key], folder) for key, end in SCHEMA_KEYS.items() if key in keys]
    found.groups = {name: _settings("group", value) for name, value in _named(sections["groups"], "groups")}
    found.users = {name: _user(name, value, folder) for name, value in _named(sections["users"], "users")}
    found.acls = [parse_acls(value) for value in sections["acls"].items("acls")]
    owners: dict[frozenset[object], str] = {}
    for owner, value in _named(sections["quotas"], "quotas"):
        found.quotas.append(parse_quotas(owner, value))
        if (other := owners.setdefault(frozenset(found.quotas[-1].entity.items()), owner)) != owner:
            raise value.error(f"{owner} is the same as {other}")
    return found


def _named(section: Value, what: str) -> Iterator[tuple[str, Value]]:
    for name, value in section.entries(what).items():
        if not 0 < len(name.encode()) <= TEXT_BYTES_MAX:
            raise value.error(f"a name must have 1 to {TEXT_BYTES_MAX} bytes")
        yield name, value


def _count(keys: Mapping[str, Value], key: str, limit: int) -> int | None:
    if key not in keys:
        return None
    text = keys[key].text(key)
    if not re.fullmatch(r"[0-9]{1,10}", text) or not 1 <= int(text) <= limit:
        raise keys[key].error(f"{key} must be a whole number from 1 to {limit}")
    return int(text)


def _find_missing_units(value: Value) -> Iterator[str]:
    for key, each in value.content.items() if isinstance(value.content, dict) else ():
        if isinstance(each.content, str) and (problem := describe_missing_unit(key, each.content)):
            yield f"{each.place}: {problem}"
        yield from _find_missing_units(each)


def _settings(kind: str, value: Value) -> Settings:
    return Settings(value.place, _config(kind, value.entries(f"a {kind}", ["config"])))


def _config(kind: str, keys: Mapping[str, Value]) -> dict[str, str]:
    entries = keys["config"].entries("config") if "config" in keys else {}
    return {name: parse_setting(kind, name, value) for name, value in entries.items()}


def parse_setting(kind: str, name: str, value: Value) -> str:
    """Returns the text of a setting, after checking its name and the type of its value.

    The value's range is not checked here. The cluster checks it, because the valid range depends on the release.
    """
    table = key_table(kind)
    key = table.get(without_listener(name))
    if key is None:
        shown = re.split("[=:]", name)[0]
        hint = "; write it as `KEY: VALUE`" if shown != name else did_you_mean(name.lower(), table)
        raise value.error(f"a {kind} has no setting {shown}{hint}")
    if key.is_sensitive or name in STATE_KEYS:
        what = "a secret" if key.is_sensitive else "the state of an operation"
        raise value.error(f"{name} is {what}, which does not belong in this file: use `barnabas config set`")
    parts = value.content if key.type is Type.LIST and isinstance(value.content, list) else [value]
    text = without_unit(name, ",".join(part.text(name) for part in parts))
    if len(text.encode()) > TEXT_BYTES_MAX:
        raise value.error(f"{name} has more than {TEXT_BYTES_MAX} bytes")
    try:
        if parse_type(key, text) is False and name == PROTECTED:
            raise value.error(f"a file cannot end a protection: remove {name}, and run `barnabas topic unprotect`")
    except ConfigError as error:
        raise value.error(f"{error}{setting_hint(kind, key.name, text)}") from None
    return text


def _choice(value: Value, what: str, choices: tuple[str, ...]) -> str:
    text = value.text(what).upper()
    if text not in choices:
        raise value.error(f"{what} must be one of {', '.join(choices)}{did_you_mean(text, choices)}")
    return text


def _subject(name: str, value: Value, folder: Path, *, is_reference: bool = False) -> Subject:
    known = (*DEFINITION_KEYS, *["subject"] * is_reference)
    keys = {"file": value} if isinstance(value.content, str) else value.entries("a schema", known)
    if ("file" in keys) == ("text" in keys):
        raise value.error("a schema needs either `file` or `text`")
    if "version" in keys and not is_reference:
        raise keys["version"].error("only a reference has a version; a topic's own schema is registered last")
    language = _choice(keys["type"], "type", (AVRO, JSON, PROTOBUF)) if "type" in keys else None
    file = str((folder / keys["file"].text("a schema's file")).absolute()) if "file" in keys else None
    if file is not None:
        with _at(keys["file"]):
            definition = read_schema(file, language)
    else:
        text = keys["text"].text("text (write it as a block, after |)")
        definition = Definition(text, language or language_of(text) or AVRO)
    level = Level(_choice(keys["compatibility"], "compatibility", tuple(Level))) if "compatibility" in keys else None
    references = keys["references"].entries("references") if "references" in keys else {}
    return Subject(
        value.place,
        keys["subject"].text("subject") if "subject" in keys else name,
        definition,
        level,
        {key: _subject(key, each, folder, is_reference=True) for key, each in references.items()},
        (_count(keys, "version", 2**31 - 1) or 0) if is_reference else math.inf,
        file,
    )


def _user(name: str, value: Value, folder: Path) -> User:
    # After a missing space or a stray comma, the name or a key can be a password.
    if ":" in name and value.is_null:
        raise value.error("a user needs either password-env or password-file; the file holds no passwords")
    keys = value.entries(f"user {name}")
    for key, each in keys.items():
        if key not in (*USER_KEYS, "password"):
            hint = did_you_mean(key.lower(), USER_KEYS) or f"; the keys are {', '.join(USER_KEYS)}"
            raise each.error(f"user {name} has an unknown key{hint}")
    if "password" in keys or ("password-env" in keys) == ("password-file" in keys):
        raise value.error(f"user {name} needs either password-env or password-file; the file holds no passwords")
    variable = keys["password-env"].text("password-env") if "password-env" in keys else None
    if variable is not None and not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", variable):
        raise keys["password-env"].error("password-env must be the name of a variable, without a $")
    file = folder / keys["password-file"].text("password-file") if "password-file" in keys else None
    listed = keys["mechanisms"].items("mechanisms") if "mechanisms" in keys else []
    mechanisms = sorted({_choice(each, "a mechanism", tuple(MECHANISMS)) for each in listed})
    return User(value.place, variable, file, mechanisms)


def parse_acls(value: Value) -> Acls:
    keys = value.entries("an ACL (such as `allow: User:shop produce topic orders`)", ACL_KEYS)
    if ("allow" in keys) == ("deny" in keys):
        raise value.error("an ACL needs either `allow` or `deny`")
    word = "allow" if "allow" in keys else "deny"
    host = keys["from"].text("from") if "from" in keys else WILDCARD
    with _at(keys[word]):
        spec = acl_syntax.parse(shlex.split(keys[word].text(word)))
        if not all(pattern.name for pattern in spec.patterns):
            raise ClientError("a resource has an empty name")
        return Acls(value.place, acl_syntax.entries(spec, Permission[word.upper()], host))


def parse_quotas(owner: str, value: Value) -> Quotas:
    with _at(value):
        entity, rest = parse_entity(shlex.split(owner))
        if rest or not entity:
            raise ClientError(f"{owner}: the owner of a quota is `user NAME`, `client ID`, both, or `ip ADDRESS`")
    values: dict[str, float] = {}
    for key, each in value.entries(f"the quotas of {owner}").items():
        with _at(each):
            values[key] = float(quota(f"{key}={each.text(key)}", entity)[1])
    return Quotas(value.place, entity, values)


@contextmanager
def _at(value: Value) -> Iterator[None]:
    """Turns parse errors in the block into a FileError with the file and line of `value`. ValueError counts as a parse
    error, because `shlex` raises it.
    """
    try:
        yield
    except FileError:
        raise
    except (ClientError, ValueError, acl_syntax.AclSyntaxError, QuotaSyntaxError) as error:
        raise value.error(str(error)) from None
