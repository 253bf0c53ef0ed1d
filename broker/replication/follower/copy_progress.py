"""The state that `copied_producers.py` keeps for each log. All fetchers of a broker share it."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(slots=True)
class CopyProgress:
    """Tracks when the follower of one log must next send DescribeProducers to the leader.

    The response tells the follower which producers are still active.
    """

    end_offset: int | None = None
    """The log end offset at which the follower will next ask the leader which producers are still active. None if no
    such request is planned.
    """
    producer_count: int = 0
    """The number of producers that the follower's log had when the follower last asked the leader which producers are
    still active.
    """
    leader_epoch: int = -1
    """The leader epoch of the follower's last append."""
