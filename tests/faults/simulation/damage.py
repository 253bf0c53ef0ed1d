"""Damage to one file of a disk or to one object of a store: it is emptied, deleted, or has a flipped bit.

These functions need no `World`, so any test with `MemoryFiles` or a `SimulatedStore` can use them.
"""

from __future__ import annotations

import posixpath
import random
import re
from collections.abc import Iterable
from enum import Enum

from tests.faults.simulation.object_store import SimulatedStore
from tests.support.memory_files import MemoryFiles


class Damage(Enum):
    EMPTIED = "is emptied"
    DELETED = "is deleted"
    FLIPPED = "has a flipped bit"

    def apply(self, data: bytes, rng: random.Random) -> bytes | None:
        """Returns the remaining content; None if it is deleted."""
        if self is Damage.DELETED:
            return None
        if self is Damage.EMPTIED or not data:
            return b""
        changed = bytearray(data)
        changed[rng.randrange(len(data))] ^= 1 << rng.randrange(8)
        return bytes(changed)


def choose_name(names: Iterable[str], rng: random.Random) -> str | None:
    """Chooses a kind of file first, so that the many segments do not crowd out the single checkpoints."""
    by_kind: dict[str, list[str]] = {}
    for name in sorted(names):
        base = posixpath.basename(name)
        by_kind.setdefault(posixpath.splitext(base)[1] or re.sub(r"\d.*", "", base), []).append(name)
    return rng.choice(rng.choice(list(by_kind.values()))) if by_kind else None


def damage_file(disk: MemoryFiles, path: str, damage: Damage, rng: random.Random) -> None:
    disk.tamper(path, damage.apply(disk.read_bytes(path), rng))


def damage_object(store: SimulatedStore, name: str, damage: Damage, rng: random.Random) -> None:
    """`store.restore_objects` undoes it."""
    store.tamper(name, damage.apply(store.objects[name], rng))
