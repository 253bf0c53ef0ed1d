"""The passive states of voters and observers: Follower fetches from a known leader, and Unattached looks for one.

Counterparts in Kafka: FollowerState, UnattachedState.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from protocol.ids import OffsetAndEpoch
from raft.voters import NO_ENDPOINTS, Endpoints, ReplicaKey


@dataclass(slots=True)
class Unattached:
    """The state of a voter or observer that knows the epoch, and perhaps the leader's id, but not the leader's
    address.
    """

    epoch: int
    election_at_ms: float
    leader_id: int | None = None
    voted_key: ReplicaKey | None = None
    high_watermark: int | None = None
    leader_endpoints: Endpoints = field(default=NO_ENDPOINTS, init=False)


@dataclass(slots=True)
class FetchingSnapshot:
    """The snapshot that is being fetched from the leader, and how much of it has arrived."""

    snapshot_id: OffsetAndEpoch
    position: int = 0


@dataclass(slots=True)
class Follower:
    epoch: int
    leader_id: int
    leader_endpoints: Endpoints
    fetch_at_ms: float  # without a successful fetch by then, a voter starts an election
    update_voter_at_ms: float  # when to check again that our entry in the voter set is up to date
    voted_key: ReplicaKey | None = None
    high_watermark: int | None = None
    has_fetched: bool = False
    has_updated_leader: bool = False
    is_caught_up: bool = False  # whether the last response contained all committed records
    fetching_snapshot: FetchingSnapshot | None = None
