"""The state of a broker's cluster file. A broker returns it to a DescribeConfigs request for only this key."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

APPLY_STATUS_KEY: Final = "barnabas.apply.status"


class ApplyState(StrEnum):
    """In order of increasing severity."""

    APPLIED = "applied"
    PENDING = "pending"
    WITHHELD = "withheld"
    """The rest of the file is applied."""
    FAILED = "failed"

    @property
    def phrase(self) -> str:
        return {"withheld": "is partly withheld", "failed": "has failed"}.get(self, f"is {self}")


class ApplyStatus(msgspec.Struct, frozen=True, kw_only=True):
    broker: int
    state: ApplyState
    age_ms: int = 0
    """How long it has been in this state."""
    is_new_cluster: bool = False
    """Whether a new cluster is still waiting for the file."""
    file: str = ""
    """This field and the next are only for users who may read the broker's settings."""
    reason: str = ""
