"""Looks up message classes by key. Each class is imported on first use, so a node loads only the classes it needs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from importlib import import_module

from protocol.schema import Message


class LazyClasses(Mapping[int, type[Message]]):
    """A mapping from keys to message classes that imports each class on first use.

    It is built from `{key: "module:Class"}`.
    """

    def __init__(self, places: Mapping[int, str]) -> None:
        self._places = places
        self._classes: dict[int, type[Message]] = {}

    def __getitem__(self, key: int) -> type[Message]:
        found = self._classes.get(key)
        if found is None:
            module, _, name = self._places[key].partition(":")
            found = self._classes[key] = getattr(import_module(module), name)
        return found

    def __contains__(self, key: object) -> bool:
        return key in self._places

    def __iter__(self) -> Iterator[int]:
        return iter(self._places)

    def __len__(self) -> int:
        return len(self._places)
