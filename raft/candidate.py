"""The two states of a node that runs for election, and their vote count.

A Prospective node asks the voters whether it would win, without raising the epoch (pre-vote, KIP-996). So a voter that
returns after a network partition does not disrupt a healthy quorum. A Candidate has raised the epoch and durably voted
for itself. Counterparts in Kafka: EpochElection, ProspectiveState, CandidateState.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from raft.voters import NO_ENDPOINTS, Endpoints, ReplicaKey, VoterSet


class EpochElection:
    """The tally of one election: which voters have granted their vote, rejected it, or not responded yet.

    If a voter responds twice, its later response counts. The node's vote for itself counts only if the node is a voter
    (see `Quorum.may_start_election`).
    """

    __slots__ = ("_votes", "voters")

    def __init__(self, voters: VoterSet, local: ReplicaKey) -> None:
        self.voters = voters
        self._votes: dict[int, bool] = {local.id: True} if voters.is_voter(local) else {}

    def record(self, voter_id: int, granted: bool) -> None:
        if voter_id in self.voters:
            self._votes[voter_id] = granted

    @property
    def _majority(self) -> int:
        return len(self.voters) // 2 + 1

    @property
    def granting(self) -> list[int]:
        return sorted(voter_id for voter_id, granted in self._votes.items() if granted)

    @property
    def unrecorded(self) -> list[ReplicaKey]:
        return [key for key in self.voters.keys if key.id not in self._votes]

    @property
    def is_granted(self) -> bool:
        return len(self.granting) >= self._majority

    @property
    def is_rejected(self) -> bool:
        return len(self.granting) + len(self.unrecorded) < self._majority


@dataclass(slots=True)
class Prospective:
    """The state of a node that is collecting pre-votes.

    The node still remembers the current epoch's leader and its own vote in that epoch.
    """

    epoch: int
    election: EpochElection
    election_at_ms: float
    leader_id: int | None = None
    leader_endpoints: Endpoints = NO_ENDPOINTS
    voted_key: ReplicaKey | None = None
    high_watermark: int | None = None


@dataclass(slots=True)
class Candidate:
    """The state of a node that has started a new epoch and is collecting votes. `voted_key` identifies this node,
    because a candidate votes for itself.
    """

    epoch: int
    election: EpochElection
    election_at_ms: float
    voted_key: ReplicaKey
    high_watermark: int | None = None
    leader_id: None = field(default=None, init=False)
    leader_endpoints: Endpoints = field(default=NO_ENDPOINTS, init=False)


Nominee = Prospective | Candidate
