"""Hides newer values of `RefusalKind` and `BacklogKind` from old clients that cannot decode them.

A client of release 0.5 rejects a broker's whole report if one row has an unknown kind, and then skips the remaining
brokers. Newer clients decode each row separately, and treat a backlog of an unknown kind as a problem.

A newer client tells the broker that it accepts unknown kinds. In DescribeConfigs it adds ALL_KINDS_KEY to the requested
keys, and in ListGroups it sets `LagQuery.reads_all_kinds`. Any other client gets only the kinds that release 0.5 knows.
This module lists those old kinds, so adding a new kind needs no change here.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from protocol.extensions.group_backlog import Backlog, BacklogKind
from protocol.extensions.refusals import Refusal

ALL_KINDS_KEY: Final = "barnabas.all.kinds"

_REFUSALS_OF_0_5: Final = frozenset(
    {
        "node-crashes",
        "login-refused",
        "access-denied",
        "records-too-large",
        "requests-invalid",
        "jobs-dropped",
        "jobs-failing",
        "transactions-time-out",
        "records-expired",
    }
)
_BACKLOGS_OF_0_5: Final = frozenset(
    {
        "undecided",
        "group-too-slow",
        "queue-too-slow",
        "group-without-commit",
        "group-blocked",
        "group-stuck",
        "group-stopped",
        "queue-stopped",
    }
)


def downgrade_refusals(refusals: Iterable[Refusal]) -> list[Refusal]:
    return [each for each in refusals if each.key.kind in _REFUSALS_OF_0_5]


def downgrade_backlogs(backlogs: Iterable[Backlog]) -> list[Backlog]:
    """Replaces each `BacklogKind` that is newer than release 0.5 with UNDECIDED, so that old clients can decode it.

    Dropping these backlogs instead would be wrong: `doctor --watch` of release 0.5 would announce that the group's
    problem is resolved.
    """
    return [each if each.kind in _BACKLOGS_OF_0_5 else replace(each, kind=BacklogKind.UNDECIDED) for each in backlogs]
