"""Two schema registries use `_schemas` while it is compacted, they restart, and nodes are killed.

Schemas are registered, evolved, soft-deleted and then deleted permanently. After each change a registry must agree with
an in-memory model. So must registries that start from the compacted topic.
"""

from __future__ import annotations

import json
import random
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Protocol

from tests.kafka.ecosystem.compaction.cleaning import Cleaning
from tests.kafka.ecosystem.compaction.registry import TOPIC, Registry, Version
from tests.kafka.ecosystem.faults import Faults, Node

REGISTRIES = 2
SUBJECTS = [f"subject{number}-value" for number in range(8)]
CONFIGURED = [f"configured{number}-value" for number in range(3)]
"""Subjects without schemas: with the last of them, Karapace forgets the level of compatibility, too."""
LEVELS = "BACKWARD", "FULL", "NONE"


class SchemaRegistry(Protocol):
    @property
    def subjects(self) -> Mapping[str, Mapping[int, Version]]:
        """Hidden versions, too."""
        ...

    @property
    def levels(self) -> Mapping[str, str]: ...
    def catch_up(self) -> None: ...
    def register(self, subject: str, schema: str) -> int: ...
    def delete_version(self, subject: str, version: int, *, for_good: bool = False) -> None: ...
    def delete_subject(self, subject: str, *, for_good: bool = False) -> None: ...
    def set_level(self, subject: str, level: str | None) -> None: ...
    def close(self) -> None: ...


class Instance:
    """A registry that can be killed, and that restarts from the topic alone when it is next needed."""

    def __init__(self, begin: Callable[[], SchemaRegistry]) -> None:
        self._begin = begin
        self._registry: SchemaRegistry | None = None
        self.is_running = False

    @property
    def registry(self) -> SchemaRegistry:
        if self._registry is None:
            self._registry = self._begin()
        return self._registry

    def start(self) -> None:
        self.is_running = True

    def kill(self) -> None:
        self.is_running = False
        if self._registry is not None:
            self._registry.close()
        self._registry = None

    def check(self) -> None:
        """Checks that it has not exited by itself."""


class Work:
    def __init__(self, instances: Sequence[Instance], draw: random.Random) -> None:
        self._instances = instances
        self._draw = draw
        self._subjects: dict[str, dict[int, Version]] = {}
        self._levels: dict[str, str] = {}
        self._schemas = 0
        self._done = 0

    def count(self) -> int:
        """Runs one more operation if a registry is up, and returns the number of operations so far."""
        if running := [each for each in self._instances if each.is_running]:
            registry = self._draw.choice(running).registry
            self._change(registry, self._draw.choice(SUBJECTS))
            self.check(registry)
            self._done += 1
        return self._done

    def check_all(self) -> None:
        for each in self._instances:
            self.check(each.registry)

    def check(self, registry: SchemaRegistry) -> None:
        registry.catch_up()
        _check_equal(registry.subjects, self._subjects)
        _check_equal(registry.levels, self._levels)

    def _change(self, registry: SchemaRegistry, subject: str) -> None:
        versions = self._subjects.get(subject, {})
        seen = [number for number, version in versions.items() if not version.is_deleted]
        hidden = [number for number, version in versions.items() if version.is_deleted]
        what = self._draw.random()
        if what < 0.2:
            self._set_level(registry, self._draw.choice(CONFIGURED))
        elif what < 0.4 and seen:
            number = self._draw.choice(seen)
            registry.delete_version(subject, number)
            versions[number] = versions[number]._replace(is_deleted=True)
        elif what < 0.5 and hidden:
            number = self._draw.choice(hidden)
            registry.delete_version(subject, number, for_good=True)
            del versions[number]
        elif what < 0.6 and seen:
            registry.delete_subject(subject)
            versions.update({number: version._replace(is_deleted=True) for number, version in versions.items()})
        elif what < 0.7 and hidden and not seen:
            registry.delete_subject(subject, for_good=True)
            versions.clear()
        else:
            self._register(registry, subject)
        if not self._subjects.get(subject):
            self._subjects.pop(subject, None)

    def _set_level(self, registry: SchemaRegistry, subject: str) -> None:
        level = None if subject in self._levels else self._draw.choice(LEVELS)
        registry.set_level(subject, level)
        if level is None:
            del self._levels[subject]
        else:
            self._levels[subject] = level

    def _register(self, registry: SchemaRegistry, subject: str) -> None:
        """Its fields have defaults, so each version can read the data of any other."""
        self._schemas += 1
        field = {"name": f"field{self._schemas}", "type": "int", "default": 0}
        schema = json.dumps(
            {"type": "record", "name": "Record", "fields": [field]}, sort_keys=True, separators=(",", ":")
        )
        version = Version(registry.register(subject, schema), schema)
        others = {each.id for versions in self._subjects.values() for each in versions.values()}
        assert version.id not in others, f"{version.id} is another schema's"
        versions = self._subjects.setdefault(subject, {})
        versions[max(versions, default=0) + 1] = version


def _check_equal(found: Mapping[str, object], wanted: Mapping[str, object]) -> None:
    for subject in sorted(found.keys() | wanted.keys()):
        there, expected = found.get(subject), wanted.get(subject)
        assert there == expected, f"{subject} is {there}, not {expected}"


def run(directory: Path, nodes: Mapping[int, Node], *, kills: int, seed: int, say: Callable[[str], None]) -> Faults:
    bootstrap = ",".join(each.bootstrap for each in nodes.values())
    say(f"registries of schemas, seed {seed}")
    return work(nodes, [Instance(lambda: Registry(bootstrap)) for _ in range(REGISTRIES)], kills, seed, say)


def work(
    nodes: Mapping[int, Node], instances: Sequence[Instance], kills: int, seed: int, say: Callable[[str], None]
) -> Faults:
    """Works with any implementation of the registries."""
    draw = random.Random(seed)
    work = Work(instances, draw)
    faults = Faults(nodes, instances, "registry", work.count, draw)
    try:
        for each in instances:
            each.start()
        faults.until_more()
        while faults.kills < kills:
            began = time.monotonic()
            say(f"[{faults.kills}] {faults.round()}: {time.monotonic() - began:.1f} s, {work.count()} changes")
        cleaning = Cleaning(nodes, {TOPIC: 1})
        cleaning.pass_over_all(work.count)
        say(f"records that are gone: {cleaning.check()}")
        faults.begin_anew(work.check_all)
        faults.until_more()
    finally:
        for each in instances:
            each.kill()
    return faults
