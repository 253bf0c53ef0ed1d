"""A broker's status report on whether it has applied its cluster file.

A cluster file is the input of `barnabas apply`. To get the status, send a DescribeConfigs request that names only
`APPLY_STATUS_KEY`.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

APPLY_STATUS_KEY: Final = "barnabas.apply.status"


class ApplyState(StrEnum):
    """The state of a broker's attempt to apply its cluster file (the input of `barnabas apply`).

    The states are ordered from best to worst.
    """

    APPLIED = "applied"
    PENDING = "pending"
    WITHHELD = "withheld"
    """The cluster file is applied, except for risky changes that need the user's confirmation."""
    FAILED = "failed"

    @property
    def phrase(self) -> str:
        return {"withheld": "is partly withheld", "failed": "has failed"}.get(self, f"is {self}")


class ApplyStatus(msgspec.Struct, frozen=True, kw_only=True):
    broker: int
    state: ApplyState
    age_ms: int = 0
    """How long the broker's cluster file (the input of `barnabas apply`) has been in its current `ApplyState`."""
    is_new_cluster: bool = False
    """Whether this is a new cluster that is still waiting for its cluster file to be applied.

    The cluster file is the input of `barnabas apply`.
    """
    file: str = ""
    """The path of the cluster file (the input of `barnabas apply`). Like `reason`, it is shown only to users who may
    read the broker's settings.
    """
    reason: str = ""
