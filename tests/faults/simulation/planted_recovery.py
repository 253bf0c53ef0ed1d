"""Planted bugs of a node's return with a backlog."""

from unittest.mock import patch

from broker.replication.partition import NEVER_S, FollowerState
from tests.faults.simulation.plan import BACKLOG_FAULTS, BACKLOG_PAUSE_MAX_S, BACKLOG_PROPERTIES
from tests.faults.simulation.planting import Bug

CHANGES = {"partitions": 1, "producers": 1, "pause_max_s": BACKLOG_PAUSE_MAX_S, "properties": BACKLOG_PROPERTIES}


def _backlog_awaited():
    """A returning follower counts as caught up as of its last fetch before the fault, for the whole lag time."""

    def leave_isr(follower):
        follower.last_caught_up_s = NEVER_S

    def join_deadline_s(follower, wait_max_s):
        return follower.last_caught_up_s + wait_max_s

    return patch.multiple(FollowerState, leave_isr=leave_isr, join_deadline_s=join_deadline_s)


RECOVERY_BUGS = (
    Bug(
        "backlog-awaited", "writes wait until a replica outside the ISR has copied its backlog", _backlog_awaited,
        BACKLOG_FAULTS, changes=CHANGES,
    ),
)  # fmt: skip
