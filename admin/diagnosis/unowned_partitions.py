"""What `doctor` and `explain group` say about subscribed partitions that a stable group leaves without an owner."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from admin.diagnosis.finding import some
from common.quantities import duration_text
from protocol.extensions.unowned_partitions import UnownedPartitions

UNOWNED_S: Final = 600
"""Twice the default of `metadata.max.age.ms`, within which consumers discover new partitions by themselves."""
REMEDY: Final = (
    "unless its assignor leaves them out on purpose, check that all its consumers subscribe to the topic and may "
    "describe it. Then restart one of them, so that the group rebalances. In partitions without a committed offset, "
    "all of them then start again at their auto.offset.reset"
)


class LongUnowned(msgspec.Struct, kw_only=True):
    partitions: list[str]
    seconds: int
    """The time for which all of the partitions have had no owner."""

    def describe(self) -> str:
        return f"no member has been assigned to {some(self.partitions)} for at least {duration_text(self.seconds)}"


def find_long_unowned(reported: Iterable[UnownedPartitions]) -> dict[str, LongUnowned]:
    """Returns the partitions that have had no owner for `UNOWNED_S`, by group id."""
    found: dict[str, LongUnowned] = {}
    for each in reported:
        if each.seconds >= UNOWNED_S:
            of_group = found.setdefault(each.group, LongUnowned(partitions=[], seconds=int(each.seconds)))
            of_group.partitions += [f"{each.topic}-{number}" for number in each.partitions]
            of_group.seconds = min(of_group.seconds, int(each.seconds))
    return found
