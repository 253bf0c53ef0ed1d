"""The leader's state: the progress of each replica, the high watermark, and check-quorum.

For the high watermark, the leader's own log counts only as far as it is synced. Another voter's log counts up to its
fetch offset, because a voter syncs before each fetch. The high watermark never decreases, and does not advance until a
majority has stored a record from the leader's own epoch (Raft, section 5.4.2).

The leader resigns if it gets no fetches from a majority for 1.5 fetch timeouts (KAFKA-15489). Counterparts in Kafka:
LeaderState, ResignedState, AddVoterHandlerState, RemoveVoterHandlerState, KRaftVersionUpgrade.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from protocol.extensions.voter_conditions import Conditions
from protocol.ids import Uuid
from raft.events import Now
from raft.voters import NO_ENDPOINTS, Endpoints, ReplicaKey, VoterNode, VoterSet

CHECK_QUORUM_TIMEOUT_FACTOR = 1.5
OBSERVER_SESSION_TIMEOUT_MS = 300_000
CAUGHT_UP_TIMEOUT_MS = 3_600_000
NEVER = float("-inf")
TRACKED_DIRECTORIES_MAX = 1000
"""The maximum number of replicas whose directory ids are tracked to detect duplicate node ids."""


@dataclass(slots=True)
class ReplicaProgress:
    """The leader's information about how far one replica has fetched.

    `end_offset` is None until the replica has fetched in this epoch. The two timestamps are for DescribeQuorum. They
    say when the replica last fetched, and when it was last caught up.
    """

    key: ReplicaKey
    listeners: Endpoints = NO_ENDPOINTS
    end_offset: int | None = None
    last_fetch_ms: float = NEVER
    last_fetch_timestamp: int = -1
    last_caught_up_timestamp: int = -1
    leader_end_at_last_fetch: int = -1
    conditions: Conditions = ()

    def on_fetch(self, fetch_offset: int, leader_end_offset: int, now: Now) -> None:
        if fetch_offset >= leader_end_offset:
            self.last_caught_up_timestamp = max(self.last_caught_up_timestamp, now.wall_ms)
        elif 0 < self.leader_end_at_last_fetch <= fetch_offset:
            # The replica has reached the offset where the log ended at its last fetch.
            self.last_caught_up_timestamp = max(self.last_caught_up_timestamp, self.last_fetch_timestamp)
        self.leader_end_at_last_fetch = leader_end_offset
        self.last_fetch_ms = now.ms
        self.last_fetch_timestamp = max(self.last_fetch_timestamp, now.wall_ms)
        self.end_offset = fetch_offset


@dataclass(slots=True)
class PendingAddVoter:
    """An AddRaftVoter request in progress.

    The request first waits for the new voter's ApiVersions response. During that phase, `last_offset` is None. The
    request then waits for the VotersRecord to be committed.
    """

    request_id: int
    voter: ReplicaKey
    endpoints: Endpoints
    ack_when_committed: bool
    expires_at_ms: float
    last_offset: int | None = None
    has_responded: bool = False


@dataclass(slots=True)
class PendingRemoveVoter:
    request_id: int
    last_offset: int
    expires_at_ms: float


@dataclass(slots=True)
class Leader:
    epoch: int
    epoch_start_offset: int
    local: VoterNode
    granting_voters: list[int]
    fetch_timeout_ms: int
    check_quorum_at_ms: float
    begin_quorum_at_ms: float
    voters: dict[int, ReplicaProgress] = field(default_factory=dict)
    observers: dict[ReplicaKey, ReplicaProgress] = field(default_factory=dict)
    high_watermark: int | None = None
    is_resign_requested: bool = False
    pending_add: PendingAddVoter | None = None
    pending_remove: PendingRemoveVoter | None = None
    volatile_voters: VoterSet | None = None  # under kraft.version 0, the details that voters have reported
    voted_key: None = field(default=None, init=False)
    _fetched_voters: set[int] = field(default_factory=set)
    _directories: dict[int, tuple[Uuid | None, Uuid | None]] = field(default_factory=dict)
    """For each node id, the last two different directory ids seen in that node's fetch requests, as (newer, older)."""

    @property
    def leader_id(self) -> int:
        return self.local.key.id

    @property
    def leader_endpoints(self) -> Endpoints:
        return self.local.listeners

    @property
    def check_quorum_timeout_ms(self) -> float:
        return self.fetch_timeout_ms * CHECK_QUORUM_TIMEOUT_FACTOR

    @property
    def begin_quorum_timeout_ms(self) -> float:
        return self.fetch_timeout_ms / 2

    @property
    def majority_heard_ms(self) -> float:
        """The last time at which a majority of voters had contacted this leader.

        A fetch counts as contact, and so does a vote in this leader's election.

        Infinity for a sole voter, which is a majority by itself.
        """
        return self.check_quorum_deadline_ms - self.check_quorum_timeout_ms

    # ---- replicas

    def is_voter(self, key: ReplicaKey) -> bool:
        voter = self.voters.get(key.id)
        return voter is not None and voter.key.matches(key)

    def progress(self, key: ReplicaKey) -> ReplicaProgress:
        """Returns how far a voter or observer has fetched. For an unknown replica, an empty entry is created first."""
        if self.is_voter(key):
            return self.voters[key.id]
        return self.observers.setdefault(key, ReplicaProgress(key))

    def set_voters(self, voters: VoterSet) -> None:
        """Adopts a new voter set.

        A replica keeps its recorded progress if it changes from observer to voter, or back.
        """
        old = dict(self.voters)
        self.voters = {}
        for node in voters:
            progress = self._known_progress(old, node.key)
            old.pop(node.key.id, None)
            self.observers.pop(node.key, None)
            progress.key = node.key
            progress.listeners = node.listeners
            self.voters[node.key.id] = progress
        for progress in old.values():
            progress.listeners = NO_ENDPOINTS
            self.observers.setdefault(progress.key, progress)
        self._fetched_voters &= self.voters.keys()

    def _known_progress(self, voters: dict[int, ReplicaProgress], key: ReplicaKey) -> ReplicaProgress:
        voter = voters.get(key.id)
        if voter is not None and voter.key.matches(key):
            return voter
        return self.observers.get(key) or ReplicaProgress(key)

    def active_observers(self, now: Now) -> list[ReplicaProgress]:
        """Returns the observers that have fetched in the last five minutes, and forgets all other observers."""
        for key, progress in list(self.observers.items()):
            if now.ms - progress.last_fetch_ms >= OBSERVER_SESSION_TIMEOUT_MS and key != self.local.key:
                del self.observers[key]
        return [self.observers[key] for key in sorted(self.observers, key=lambda key: (key.id, key.wire_directory_id))]

    def duplicate_directories(self, key: ReplicaKey) -> tuple[Uuid | None, Uuid | None] | None:
        """Detects two processes that share one node id. Call this with the replica key of each fetch.

        Returns the directory ids of both processes, or None if no duplicate is detected.

        Two such processes take turns to fetch, so the leader sees the directory ids A, B, A for one node id. A node
        whose disk was replaced fetches with A, B, B instead, and is not reported.
        """
        latest, before = self._directories.get(key.id, (None, None))
        if key.directory_id == latest or len(self._directories) > TRACKED_DIRECTORIES_MAX:
            return None
        self._directories[key.id] = (key.directory_id, latest)
        return (key.directory_id, latest) if key.directory_id == before and latest is not None else None

    def has_running_duplicate(self, key: ReplicaKey, now: Now) -> bool:
        """Whether the voter `key` and another process with the same node id are both fetching from this leader."""

        def is_fetching(progress: ReplicaProgress) -> bool:
            return now.ms - progress.last_fetch_ms < self.fetch_timeout_ms

        duplicates = (each for each in self.observers.values() if each.key.id == key.id)
        return is_fetching(self.voters[key.id]) and any(map(is_fetching, duplicates))

    def is_caught_up(self, key: ReplicaKey, now: Now) -> bool:
        """Whether an observer is ready to become a voter.

        The observer must have caught up with the leader's log at least once, and must have fetched within the last
        hour.
        """
        progress = self.observers.get(key)
        return (
            progress is not None
            and progress.last_caught_up_timestamp > 0
            and now.ms - progress.last_fetch_ms < CAUGHT_UP_TIMEOUT_MS
        )

    def voters_needing_begin_epoch(self, now: Now) -> list[ReplicaKey]:
        """Returns the voters that are not fetching, and so may not know of this leader."""
        return [
            progress.key
            for voter_id, progress in sorted(self.voters.items())
            if voter_id != self.leader_id and now.ms - progress.last_fetch_ms >= self.begin_quorum_timeout_ms
        ]

    def successors(self) -> list[ReplicaKey]:
        """Returns the other voters, sorted so that the voter with the most complete log comes first."""
        return [progress.key for progress in self._by_descending_offset() if not progress.key.matches(self.local.key)]

    # ---- high watermark

    def on_local_sync(self, end_offset: int) -> bool:
        """Records that the leader's own log is durable up to `end_offset`. Returns True if the high watermark rose."""
        progress = self.progress(self.local.key)
        assert progress.end_offset is None or progress.end_offset <= end_offset, (progress, end_offset)
        progress.end_offset = end_offset
        return self.maybe_advance_high_watermark()

    def on_fetch(self, key: ReplicaKey, fetch_offset: int, leader_end_offset: int, now: Now) -> bool:
        """Records that a replica's log is durable up to `fetch_offset`. Returns True if the high watermark rose."""
        self.progress(key).on_fetch(fetch_offset, leader_end_offset, now)
        self.on_voter_heard(key, now)
        return self.is_voter(key) and self.maybe_advance_high_watermark()

    def maybe_advance_high_watermark(self) -> bool:
        offset = self._by_descending_offset()[len(self.voters) // 2].end_offset
        if offset is None or offset <= self.epoch_start_offset:
            return False
        if self.high_watermark is not None and offset <= self.high_watermark:
            return False  # it is lower only if the voters have changed
        self.high_watermark = offset
        return True

    def _by_descending_offset(self) -> list[ReplicaProgress]:
        def rank(progress: ReplicaProgress) -> tuple[int, int]:
            return (-1 if progress.end_offset is None else progress.end_offset), -progress.key.id

        return sorted(self.voters.values(), key=rank, reverse=True)

    # ---- check-quorum

    @property
    def check_quorum_deadline_ms(self) -> float:
        """The time at which the leader resigns unless a majority fetches first. Infinity for a sole voter."""
        return float("inf") if len(self.voters) == 1 and self.leader_id in self.voters else self.check_quorum_at_ms

    def on_voter_heard(self, key: ReplicaKey, now: Now) -> None:
        """Notes that a voter has fetched. Once a majority has fetched, this leader postpones its check-quorum deadline,
        the time at which it would resign.
        """
        if self.is_voter(key):
            self._fetched_voters.add(key.id)
        majority = len(self.voters) // 2 + 1
        if self.leader_id in self.voters:
            majority -= 1
        if len(self._fetched_voters) >= majority:
            self._fetched_voters.clear()
            self.check_quorum_at_ms = now.ms + self.check_quorum_timeout_ms


@dataclass(slots=True)
class Resigned:
    """The state of a leader that has stepped down in this epoch.

    The node sends EndQuorumEpoch to each voter until that voter has acknowledged the request.
    """

    epoch: int
    leader_id: int
    leader_endpoints: Endpoints
    election_at_ms: float
    unacknowledged: set[int]
    preferred_successors: list[ReplicaKey] = field(default_factory=list)
    voted_key: None = field(default=None, init=False)
    high_watermark: None = field(default=None, init=False)

    def acknowledge(self, voter_id: int) -> None:
        self.unacknowledged.discard(voter_id)


def initial_progress(voters: Iterable[VoterNode]) -> dict[int, ReplicaProgress]:
    return {node.key.id: ReplicaProgress(node.key, node.listeners) for node in voters}
