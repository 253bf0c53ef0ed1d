"""Reference counts by name. An entry is removed when its count reaches zero."""

from __future__ import annotations

from collections.abc import Iterable


class ReferenceCounts(dict[str, int]):
    def add(self, names: Iterable[str]) -> None:
        for name in names:
            self[name] = self.get(name, 0) + 1

    def remove(self, names: Iterable[str]) -> None:
        for name in names:
            count = self[name] - 1
            if count:
                self[name] = count
            else:
                del self[name]
