"""One member of the metadata quorum as a pure state machine.

    step(event, now) -> effects        deadline: when to call step(TimePassed()) if nothing else happens

The state machine uses no clock, socket, file or asyncio task, and knows only a summary of the log (`LogOutline`).
`TRANSITIONS` lists the allowed moves between the six states; `elections.py`, `replication.py`, `membership.py` and the
poll functions here trigger these moves.

    Unattached   the leader of the epoch is unknown        Prospective  collects pre-votes
    Follower     fetches from the leader                   Candidate    collects votes in a new epoch
    Leader       appends, serves fetches, commits          Resigned     led this epoch, and never will again

A voter can be in all six states. An observer (not in the voter set) is only ever Unattached or Follower, unless it was
just removed from the voter set (`may_start_election`). Even a sole voter holds an election. Within one step, it goes
from Unattached or Resigned through Prospective and Candidate to Leader.

Invariants, asserted here: the epoch and the high watermark never decrease; each epoch has one vote per node and one
leader; nothing below the high watermark is truncated. Every change of (epoch, leader, vote) emits a PersistElection
before any effect that depends on it. Counterparts in Kafka: KafkaRaftClient, QuorumState. KIP-595, KIP-630 (snapshots),
KIP-853 (voters), KIP-996 (pre-vote).
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from common.log_throttle import LogThrottle
from common.peer_errors import PeerErrorLog
from protocol.errors import ErrorCode
from protocol.extensions.voter_conditions import Conditions
from protocol.records.batch import RecordBatch
from protocol.schema import Message
from raft import committed_records, dispatch, elections, membership, replication, second_quorum
from raft.candidate import Candidate, EpochElection, Nominee, Prospective
from raft.connections import INFINITY, Random, RequestManager
from raft.events import (
    AbandonSnapshot,
    AdvanceHighWatermark,
    AppendAsLeader,
    BatchAppended,
    BootstrapServersChanged,
    ChangeLeader,
    CompleteShutdown,
    DeleteBefore,
    Effect,
    Event,
    IdleEndReleased,
    KRaftVersionRequested,
    LogCleaned,
    LogSynced,
    NewClusterAllowed,
    Now,
    PersistElection,
    QuorumConfig,
    ReleaseIdleEnd,
    RequestArrived,
    ResignRequested,
    ResponseArrived,
    SendRequest,
    SendResponse,
    ShutdownRequested,
    SnapshotCreated,
    SnapshotInstalled,
    SyncLog,
    TimePassed,
    TruncateLog,
    VotersLost,
)
from raft.follower import Follower, Unattached
from raft.leader import Leader, Resigned, initial_progress
from raft.log import LogOutline
from raft.quorum_state import ElectionState
from raft.records import ControlRecord, control_batch, leader_change_records
from raft.rpc import Leadership
from raft.voters import Address, Endpoints, Membership, Node, ReplicaKey

logger = logging.getLogger(__name__)

type State = Unattached | Prospective | Candidate | Leader | Follower | Resigned

# The allowed state transitions. A transition to the same state changes its data (a vote, endpoints, an epoch).
TRANSITIONS: Final[dict[type[State], frozenset[type[State]]]] = {
    Unattached: frozenset({Unattached, Prospective, Follower}),
    Prospective: frozenset({Prospective, Candidate, Unattached, Follower}),
    Candidate: frozenset({Leader, Prospective, Unattached, Follower}),
    Leader: frozenset({Resigned, Unattached, Follower}),
    Follower: frozenset({Follower, Prospective, Unattached}),
    Resigned: frozenset({Prospective, Unattached, Follower}),
}

_FIRST_BOOTSTRAP_ID: Final = -2
EARLY_ELECTION_SLOTS: Final = 5  # voters that can start early elections in turn within an election timeout
LOG_INTERVAL_MS: Final = 60_000
EARLY_TRIES_MAX: Final = 10  # per epoch; each refused connection counts as one


def _number_servers(servers: Sequence[Address]) -> list[Node]:
    return [Node(_FIRST_BOOTSTRAP_ID - index, *address) for index, address in enumerate(servers)]


class Quorum:
    """The Raft state machine of one quorum member.

    The arguments `membership` and `outline` describe the log at startup. This object then updates both in place.
    """

    def __init__(
        self,
        config: QuorumConfig,
        membership: Membership,
        outline: LogOutline,
        election: ElectionState | None,
        random: Random,
        peer_errors: PeerErrorLog | None = None,
    ) -> None:
        self.config = config
        self.membership = membership
        self.outline = outline
        self.committed_offset = outline.start_offset  # the highest high watermark ever known here
        self.synced_offset = outline.start_offset  # the log is durable below this
        self.truncations = 0
        self.lost_end = config.lost_end  # until the log is as long again, and synced
        self.conditions: Conditions = ()  # set by the driver, and only reported
        self.installing = False  # a snapshot is being frozen; no fetch or election until then
        self.leader_heard_ms = -INFINITY  # when a leader last served a fetch, or we last had a majority
        self.upgrade_error: ErrorCode | None = None
        self._may_create_cluster = config.may_create_cluster
        self.is_closed = False
        self.duplicate_id_epoch = 0  # the last epoch reportedly led by another process with our id
        self.log_throttle = LogThrottle(LOG_INTERVAL_MS)
        self.election_log_throttle = LogThrottle(LOG_INTERVAL_MS)
        """Limits the rate of log messages about elections.

        A member that is waiting for the other voters would otherwise log the same state changes and vote requests every
        second.
        """
        self.peer_errors = peer_errors or PeerErrorLog(logger, lambda: self.now.ms / 1000)
        self.connections = RequestManager(
            self._bootstrap_nodes(), config.retry_backoff_ms, config.request_timeout_ms, random
        )
        self.pending_fetches: dict[int, replication.PendingFetch] = {}
        self._random = random
        self._effects: list[Effect] = []
        self._found = election or ElectionState(0)
        self._persisted = (election, 1 if election is not None and not election.voter_ids else 0)
        self._announced = (0, -1)
        self._deadline_ms = INFINITY
        self._early_tries = (-1, 0)  # the epoch, and how many tries there were in it
        self._shutdown_at_ms: float | None = None
        self.now = Now(0.0, 0)
        self.state: State = Unattached(0, INFINITY)

    def _bootstrap_nodes(self) -> Sequence[Node]:
        if self.config.bootstrap_servers:
            return _number_servers(self.config.bootstrap_servers)
        nodes = (self.membership.static_voters.node(voter, self.config.listener_name) for voter in self._static_peers())
        return [node for node in nodes if node is not None]

    def _static_peers(self) -> list[int]:
        return [voter_id for voter_id in self.membership.static_voters.ids if voter_id != self.config.node_id]

    # ---- public state

    @property
    def deadline_ms(self) -> float:
        """The latest time at which `step` must be called again, on the monotonic clock. Infinity if no timer is
        pending.
        """
        return self._deadline_ms

    @property
    def epoch(self) -> int:
        return self.state.epoch

    @property
    def leader_id(self) -> int | None:
        return self.state.leader_id

    @property
    def is_leader(self) -> bool:
        return isinstance(self.state, Leader)

    @property
    def is_voter(self) -> bool:
        return self.membership.voters.is_voter(self.config.replica_key)

    @property
    def is_only_voter(self) -> bool:
        return self.membership.voters.is_only_voter(self.config.replica_key)

    @property
    def may_start_election(self) -> bool:
        """Whether this node may start an election.

        The node must be a voter. A removed voter still counts as a voter until it knows that its removal is committed.
        The result is always False in these two cases:

        - The node's log has lost records.
        - The node's log is empty, and the node is not allowed to create the cluster.

        A removed voter must be able to run for election, or the quorum could get stuck:

        1. A leader appends the record that removes it from the voters.
        2. It loses the leadership before any other node has fetched that record.
        3. The other nodes still count it as a voter, and ask for its vote.
        4. It refuses, because its log is longer than theirs.

        If the other nodes have no majority without that vote, only the removed voter can win. Kafka does not let a
        removed voter run, so its quorum stays without a leader in that case.
        """
        if self.lost_end is not None or (not self._may_create_cluster and self.outline.end_offset == 0):
            return False
        return self.membership.was_voter_since(self.committed_offset, self.config.replica_key)

    @property
    def must_sync_before_fetch(self) -> bool:
        """Whether this node must sync its log before each fetch.

        The leader takes a voter's fetch offset as proof that all earlier records are durable. So the sync is required
        on every node that is a voter or can become one.
        """
        return self.config.can_become_voter or self.is_voter

    @property
    def is_shutting_down(self) -> bool:
        return self._shutdown_at_ms is not None

    def leadership(self, listener: str) -> Leadership:
        leader_id = self.state.leader_id
        address = self.state.leader_endpoints.address(listener)
        return Leadership(-1 if leader_id is None else leader_id, self.epoch, address)

    # ---- lifecycle

    def start(self, now: Now) -> list[Effect]:
        """Starts the state machine from the state on disk, and returns the first effects."""
        self.now = now
        self.state = self._initial_state(self._found)
        self._persist()
        self._announce()
        self.request_sync()
        match self.state:
            case Candidate():
                self._maybe_become_leader(self.state)
            case _ if self.is_only_voter and self.may_start_election:
                self.transition_to_prospective()
            case _:
                pass
        return self._finish()

    def _initial_state(self, election: ElectionState) -> State:
        config = self.config
        if election.epoch < self.outline.last_epoch:
            logger.warning("quorum-state is at epoch %d, behind the log's %d", election.epoch, self.outline.last_epoch)
            return Unattached(self.outline.last_epoch, self._election_timeout())
        if election.leader_id == config.node_id:
            # An offset and an epoch identify one record forever. Unsynced records may have been lost in a crash, so
            # this node must neither lead this epoch again nor vote in it.
            peers = {voter_id for voter_id in self.membership.voters.ids if voter_id != config.node_id}
            return Resigned(election.epoch, config.node_id, config.endpoints, self._random_timeout(), peers)
        if election.is_voted_candidate(config.replica_key) and self.may_start_election:
            tally = EpochElection(self.membership.voters, config.replica_key)
            return Candidate(election.epoch, tally, self._election_timeout(), config.replica_key)
        endpoints = Endpoints()
        if election.leader_id is not None:
            endpoints = self.membership.voters.listeners(election.leader_id)
        if election.leader_id is None or not endpoints:
            return Unattached(election.epoch, self._election_timeout(), election.leader_id, election.voted_key)
        return self._follower(election.epoch, election.leader_id, endpoints, election.voted_key, None)

    def step(self, event: Event, now: Now) -> list[Effect]:
        assert now.ms >= self.now.ms, (now, self.now)
        self.now = now
        if self.is_closed:
            return []
        match event:
            case TimePassed():
                pass
            case RequestArrived():
                dispatch.on_request(self, event)
            case ResponseArrived():
                dispatch.on_response(self, event)
            case BatchAppended():
                self._on_batch(event)
            case LogSynced():
                self._on_synced(event)
            case IdleEndReleased():
                self.config = replace(self.config, stored_committed_offset=event.offset)
            case SnapshotCreated():
                self.outline.add_snapshot(event.snapshot_id)
                self.membership.truncate_old(event.snapshot_id.offset)
            case SnapshotInstalled():
                replication.on_snapshot_installed(self, event)
            case LogCleaned():
                self.outline.advance_start(event.snapshot_id)
                self.emit(DeleteBefore(event.snapshot_id))
            case ResignRequested():
                if isinstance(self.state, Leader) and self.state.epoch == event.epoch:
                    self.state.is_resign_requested = True
            case KRaftVersionRequested():
                self.upgrade_error = membership.on_kraft_version_requested(self, event)
            case BootstrapServersChanged():
                self.connections.set_bootstrap_servers(_number_servers(event.servers))
            case NewClusterAllowed():
                self._may_create_cluster = True
            case VotersLost():
                membership.on_voters_lost(self, event)
            case ShutdownRequested():
                self._shutdown_at_ms = now.ms + event.timeout_ms
        return self._finish()

    def _finish(self) -> list[Effect]:
        """Ends a step of the state machine, and returns the effects that the step has produced.

        First it runs the actions that are due in the current state, and repeats that until the state no longer changes.
        """
        replication.expire_pending_fetches(self)
        is_synced = self.synced_offset == self.outline.end_offset
        if is_synced and self.lost_end is not None and elections.is_up_to_date(self.outline.end, self.lost_end):
            self.lost_end = None
        for _ in range(len(TRANSITIONS) + 2):
            state = self.state
            deadline_ms = INFINITY if self._complete_shutdown() else self._poll()
            if self.state is state:
                break
        else:
            raise AssertionError(f"polling does not settle in {self.state}")
        pending = (pending.expires_at_ms for pending in self.pending_fetches.values())
        self._deadline_ms = min(deadline_ms, *pending, INFINITY)
        effects, self._effects = self._effects, []
        return effects

    def _complete_shutdown(self) -> bool:
        if self._shutdown_at_ms is None or self.is_closed:
            return self.is_closed
        timed_out = self.now.ms >= self._shutdown_at_ms
        has_remote_leader = self.leader_id not in (None, self.config.node_id)
        if timed_out or not self.is_voter or self.is_only_voter or has_remote_leader:
            self.is_closed = True
            replication.fail_pending_fetches(self)
            self.emit(CompleteShutdown(timed_out))
        return self.is_closed

    # ---- effects

    def emit(self, effect: Effect) -> None:
        self._effects.append(effect)

    def respond(self, request_id: int, message: Message) -> None:
        self.emit(SendResponse(request_id, message))

    def send(self, node: Node, make: Callable[[], Message]) -> float:
        """Sends the request that `make` builds, unless a request to `node` is already in flight or `node` is in
        backoff.

        Returns the time at which to call this again. A response from `node` may allow the next request sooner.
        """
        if self.connections.is_ready(node, self.now.ms):
            request = second_quorum.add_known_voters(self, make())
            self.emit(SendRequest(self.connections.on_sent(node, self.now.ms), node, request))
        return self.connections.ready_at(node, self.now.ms)

    def request_sync(self) -> None:
        if self.synced_offset < self.outline.end_offset:
            self.emit(SyncLog(self.outline.end_offset))

    def _persist(self) -> None:
        state = self.state
        version = self.membership.kraft_version
        voters = tuple(self.membership.voters.ids) if version == 0 else ()
        election = ElectionState(state.epoch, state.leader_id, state.voted_key, voters)
        if self._persisted != (election, version):
            self._persisted = (election, version)
            self._drop_superseded_persist()
            self.emit(PersistElection(election, version))

    def _drop_superseded_persist(self) -> None:
        """Removes a queued PersistElection effect (a write of the quorum-state file), just before a newer one is
        queued.

        This saves disk writes. For example, a sole voter goes from candidate to leader in one step, and writes the file
        only once. The old write stays in the queue if other I/O is queued after it, because that I/O may depend on it.
        """
        for index in range(len(self._effects) - 1, -1, -1):
            effect = self._effects[index]
            if isinstance(effect, PersistElection):
                del self._effects[index]
            if not isinstance(effect, ChangeLeader):
                return

    def _announce(self) -> None:
        """Emits a ChangeLeader effect if there is a new epoch or a newly known leader.

        A resignation is not announced; the rest of the node learns of it when the next epoch begins.
        """
        state = self.state
        if isinstance(state, Resigned):
            return
        # After a restart, quorum-state may name this node itself as the leader, but it no longer leads.
        leader = state.leader_id if isinstance(state, Leader) or state.leader_id != self.config.node_id else None
        leader_id = -1 if leader is None else leader
        epoch, announced_id = self._announced
        if state.epoch > epoch or (state.epoch == epoch and leader_id >= 0 > announced_id):
            self._announced = (state.epoch, leader_id)
            start_offset = state.epoch_start_offset if isinstance(state, Leader) else None
            self.emit(ChangeLeader(leader, state.epoch, start_offset))

    # ---- the log

    def append_control(self, records: Sequence[ControlRecord]) -> int:
        """Appends a control batch as leader, and returns the offset of its last record."""
        assert isinstance(self.state, Leader)
        base_offset = self.outline.end_offset
        batch = control_batch(records, base_offset, self.epoch, self.now.wall_ms)
        last_offset = base_offset + len(records) - 1
        self._append(batch, base_offset, last_offset)
        self.apply_control_records(records, base_offset)
        self.state.set_voters(self.membership.voters)
        return last_offset

    def apply_control_records(self, records: Sequence[ControlRecord], base_offset: int) -> None:
        for offset, record in enumerate(records, base_offset):
            if record.voters is not None:
                self.membership.add_voters(offset, record.voters)
            elif record.kraft_version is not None:
                self.membership.add_kraft_version(offset, record.kraft_version)

    def _on_batch(self, event: BatchAppended) -> None:
        assert self.is_leader and event.base_offset == self.outline.end_offset, (self.state, self.outline, event)
        self._append(event.batch, event.base_offset, event.last_offset)

    def _append(self, batch: bytes, base_offset: int, last_offset: int) -> None:
        if self.epoch > self.outline.last_epoch:
            self.outline.set_first_checksum(self.epoch, RecordBatch(memoryview(batch)).crc)
        self.outline.append(self.epoch, base_offset, last_offset)
        self.emit(AppendAsLeader(batch, self.epoch, base_offset, last_offset))
        self.request_sync()
        replication.complete_pending_fetches(self)  # followers may fetch the batch while our disk writes it

    def _on_synced(self, event: LogSynced) -> None:
        if event.truncations != self.truncations:
            return  # the sync began before a truncation, so it does not cover later appends
        assert event.end_offset <= self.outline.end_offset, (event, self.outline)
        self.synced_offset = max(self.synced_offset, event.end_offset)
        if isinstance(self.state, Leader) and self.state.on_local_sync(self.synced_offset):
            self.on_high_watermark(self.state)

    def check_truncation(self, offset: int) -> None:
        committed_records.check_truncation(self.config, self.leader_id, offset, self.committed_offset)

    def truncate_to(self, offset: int) -> None:
        if self.committed_offset <= offset < self.config.stored_committed_offset:
            self.emit(ReleaseIdleEnd(offset, self.leader_id))  # The next fetch finds the same divergence.
            return
        self.check_truncation(offset)
        self.outline.truncate_to(offset)
        self.membership.truncate_new(offset)
        self.synced_offset = min(self.synced_offset, offset)
        self.truncations += 1
        self.emit(TruncateLog(offset))

    def on_high_watermark(self, leader: Leader) -> None:
        assert leader.high_watermark is not None
        self.commit_to(leader.high_watermark)
        membership.on_high_watermark(self, leader)
        replication.complete_pending_fetches(self, high_watermark_rose=True)

    def commit_to(self, offset: int) -> None:
        if offset > self.committed_offset:
            assert offset <= self.outline.end_offset, (offset, self.outline)
            self.committed_offset = offset
            self.emit(AdvanceHighWatermark(offset))

    # ---- transitions

    def _transition(self, new: State) -> None:
        old = self.state
        assert type(new) in TRANSITIONS[type(old)], (old, new)
        assert new.epoch >= old.epoch, (old, new)
        assert not (isinstance(old, Leader | Resigned) and isinstance(new, Follower) and new.epoch == old.epoch), new
        self._leave(old)
        self.state = new
        self._persist()
        self._announce()
        line = f"{type(new).__name__}, epoch {new.epoch}, leader {new.leader_id}"
        if self.election_log_throttle.is_due(line, self.now.ms):
            logger.info("%s", line)

    def _leave(self, old: State) -> None:
        if isinstance(old, Leader):
            self.leader_heard_ms = min(old.majority_heard_ms, self.now.ms)
            replication.fail_pending_fetches(self)
            membership.fail_pending(self, old)
        elif isinstance(old, Follower) and old.fetching_snapshot is not None and not self.installing:
            self.emit(AbandonSnapshot())

    def _election_timeout(self) -> float:
        """Returns a randomized time at which to start an election, or infinity if this node may not start one."""
        return self._random_timeout() if self.may_start_election else INFINITY

    def _random_timeout(self) -> float:
        timeout_ms = max(1, self.config.election_timeout_ms)
        return self.now.ms + timeout_ms + self._random.randrange(0, timeout_ms)

    def may_start_early_election(self) -> bool:
        """Counts an attempt to start an early election, and returns whether the attempt is allowed.

        An early election does not wait for the fetch timeout. Only a few attempts are allowed in each epoch.
        """
        epoch, tries = self._early_tries
        tries = tries + 1 if epoch == self.epoch else 1
        self._early_tries = (self.epoch, tries)
        return tries <= EARLY_TRIES_MAX

    def early_election_at_ms(self, leader_id: int) -> float:
        """Returns when this node should start an election, after the leader's process has died.

        All voters notice the leader's death at the same moment. If they all started an election at once, they could
        split the vote, which costs a whole election timeout. So they start one after another, in the order of their
        ids.

        Each voter gives the previous one just enough time to win. The delay is kept short because the previous voter
        may be down.
        """
        own_id = self.config.node_id
        turn = sum(voter_id < own_id for voter_id in self.membership.voters.ids if voter_id != leader_id)
        timeout_ms = self.config.election_timeout_ms
        wait_ms = min(turn * timeout_ms // EARLY_ELECTION_SLOTS, timeout_ms)
        return self.now.ms + wait_ms + self._random.randrange(0, max(1, timeout_ms // 20))

    def maybe_transition(self, leader_id: int | None, epoch: int, endpoints: Endpoints) -> bool:
        """Changes this node's state if a peer reports a newer epoch, or a leader that this node did not know yet.

        Returns False, and changes nothing, if `leader_id` contradicts the leader that this node already knows for
        `epoch`. Otherwise returns True.
        """
        if epoch < self.epoch:
            return True
        if not self._is_consistent(leader_id, epoch):
            if self.log_throttle.is_due((leader_id, epoch), self.now.ms):
                logger.error("leader %s of epoch %d contradicts %s", leader_id, epoch, self.state)
            return False
        if epoch > self.epoch and (leader_id is None or not endpoints):
            self.transition_to_unattached(epoch, leader_id)
        elif leader_id is not None and leader_id != self.config.node_id and endpoints:
            learns_more = self.leader_id is None or len(endpoints) > len(self.state.leader_endpoints)
            if epoch > self.epoch or learns_more:
                self.transition_to_follower(epoch, leader_id, endpoints)
        return True

    def correct_leader_address(self, endpoints: Endpoints) -> None:
        """Replaces the address that this node has for the leader with the address that the leader itself reports.

        The address in this node's log may be from before the leader moved.
        """
        state = self.state
        listener = self.config.listener_name
        known = state.leader_endpoints.address(listener)
        is_new = known is not None and endpoints.address(listener) not in (None, known)
        if is_new and isinstance(state, Follower) and self.membership.is_reconfiguration_supported:
            state.leader_endpoints = endpoints

    def _is_consistent(self, leader_id: int | None, epoch: int) -> bool:
        if leader_id == self.config.node_id:
            return self.is_leader and epoch == self.epoch
        return epoch != self.epoch or leader_id is None or self.leader_id in (None, leader_id)

    def _voted_key_in(self, epoch: int) -> ReplicaKey | None:
        """Returns the replica that this node voted for in `epoch`, or None.

        The vote is kept through all state transitions within the epoch, because a node may vote only once.
        """
        return self.state.voted_key if epoch == self.state.epoch else None

    def transition_to_unattached(self, epoch: int, leader_id: int | None = None) -> None:
        old = self.state
        assert epoch > old.epoch or (epoch == old.epoch and isinstance(old, Prospective)), (old, epoch)
        if not self.may_start_election:
            election_at_ms = INFINITY
        elif isinstance(old, Prospective):
            election_at_ms = self._election_timeout() if old.election.is_rejected else old.election_at_ms
        elif isinstance(old, Candidate | Unattached | Resigned) and old.election_at_ms < INFINITY:
            election_at_ms = old.election_at_ms
        else:
            election_at_ms = self._election_timeout()
        voted_key = self._voted_key_in(epoch)
        self._transition(Unattached(epoch, election_at_ms, leader_id, voted_key, old.high_watermark))
        self.connections.reset_all()

    def transition_to_follower(self, epoch: int, leader_id: int, endpoints: Endpoints) -> None:
        """Makes this node a follower of the leader at `endpoints`.

        The node may already follow this leader in this epoch. In that case, call this method only if the node has
        learned additional endpoints for the leader.
        """
        old = self.state
        assert leader_id != self.config.node_id and len(endpoints) > 0, (leader_id, endpoints)
        assert epoch > old.epoch or old.leader_id in (None, leader_id), (old, epoch, leader_id)
        voted_key = self._voted_key_in(epoch)
        self._transition(self._follower(epoch, leader_id, endpoints, voted_key, old.high_watermark))
        self.connections.reset_all()

    def _follower(
        self, epoch: int, leader_id: int, endpoints: Endpoints, voted_key: ReplicaKey | None, high_watermark: int | None
    ) -> Follower:
        timeout_at_ms = self.now.ms + self.config.fetch_timeout_ms
        return Follower(epoch, leader_id, endpoints, timeout_at_ms, timeout_at_ms, voted_key, high_watermark)

    def transition_to_prospective(self) -> None:
        old = self.state
        assert self.may_start_election and not self.installing
        new = Prospective(
            old.epoch,
            EpochElection(self.membership.voters, self.config.replica_key),
            self._election_timeout(),
            old.leader_id,
            old.leader_endpoints,
            old.voted_key,
            old.high_watermark,
        )
        self._transition(new)
        if new.election.is_granted:
            self.transition_to_candidate()
        else:
            self.connections.reset_all()

    def transition_to_candidate(self) -> None:
        old = self.state
        assert self.may_start_election and isinstance(old, Prospective), old
        election = EpochElection(self.membership.voters, self.config.replica_key)
        new = Candidate(old.epoch + 1, election, self._election_timeout(), self.config.replica_key, old.high_watermark)
        self._transition(new)
        if not self._maybe_become_leader(new):
            self.connections.reset_all()

    def advance_nominee(self, nominee: Nominee) -> None:
        """Advances the election if a majority has voted for this node. A prospective node then becomes a candidate, and
        a candidate becomes the leader.
        """
        if isinstance(nominee, Candidate):
            self._maybe_become_leader(nominee)
        elif nominee.election.is_granted:
            self.transition_to_candidate()

    def _maybe_become_leader(self, candidate: Candidate) -> bool:
        if candidate.election.is_granted:
            self._transition_to_leader(candidate)
            return True
        return False

    def _transition_to_leader(self, candidate: Candidate) -> None:
        """Becomes leader, and appends the epoch's first record.

        A leader cannot commit anything until it has a record of its own epoch.
        """
        assert self.may_start_election
        config = self.config
        voters = self.membership.voters
        leader = Leader(
            epoch=candidate.epoch,
            epoch_start_offset=self.outline.end_offset,
            local=config.voter_node,
            granting_voters=candidate.election.granting,
            fetch_timeout_ms=config.fetch_timeout_ms,
            check_quorum_at_ms=INFINITY,
            begin_quorum_at_ms=self.now.ms,
            voters=initial_progress(voters),
        )
        leader.check_quorum_at_ms = self.now.ms + leader.check_quorum_timeout_ms
        if not self.membership.is_reconfiguration_supported:
            leader.volatile_voters = voters.update(config.voter_node, ignore_directory=True)
        self._transition(leader)
        self.append_control(leader_change_records(leader, self.membership))
        self.connections.reset_all()

    def transition_to_resigned(self, successors: list[ReplicaKey]) -> None:
        config = self.config
        peers = {voter_id for voter_id in self.membership.voters.ids if voter_id != config.node_id}
        self._transition(
            Resigned(self.epoch, config.node_id, config.endpoints, self._random_timeout(), peers, successors)
        )
        self.connections.reset_all()

    def add_vote(self, voted_key: ReplicaKey) -> None:
        """Grants a candidate this node's vote for the epoch. Resets the election timer, so that the candidate has time
        to win.
        """
        old = self.state
        assert isinstance(old, Unattached | Prospective) and old.voted_key is None and old.leader_id is None, old
        assert voted_key.id != self.config.node_id
        timeout_at_ms = self._election_timeout()
        if isinstance(old, Unattached):
            self._transition(Unattached(old.epoch, timeout_at_ms, old.leader_id, voted_key, old.high_watermark))
        else:
            election = EpochElection(self.membership.voters, self.config.replica_key)
            self._transition(
                Prospective(
                    old.epoch,
                    election,
                    timeout_at_ms,
                    old.leader_id,
                    old.leader_endpoints,
                    voted_key,
                    old.high_watermark,
                )
            )

    # ---- time

    def _poll(self) -> float:
        """Runs the actions that are due in the current Raft state, and returns when to poll again.

        If an action changed the state, the result is the current time, so that the new state is polled at once.
        """
        if self.installing:
            return INFINITY
        match self.state:
            case Leader():
                return self._poll_leader(self.state)
            case Prospective() | Candidate():
                return self._poll_nominee(self.state)
            case Follower():
                return replication.poll_follower(self, self.state)
            case Unattached():
                return self._poll_unattached(self.state)
            case Resigned():
                return self._poll_resigned(self.state)

    def _poll_leader(self, leader: Leader) -> float:
        if self.is_shutting_down or leader.is_resign_requested or self.now.ms >= leader.check_quorum_deadline_ms:
            self.transition_to_resigned(leader.successors())
            return self.now.ms
        return min(
            membership.expire_pending(self, leader),
            elections.send_begin_quorum_epochs(self, leader),
            leader.check_quorum_deadline_ms,
        )

    def _poll_nominee(self, nominee: Nominee) -> float:
        if self._shutdown_at_ms is not None:
            return min(self._shutdown_at_ms, elections.request_votes(self, nominee))
        if self.now.ms >= nominee.election_at_ms:
            if isinstance(nominee, Candidate):
                self.transition_to_prospective()
            else:
                elections.lose_pre_vote(self, nominee)
            return self.now.ms
        return min(elections.request_votes(self, nominee), nominee.election_at_ms)

    def _poll_unattached(self, state: Unattached) -> float:
        if not self.may_start_election:
            return replication.fetch_from_bootstrap(self)
        if self._shutdown_at_ms is not None:
            return self._shutdown_at_ms
        if state.election_at_ms == INFINITY:
            state.election_at_ms = self._election_timeout()  # this node was an observer until now
        if self.now.ms >= state.election_at_ms:
            self.transition_to_prospective()
            return self.now.ms
        return min(replication.fetch_from_bootstrap(self), state.election_at_ms)

    def _poll_resigned(self, state: Resigned) -> float:
        retry_at_ms = elections.send_end_quorum_epoch(self, state)
        if self._shutdown_at_ms is not None:
            return min(self._shutdown_at_ms, retry_at_ms)
        if self.now.ms >= state.election_at_ms:
            # The others have had time to take over. The new epoch stops them from following us, or fetching from us, in
            # the old one.
            self.transition_to_unattached(state.epoch + 1)
            return self.now.ms
        return min(state.election_at_ms, retry_at_ms)
