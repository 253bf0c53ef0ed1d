"""Hides newer values of `RefusalKind` and `BacklogKind` from old clients that cannot decode them.

Release 0.5 rejects a broker's whole report if one row has a kind that it does not know, and then skips the remaining
brokers. Later readers decode each row alone, and say so in their requests: with ALL_KINDS_KEY among the keys of
DescribeConfigs, and with `LagQuery.reads_all_kinds` in ListGroups. Any other reader gets only the kinds below, so a new
`RefusalKind` or `BacklogKind` needs no change here. A reader treats a backlog of an unknown kind as a problem.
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
    """Replaces the backlog kinds that release 0.5 does not know with UNDECIDED.

    The rows are not dropped, because the watcher of release 0.5 would then announce that the group's problem is
    resolved.
    """
    return [each if each.kind in _BACKLOGS_OF_0_5 else replace(each, kind=BacklogKind.UNDECIDED) for each in backlogs]
