"""The seven compatibility levels, such as BACKWARD, and the check of a new schema against earlier versions."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from itertools import islice

from schemas.schema import Incompatibility, Schema

_QUOTED_CHARACTERS = 10 * 1024


class Level(StrEnum):
    NONE = "NONE"
    BACKWARD = "BACKWARD"
    BACKWARD_TRANSITIVE = "BACKWARD_TRANSITIVE"
    FORWARD = "FORWARD"
    FORWARD_TRANSITIVE = "FORWARD_TRANSITIVE"
    FULL = "FULL"
    FULL_TRANSITIVE = "FULL_TRANSITIVE"

    @property
    def backward(self) -> bool:
        """Whether this level requires that the new schema can read data written with earlier schemas."""
        return self.startswith(("BACKWARD", "FULL"))

    @property
    def forward(self) -> bool:
        """Whether this level requires that earlier schemas can read data written with the new schema."""
        return self.startswith(("FORWARD", "FULL"))

    @property
    def transitive(self) -> bool:
        return self.endswith("_TRANSITIVE")


@dataclass(frozen=True, slots=True)
class Conflict:
    """The result of a failed compatibility check: an earlier version, and how the new schema conflicts with it.

    If several earlier versions conflict, this is the newest of them.
    """

    version: int
    earlier: Schema
    incompatibilities: list[Incompatibility]

    def messages(self) -> list[str]:
        """Returns this conflict's entries for the response's `messages` list. The registry sends that list if the
        request has `verbose=true`.

        The caller adds the list's last entry, `{validateFields: .., compatibility: ..}`.
        """
        text = self.earlier.text
        quoted = f"'{text}'" if len(text) <= _QUOTED_CHARACTERS else f"<truncated> '{text[:_QUOTED_CHARACTERS]}...'"
        faults = [each.message for each in self.incompatibilities]
        return [*faults, f"{{oldSchemaVersion: {self.version}}}", f"{{oldSchema: {quoted}}}"]

    def sentences(self) -> list[str]:
        return list(dict.fromkeys(each.sentence for each in self.incompatibilities))


def check(
    level: Level, new: Schema, earlier: Iterable[tuple[int, Schema]], *, lenient: bool = False
) -> Conflict | None:
    """Checks a new schema against its subject's earlier versions.

    Returns the first conflict, or None if the compatibility level allows the schema.

    `earlier` yields (version, schema) pairs, the newest first. The check consumes only as many pairs as it needs, so a
    generator can parse the schemas on demand.
    """
    if level is Level.NONE:
        return None
    for version, old in earlier if level.transitive else islice(earlier, 1):
        found = old.incompatibilities(new, reader_is_new=False, lenient=lenient) if level.forward else []
        if level.backward and not (found and old.schema_type != new.schema_type):
            found += new.incompatibilities(old, lenient=lenient)
        if found:
            return Conflict(version, old, found)
    return None
