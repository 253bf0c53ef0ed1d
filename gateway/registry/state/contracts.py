"""Metadata and rule sets, which Confluent calls data contracts.

The registry only stores them, and clients run the rules.

Maps and sets are sorted, and empty ones are left out. So equal contracts have the same encoding, and give the same
schema GUID.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from itertools import chain
from typing import Final, Literal

import msgspec

from gateway.http.api import ApiError
from gateway.registry.state.errors import INVALID_RULE_SET

type Scalar = str | int | float | bool
"""The JSON values that Confluent's registry accepts in place of a string."""
VERSION_PROPERTY: Final = "confluent:version"
_RULE_NAME: Final = re.compile(r"[^\W\d][\w-]{0,63}")
_MIGRATING: Final = ("UPGRADE", "DOWNGRADE", "UPDOWN")
_READING_OR_WRITING: Final = ("WRITE", "READ", "WRITEREAD")


class Json(msgspec.Struct, rename="camel", omit_defaults=True):
    """The base class for the JSON objects in the registry's API and in `_schemas`.

    Field names are encoded in camelCase, and fields with default values are omitted.
    """


def _texts(values: Mapping[str, Scalar] | None) -> dict[str, Scalar] | None:
    pairs = sorted((values or {}).items())
    return {key: value if isinstance(value, str) else str(value).lower() for key, value in pairs} or None


def _flat(values: Mapping[str, Scalar] | None) -> Iterator[str]:
    return map(str, chain.from_iterable((values or {}).items()))


class Metadata(Json):
    tags: dict[str, list[str]] | None = None
    properties: dict[str, Scalar] | None = None
    sensitive: list[str] | None = None

    def __post_init__(self) -> None:
        self.tags = {path: sorted(set(tags)) for path, tags in sorted((self.tags or {}).items())} or None
        self.properties = _texts(self.properties)
        self.sensitive = sorted(set(self.sensitive or ())) or None

    def below(self, other: Metadata) -> Metadata:
        """Returns this metadata merged with `other`. If both have the same key, the value in `other` wins."""
        return Metadata(
            (self.tags or {}) | (other.tags or {}),
            (self.properties or {}) | (other.properties or {}),
            (self.sensitive or []) + (other.sensitive or []),
        )

    def hashed(self) -> Iterator[str]:
        """Yields the strings of this metadata that are hashed to compute a schema's GUID."""
        for path, tags in (self.tags or {}).items():
            yield from (path, *tags)
        yield from (*_flat(self.properties), *(self.sensitive or ()))


class Rule(Json):
    name: str | None = None
    doc: str | None = None
    kind: Literal["TRANSFORM", "CONDITION"] | None = None
    mode: Literal["UPGRADE", "DOWNGRADE", "UPDOWN", "WRITE", "READ", "WRITEREAD"] | None = None
    type: str | None = None
    tags: list[str] | None = None
    params: dict[str, Scalar] | None = None
    expr: str | None = None
    on_success: str | None = None
    on_failure: str | None = None
    disabled: bool | None = None

    def __post_init__(self) -> None:
        self.kind = self.kind or "TRANSFORM"
        self.mode = self.mode or "WRITEREAD"
        self.tags = sorted(set(self.tags or ())) or None
        self.params = _texts(self.params)
        self.disabled = bool(self.disabled)

    def hashed(self) -> Iterator[str]:
        first = (self.name, self.doc, self.kind, self.mode, self.type, *(self.tags or ()), *_flat(self.params))
        return filter(None, (*first, self.expr, self.on_success, self.on_failure, "\x01" if self.disabled else ""))


class RuleSet(Json):
    migration_rules: list[Rule] | None = None
    domain_rules: list[Rule] | None = None
    encoding_rules: list[Rule] | None = None
    enable_at: str | None = None

    def __post_init__(self) -> None:
        self.migration_rules = self.migration_rules or None
        self.domain_rules = self.domain_rules or None
        self.encoding_rules = self.encoding_rules or None

    def rules(self) -> list[Rule]:
        return [*(self.migration_rules or ()), *(self.domain_rules or ()), *(self.encoding_rules or ())]

    def below(self, other: RuleSet) -> RuleSet:
        """Returns this rule set merged with `other`.

        If both have a rule with the same name, the one in `other` wins.
        """
        return RuleSet(
            _merge_rules(self.migration_rules or [], other.migration_rules or []),
            _merge_rules(self.domain_rules or [], other.domain_rules or []),
            _merge_rules(self.encoding_rules or [], other.encoding_rules or []),
            other.enable_at or self.enable_at,
        )

    def hashed(self) -> Iterator[str]:
        for rule in self.rules():
            yield from rule.hashed()
        yield self.enable_at or ""


def _merge_rules(old: list[Rule], new: list[Rule]) -> list[Rule]:
    names = {rule.name for rule in new}
    return [rule for rule in old if rule.name not in names] + new


def merge_layers[C: (Metadata, RuleSet)](*layers: C | None) -> C | None:
    """Merges metadata or rule sets, with later layers overriding earlier ones. Returns None if every layer is None."""
    merged = None
    for layer in layers:
        if layer is not None:
            merged = layer if merged is None else merged.below(layer)
    return merged


def property_of(metadata: Metadata | None, key: str) -> Scalar | None:
    return None if metadata is None else (metadata.properties or {}).get(key)


def without_version(metadata: Metadata | None) -> Metadata:
    if metadata is None:
        return Metadata()
    others = {key: value for key, value in (metadata.properties or {}).items() if key != VERSION_PROPERTY}
    return Metadata(metadata.tags, others, metadata.sensitive)


def check_rules(rule_set: RuleSet | None) -> None:
    """Validates the rules of a rule set. Raises ApiError for a rule that no client could run."""
    if rule_set is None:
        return
    names: set[str | None] = set()
    for place, rule in enumerate(rule_set.rules()):
        modes = _MIGRATING if place < len(rule_set.migration_rules or ()) else _READING_OR_WRITING
        problem = "another rule has the same name" if rule.name in names else _problem(rule, modes)
        if problem is not None:
            raise ApiError(INVALID_RULE_SET, f"The rule {rule.name!r} is not valid: {problem}")
        names.add(rule.name)


def _problem(rule: Rule, modes: tuple[str, str, str]) -> str | None:
    if not _RULE_NAME.fullmatch(rule.name or ""):
        return "a name begins with a letter or _, and has up to 64 letters, digits, _ and -"
    if rule.type is None:
        return "it has no type"
    if rule.mode not in modes:
        return f"the mode of such a rule is one of {', '.join(modes)}"
    if rule.mode != modes[-1] and "," in f"{rule.on_success}{rule.on_failure}":
        return f"two actions need the mode {modes[-1]}"
    return None
