"""The asyncio shell around the Raft state machine, and its interface to the rest of the node.

The driver owns the log. It turns calls, requests, responses and timers into events, and passes them to the pure state
machine (`quorum.py`). The state machine returns *effects*, such as writes and requests, for the driver to perform.

The driver performs the effects strictly in order. So a message or a write never goes ahead before the state that it
depends on is durable. While one effect waits for the disk, such as writing quorum-state or a fetched snapshot, all
later effects wait too. The state machine can still process events during that wait. No effect waits for an ordinary log
sync, though. Appends go to the page cache immediately, and `syncing.py` makes them durable in the background.

An exception in a step or an effect is fatal, for two reasons. The state machine may no longer match the log, and a
failed fsync must not be retried. The driver then stops, and `on_fault` must stop the process. Counterparts in Kafka:
KafkaRaftClientDriver, the outer parts of KafkaRaftClient.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple, Protocol

from common.peer_errors import PeerErrorLog
from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.extensions.voter_conditions import Conditions
from protocol.ids import OffsetAndEpoch
from protocol.messages.fetch import FetchResponse
from protocol.messages.fetch_snapshot import FetchSnapshotResponse
from protocol.metadata.log import NoOpRecord
from protocol.records.batch import RecordBatch, iter_batches
from protocol.schema import Message, UnsupportedVersionError
from raft.addresses import AddressBook
from raft.candidate import Candidate, Prospective
from raft.committed_records import check_added_voters, check_truncation
from raft.connections import INFINITY, Random
from raft.events import (
    AbandonSnapshot,
    AdvanceHighWatermark,
    AppendAsFollower,
    AppendAsLeader,
    AppendSnapshot,
    BatchAppended,
    BeginSnapshot,
    BootstrapServersChanged,
    ChangeLeader,
    CompleteShutdown,
    DeleteBefore,
    DuplicateNodeIdError,
    Effect,
    Event,
    IdleEndReleased,
    InstallSnapshot,
    KRaftVersionRequested,
    LogCleaned,
    LogSynced,
    NewClusterAllowed,
    Now,
    PersistElection,
    QuorumConfig,
    QuorumInvariantError,
    ReleaseIdleEnd,
    RequestArrived,
    ResignRequested,
    ResponseArrived,
    SendRecords,
    SendRequest,
    SendResponse,
    SendSnapshot,
    ShutdownRequested,
    SnapshotCreated,
    SnapshotInstalled,
    SyncLog,
    TimePassed,
    TruncateLog,
    VotersLost,
)
from raft.follower import Follower
from raft.leader import Leader
from raft.listeners import BatchCache, CommittedBatch, Listener, ListenerContext, VersionedRecord, committed_batch
from raft.loading import load_first_checksums, load_membership
from raft.log import Buffer, LogRange, NoSpaceError, RawSnapshotWriter, ReplicatedLog, ValidationKind
from raft.quorum import Quorum
from raft.quorum_state import QuorumStateStore
from raft.records import DataBatch
from raft.snapshots import (
    LoadedSnapshot,
    MembershipAt,
    MetadataSnapshotWriter,
    SnapshotError,
    SnapshotWriter,
    read_all,
    read_control_records,
)
from raft.syncing import Executor, LogSyncer
from raft.voter_discovery import VoterDiscovery, is_undelivered_vote
from raft.voters import Address, Node, ReplicaKey, VoterSet

logger = logging.getLogger(__name__)

CLEAN_INTERVAL_MS = 60_000
SHUTDOWN_TIMEOUT_MS = 5_000
SHUTDOWN_TIMEOUT_OF_OTHERS_MS = 1_000  # for a node that is not the leader
COMMITTED_SYNC_PAUSE_S = 0.5
NO_SPACE_RETRY_S = 0.5
SENT_OFFSETS_KEPT = 32
QUEUED_EFFECTS_MAX = 1000
"""How many effects (actions that the Raft state machine has requested) may be queued before a node pauses.

Effects pile up while the disk hangs or is full, which may last for days. To keep the queue from growing, the node
pauses: it rejects requests and stops its timers. To the other nodes, it looks like a frozen process. A leader never
pauses.
"""


class Clock(Protocol):
    def monotonic(self) -> float: ...
    def wall_ms(self) -> int: ...


class Transport(Protocol):
    """Sends Raft requests to the other members of the quorum.

    The transport picks the API version. The transport raises UnsupportedVersionError if the peer supports no version
    that can carry the request. Any other failure is an OSError, a TimeoutError or an ApiError.
    """

    def send(self, node: Node, request: Message) -> Awaitable[Message]: ...


class NoTransport:
    """The transport for a single-voter quorum, which has no peers."""

    async def send(self, node: Node, request: Message) -> Message:
        raise ConnectionError(f"no transport to reach {node}")


class NotLeaderError(Exception):
    """Raised when records are appended for an epoch in which this node is not, or is no longer, the leader."""


class LeaderAndEpoch(NamedTuple):
    leader_id: int | None
    epoch: int


class RaftDriver:
    """Runs one member of the metadata quorum: passes events to the Raft state machine, and performs the I/O that the
    state machine requests.
    """

    def __init__(
        self,
        config: QuorumConfig,
        replicated_log: ReplicatedLog,
        quorum_state: QuorumStateStore,
        *,
        clock: Clock,
        random: Random,
        executor: Executor,
        on_fault: Callable[[BaseException], None],
        transport: Transport | None = None,
        append_linger_ms: float = 0,
        peer_errors: PeerErrorLog | None = None,
        conditions: Callable[[], Conditions] = tuple,
    ) -> None:
        self.config = config
        self._log = replicated_log
        self._quorum_state = quorum_state
        self._clock = clock
        self._random = random
        self._executor = executor
        self._disk = executor.lane("raft")
        self._on_fault = on_fault
        self._transport: Transport = transport or NoTransport()
        self._peer_errors = peer_errors
        self._conditions = conditions
        self._addresses = AddressBook()
        self._discovery = VoterDiscovery(config, lambda: self._started.membership)
        self._quorum: Quorum | None = None
        self._effects: deque[Effect] = deque()
        self._is_performing = False
        self._blocked_on: asyncio.Future[None] | None = None
        self._is_out_of_space = False
        self._fault: BaseException | None = None
        self._responses: dict[int, asyncio.Future[Message]] = {}
        self._last_request_id = 0
        self._listener_contexts: dict[int, ListenerContext] = {}
        self._tail = BatchCache()
        self._appending: dict[int, Sequence[VersionedRecord]] = {}
        self._leader = ChangeLeader(None, 0)
        self._high_watermark: int | None = None
        self._committed_offset = 0
        self._syncer = LogSyncer(
            replicated_log, self._disk, append_linger_ms, on_synced=self._on_synced, on_fault=self._fail
        )
        self._timer: asyncio.TimerHandle | None = None
        self._timer_at_ms = INFINITY
        self._cleaner: asyncio.TimerHandle | None = None
        self._unawaited: set[int] = set()
        """The base offsets of the uncommitted batches that do not need an immediate sync.

        These batches hold only the NoOpRecords that an idle controller writes in a quorum of one. No request waits for
        them.
        """
        # For metrics: entries appended as leader, and their commit latency.
        self._uncommitted: deque[tuple[int, float]] = deque()
        self.appended_records = 0
        self.fetched_records = 0
        self.commits = 0
        self.commit_latency_s = 0.0
        self.commit_latency_max_s = 0.0
        """The highest commit latency since the metrics were last scraped."""
        self._fetched_snapshot: RawSnapshotWriter | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._shutdown: asyncio.Future[bool] | None = None
        self._is_closed = False
        self._is_syncing_committed = False
        self.suspects_damage = asyncio.Event()
        """An event that is set when this node's metadata log or snapshot may be damaged. It makes the metadata scrubber
        check these files at once.

        The check is urgent, because the damage can keep another quorum member from catching up.
        """
        self._sent_offsets: deque[int] = deque(maxlen=SENT_OFFSETS_KEPT)

    # ---- lifecycle

    async def start(self) -> None:
        """Loads the Raft state from disk, and starts to take part in the quorum.

        If this node is the only voter, it may already be the leader when this method returns. At the latest, it becomes
        the leader when its first records are synced.
        """
        assert self._quorum is None
        outline = self._log.outline()
        election = await self._disk.run(self._quorum_state.read)
        membership = await self._disk.run(load_membership, self._log, outline, self.config.static_voters)
        if outline.epochs:
            await self._disk.run(load_first_checksums, self._log, outline)
        if outline.end_offset > 0 or self.config.lost_end is not None:
            check_added_voters(self.config, membership, election)
        # Everything before the log start offset is committed, but only the quorum knows how much more is. So this is
        # not the high watermark yet: listeners would mistake the state at the log start for the current one.
        self._committed_offset = outline.start_offset
        self._syncer.awaited_offset = outline.end_offset
        self._quorum = Quorum(self.config, membership, outline, election, self._random, self._peer_errors)
        self._enqueue(self._quorum.start(self._now()))
        self._schedule_clean()
        for context in self._listener_contexts.values():
            context.wake()

    def allow_new_cluster(self) -> None:
        self._step(NewClusterAllowed())

    async def close(self, timeout_ms: float | None = None, nobody_left: asyncio.Future[None] | None = None) -> None:
        """Hands over leadership if possible, syncs the log, and stops the driver. After a fatal error, the handover and
        the sync are skipped. The handover is also skipped if the disk is full.

        A leader waits up to `timeout_ms` for another voter to take over. If the caller learns that no other voter is
        running, it can cut the wait short by completing the future `nobody_left`.
        """
        if self._is_closed:
            return
        if timeout_ms is None:
            timeout_ms = SHUTDOWN_TIMEOUT_MS if self.is_leader else SHUTDOWN_TIMEOUT_OF_OTHERS_MS
        if self._quorum is not None and self._fault is None and not self._is_out_of_space:
            self._shutdown = asyncio.get_running_loop().create_future()
            self._step(ShutdownRequested(timeout_ms))
            ends = (self._shutdown,) if nobody_left is None else (self._shutdown, nobody_left)
            await asyncio.wait(ends, timeout=timeout_ms / 1000, return_when=asyncio.FIRST_COMPLETED)
        self._is_closed = True
        self._syncer.stop()
        for handle in (self._timer, self._cleaner):
            if handle is not None:
                handle.cancel()
        if self._is_out_of_space and self._blocked_on is not None:
            self._blocked_on.cancel()
        for context in self._listener_contexts.values():
            await context.close()
        for task in self._tasks:
            task.cancel()
        self._fail_responses()
        if self._fault is None:
            await self._disk.run(self._log.close)
        else:
            self._log.abandon()

    def _fail(self, fault: BaseException) -> None:
        """Stops all activity, and asks the process to stop."""
        if self._fault is None:
            self._fault = fault
            self._effects.clear()
            self._syncer.stop()
            if not isinstance(fault, DuplicateNodeIdError):  # its message already tells the operator everything
                # An error of the host or of the quorum is not a bug, and needs no traceback.
                if isinstance(fault, OSError | QuorumInvariantError):
                    logger.critical("the Raft driver failed: %s", fault)
                else:
                    logger.critical("the Raft driver failed: %r", fault, exc_info=fault)
            self._fail_responses()
            if self._shutdown is not None and not self._shutdown.done():
                self._shutdown.set_result(True)
            self._on_fault(fault)

    def _fail_responses(self) -> None:
        for response in self._responses.values():
            if not response.done():
                response.set_exception(ApiError(ErrorCode.BROKER_NOT_AVAILABLE, "this node is stopping"))
        self._responses.clear()

    # ---- current state

    @property
    def is_started(self) -> bool:
        return self._quorum is not None

    @property
    def node_id(self) -> int:
        return self.config.node_id

    @property
    def leader_and_epoch(self) -> LeaderAndEpoch:
        quorum = self._quorum
        return LeaderAndEpoch(None, 0) if quorum is None else LeaderAndEpoch(quorum.leader_id, quorum.epoch)

    @property
    def leader_silence_s(self) -> float:
        """The seconds since any leader last responded to this node. The value is 0 on the leader itself, and infinity
        if no leader has ever responded.

        Holding an election, or learning a leader's id from an election, does not reset this time.
        """
        quorum = self._quorum
        if quorum is None:
            return INFINITY
        return 0.0 if quorum.is_leader else self._clock.monotonic() - quorum.leader_heard_ms / 1000

    @property
    def responsive_leader_id(self) -> int | None:
        """The leader's id, or None if there is no leader or the leader has been silent for longer than the fetch
        timeout.

        Use this instead of `leader_and_epoch` to find a leader that is alive. `leader_and_epoch` can name a dead
        leader: a voter that fails to win an election goes back to following its previous leader, even if that leader
        has died.
        """
        leader_id = self.leader_and_epoch.leader_id
        is_silent = self.leader_silence_s * 1000 > self.config.fetch_timeout_ms
        resigned = leader_id == self.node_id and not self.is_leader
        return None if is_silent or resigned else leader_id

    def leader_node(self, listener_name: str) -> Node | None:
        """Returns the leader's address on a listener, or None if the leader or that address is unknown."""
        if self._quorum is None:
            return None
        leadership = self._quorum.leadership(listener_name)
        if leadership.leader_id < 0 or leadership.address is None:
            return None
        leader = Node(leadership.leader_id, *leadership.address)
        return self._resolve(leader) if listener_name == self.config.listener_name else leader

    def _resolve(self, node: Node) -> Node:
        return self._addresses.resolve(self._discovery.resolve(node))

    @property
    def is_leader(self) -> bool:
        return self._quorum is not None and self._quorum.is_leader

    @property
    def state_name(self) -> str:
        """The name of this node's state, as in Kafka's metric."""
        state = self._started.state
        match state:
            case Leader():
                return "leader"
            case Candidate():
                return "candidate"
            case Prospective():
                return "prospective" if state.voted_key is None else "prospective-voted"
            case Follower():
                return "follower" if self._started.is_voter else "observer"
            case _:
                return "unattached" if state.voted_key is None else "unattached-voted"

    @property
    def voted_id(self) -> int:
        """The id of the node that this node voted for in the current epoch, or -1 if it has not voted."""
        state = self._started.state
        if isinstance(state, Leader):
            return self.node_id
        return -1 if state.voted_key is None else state.voted_key.id

    @property
    def high_watermark(self) -> int | None:
        """The offset below which all records are committed.

        The value is None until this node has learned it from the quorum. It never decreases.
        """
        return self._high_watermark

    @property
    def log_end_offset(self) -> int:
        return self._started.outline.end_offset

    @property
    def latest_snapshot_id(self) -> OffsetAndEpoch | None:
        return self._log.latest_snapshot_id

    @property
    def voters(self) -> VoterSet:
        return self._started.membership.voters

    @property
    def following_voters(self) -> list[int]:
        """The ids of the voters that have fetched from this leader within the fetch timeout.

        Empty if this node is not the leader.
        """
        state = self._started.state
        if not isinstance(state, Leader):
            return []
        since_ms = self._now().ms - self.config.fetch_timeout_ms
        return [voter for voter, progress in state.voters.items() if progress.last_fetch_ms >= since_ms]

    @property
    def lacks_own_records(self) -> bool:
        return self._started.lost_end is not None

    @property
    def kraft_version(self) -> int:
        return self._started.membership.kraft_version

    @property
    def _started(self) -> Quorum:
        assert self._quorum is not None, "not started"
        return self._quorum

    # ---- API for the state machines

    def register(self, listener: Listener) -> None:
        """Registers a listener. The listener receives the latest snapshot, if there is one, and then all later
        committed records.
        """
        context = ListenerContext(listener, self, self._leader if self._leader.epoch > 0 else None, self._fail)
        self._listener_contexts[id(listener)] = context
        context.start()

    async def unregister(self, listener: Listener) -> None:
        await self._listener_contexts.pop(id(listener)).close()

    def schedule_append(self, epoch: int, batch: DataBatch) -> int:
        """Appends a batch to the metadata log atomically, and returns its last offset.

        The batch is committed when the high watermark passes that offset. If this node loses the leadership before
        that, the batch may never be committed. Raises NotLeaderError unless this node leads `epoch`.
        """
        quorum = self._quorum
        if quorum is None or self._fault is not None or not quorum.is_leader or epoch < quorum.epoch:
            raise NotLeaderError(f"epoch {epoch} is not, or no longer, led by node {self.node_id}")
        records = batch.records
        assert records and epoch == quorum.epoch, (epoch, quorum.epoch)
        if quorum.is_shutting_down:
            raise NotLeaderError(f"node {self.node_id} is giving up its leadership")
        base_offset = quorum.outline.end_offset
        last_offset = base_offset + len(records) - 1
        self._appending[base_offset] = records
        if all(isinstance(record, NoOpRecord) for record, _ in records) and self.voters.ids == [self.node_id]:
            self._unawaited.add(base_offset)
        data = batch.build(base_offset, epoch, self._clock.wall_ms())
        self._step(BatchAppended(data, base_offset, last_offset))
        if self._fault is not None:
            raise NotLeaderError(f"the log of node {self.node_id} failed") from self._fault
        return last_offset

    def delete_before(self, snapshot_id: OffsetAndEpoch) -> None:
        if snapshot_id in self._started.outline.snapshots:
            self._step(LogCleaned(snapshot_id))

    def resign(self, epoch: int) -> None:
        """Resigns the leadership, if this node is still the leader of `epoch`."""
        self._step(ResignRequested(epoch))

    def use_addresses(self, addresses: Mapping[int, Address]) -> None:
        """Gives the driver a preferred address for each quorum member in `addresses`, by node id.

        The driver tries a member's preferred address before the address in the voter set. The preferred addresses also
        replace the bootstrap servers, unless `addresses` is empty.
        """
        self._addresses.replace(addresses)
        if addresses:
            self._step(BootstrapServersChanged(tuple(addresses.values())))

    def force_sole_voter(self, lost: Iterable[ReplicaKey]) -> None:
        """Makes this node the only voter, provided that `lost` lists all other voters.

        The caller must be certain that the disks of the `lost` voters are gone permanently.
        """
        self._step(VotersLost(frozenset(lost)))

    def upgrade_kraft_version(self, epoch: int, kraft_version: int, validate_only: bool) -> None:
        """Finalizes kraft.version at the given level, or raises ApiError.

        From level 1 on, voters can be added and removed.
        """
        self._step(KRaftVersionRequested(epoch, kraft_version, validate_only))
        error = self._started.upgrade_error
        if error is not None:
            raise ApiError(error)

    def create_snapshot(self, snapshot_id: OffsetAndEpoch, timestamp: int) -> MetadataSnapshotWriter | None:
        """Returns a writer for a snapshot of all records below `snapshot_id.offset`. Those records must be committed.

        `timestamp` is the timestamp of the last of those records. Returns None in three cases: the snapshot already
        exists, the log starts after the snapshot's offset, or no batch begins at that offset.
        """
        quorum = self._started
        outline = quorum.outline
        if snapshot_id in outline.snapshots or snapshot_id.offset < outline.start_offset:
            return None
        assert snapshot_id.offset <= quorum.committed_offset, (snapshot_id, quorum.committed_offset)
        validation = outline.validate(snapshot_id.offset, snapshot_id.epoch)
        assert validation.kind is ValidationKind.VALID, (snapshot_id, validation)
        if snapshot_id.offset < outline.end_offset and not self._is_batch_start(snapshot_id.offset):
            logger.warning("No snapshot is written: the metadata log has no batch at offset %d", snapshot_id.offset)
            self.suspects_damage.set()
            return None
        membership = quorum.membership
        at = MembershipAt(
            membership.kraft_version_at(snapshot_id.offset - 1), membership.voters_at(snapshot_id.offset - 1)
        )
        raw = self._log.create_snapshot(snapshot_id)
        writer = SnapshotWriter(raw, timestamp, self._clock.wall_ms(), at)
        return MetadataSnapshotWriter(raw, writer, self._freeze_snapshot)

    def _is_batch_start(self, offset: int) -> bool:
        try:
            return self._log.read(offset, 1, self._started.outline.end_offset).base_offset == offset
        except ApiError:
            return False

    async def _freeze_snapshot(self, raw: RawSnapshotWriter) -> None:
        """Makes a snapshot durable, after syncing the log up to the snapshot's offset.

        The log must be synced first. Recovery after a crash starts at the snapshot, and assumes that the log before the
        snapshot is intact.
        """
        if self._started.synced_offset < raw.snapshot_id.offset:
            await self._syncer.wait_for(raw.snapshot_id.offset)
        await self._disk.run(raw.freeze)
        self._log.add_snapshot(raw.snapshot_id)
        self._step(SnapshotCreated(raw.snapshot_id))

    # ---- Raft requests

    def handle_request(
        self, api_key: int, version: int, request: Message, *, listener_name: str | None = None
    ) -> asyncio.Future[Message]:
        """Handles a Raft request that arrived on the listener `listener_name`, and returns a future for the response.

        The request is a Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch on the metadata log, FetchSnapshot,
        DescribeQuorum, AddRaftVoter, RemoveRaftVoter or UpdateRaftVoter. The state machine processes it immediately.
        Raises ApiError if this node is stopping.
        """
        assert request.SPEC.key == api_key, (api_key, request)
        if self._fault is not None or self._is_closed or self._quorum is None or self._quorum.is_closed:
            raise ApiError(ErrorCode.BROKER_NOT_AVAILABLE, "this node is starting or stopping")
        if self._is_paused:
            raise ApiError(ErrorCode.BROKER_NOT_AVAILABLE, "this node cannot write its metadata log")
        self._last_request_id += 1
        response: asyncio.Future[Message] = asyncio.get_running_loop().create_future()
        if (own_address := self._discovery.respond_to_probe(request)) is not None:
            response.set_result(own_address)
            return response
        self._responses[self._last_request_id] = response
        listener = listener_name or self.config.listener_name
        self._step(RequestArrived(self._last_request_id, request, version, listener.upper()))
        return response

    def _respond(self, request_id: int, message: Message) -> None:
        response = self._responses.pop(request_id, None)
        if response is not None and not response.done():
            response.set_result(message)

    # ---- events

    def _now(self) -> Now:
        return Now(self._clock.monotonic() * 1000, self._clock.wall_ms())

    def _step(self, event: Event) -> None:
        if self._fault is not None or self._quorum is None:
            return
        self._quorum.conditions = self._conditions()
        try:
            effects = self._quorum.step(event, self._now())
        except Exception as fault:
            self._fail(fault)
            return
        self._enqueue(effects)

    def _enqueue(self, effects: list[Effect]) -> None:
        self._effects.extend(effects)
        self._perform_all()
        self._arm_timer()

    @property
    def _is_paused(self) -> bool:
        """Whether this node is paused. A paused node stops its timers and rejects requests.

        While the disk hangs or is full, the driver must queue the actions that the Raft state machine requests. The
        node pauses when this queue reaches `QUEUED_EFFECTS_MAX`. A leader never pauses, since it needs its timer to
        resign.
        """
        return len(self._effects) >= QUEUED_EFFECTS_MAX and not self.is_leader

    def _arm_timer(self) -> None:
        """Schedules a TimePassed event for the state machine's deadline.

        It is harmless if the timer fires early: the state machine just runs one extra step.
        """
        deadline_ms = self._started.deadline_ms
        if self._is_closed or deadline_ms >= self._timer_at_ms or self._is_paused:
            return
        if self._timer is not None:
            self._timer.cancel()
        self._timer_at_ms = deadline_ms
        delay_s = max(0.0, deadline_ms / 1000 - self._clock.monotonic())
        self._timer = asyncio.get_running_loop().call_later(delay_s, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        self._timer_at_ms = INFINITY
        self._step(TimePassed())

    def _schedule_clean(self) -> None:
        self._cleaner = asyncio.get_running_loop().call_later(CLEAN_INTERVAL_MS / 1000, self._clean)

    def _clean(self) -> None:
        """Applies retention to the metadata log. Only records that a snapshot covers are deleted."""
        self._schedule_clean()
        if self._fault is not None or self._blocked_on is not None:
            return
        now_ms = self._clock.wall_ms()
        snapshot_id = self._log.snapshot_to_keep(now_ms)
        if snapshot_id is not None:
            self.delete_before(snapshot_id)
        deletions = self._log.take_deletions(now_ms)
        if deletions is not None:
            self._executor.run(deletions).add_done_callback(_note_failure)

    # ---- effects

    def _perform_all(self) -> None:
        """Performs the queued effects (actions that the Raft state machine has requested) in order. New effects that
        arise meanwhile join the end of the queue.
        """
        if self._is_performing:
            return
        self._is_performing = True
        try:
            while self._effects and self._blocked_on is None:
                effect = self._effects.popleft()
                try:
                    self._perform(effect)
                except NoSpaceError as reason:
                    self._effects.appendleft(effect)
                    self._block_on(self._wait_for_space(reason))
        except Exception as fault:
            self._fail(fault)
        finally:
            self._is_performing = False

    async def _wait_for_space(self, reason: NoSpaceError) -> None:
        """Sleeps briefly after an append has failed for lack of disk space. The append is then retried.

        Meanwhile no records are acknowledged, and the rest of the process keeps running without new metadata.
        """
        if not self._is_out_of_space:
            self._is_out_of_space = True
            logger.error("cannot append to the metadata log until there is free space: %s", reason)
        await asyncio.sleep(NO_SPACE_RETRY_S)

    def _block_on(self, work: Awaitable[None]) -> None:
        """Postpones all further effects (actions that the Raft state machine has requested) until `work` is done."""
        self._blocked_on = asyncio.ensure_future(work)
        self._blocked_on.add_done_callback(self._on_unblocked)

    def _on_unblocked(self, done: asyncio.Future[None]) -> None:
        self._blocked_on = None
        if done.cancelled():
            return
        fault = done.exception()
        if fault is not None:
            self._fail(fault)
        else:
            self._perform_all()
            self._arm_timer()

    def _perform(self, effect: Effect) -> None:
        match effect:
            case AppendAsLeader():
                self._append_as_leader(effect)
            case SyncLog():
                self._syncer.request(self._started.synced_offset)
            case AdvanceHighWatermark():
                self._advance_high_watermark(effect.offset)
            case SendResponse():
                self._respond(effect.request_id, effect.message)
            case PersistElection():
                self._block_on(self._disk.run(self._quorum_state.write, effect.state, effect.kraft_version))
            case ChangeLeader():
                self._change_leader(effect)
            case AppendAsFollower():
                self._log.append_as_follower(effect.batches, effect.epoch)
                self.fetched_records += effect.last_offset - effect.base_offset + 1
                self._on_append()
                self._syncer.awaited_offset = effect.last_offset + 1
                assert self._log.end_offset == effect.last_offset + 1, (self._log.end_offset, effect)
            case ReleaseIdleEnd():
                self._block_on(self._release_idle_end(effect))
            case TruncateLog():
                self._syncer.truncations += 1
                self._log.truncate_to(effect.offset)
            case SendRequest():
                self._spawn(self._send_request(effect))
            case SendRecords():
                self._send_records(effect)
            case SendSnapshot():
                self._spawn(self._send_snapshot(effect))
            case BeginSnapshot() | AppendSnapshot() | AbandonSnapshot() | InstallSnapshot():
                self._fetch_snapshot(effect)
            case DeleteBefore():
                self._log.delete_before(effect.snapshot_id)
            case CompleteShutdown():
                if self._shutdown is not None and not self._shutdown.done():
                    self._shutdown.set_result(effect.timed_out)

    async def _release_idle_end(self, effect: ReleaseIdleEnd) -> None:
        offset = effect.offset
        snapshot_id = self._log.latest_snapshot_id
        if not await self._disk.run(self._log.release_idle_end, offset):
            check_truncation(self.config, effect.leader_id, offset, 0)  # This names the remedy.
            return
        outcome = f"the leader lacks the metadata from offset {offset} on, which changes nothing and is given up"
        if snapshot_id != self._log.latest_snapshot_id:
            # Listeners cannot go back behind a snapshot.
            raise QuorumInvariantError(f"{outcome}. This node had already loaded it. Start it again, and it joins")
        logger.warning("%s", outcome)
        self._step(IdleEndReleased(offset))

    def _on_append(self) -> None:
        if self._is_out_of_space:
            self._is_out_of_space = False
            logger.info("the metadata log has free space again")

    def _append_as_leader(self, effect: AppendAsLeader) -> None:
        self._log.append_as_leader(effect.batch, effect.epoch)
        self._on_append()
        assert self._log.end_offset == effect.last_offset + 1, (self._log.end_offset, effect)
        self.appended_records += effect.last_offset - effect.base_offset + 1
        if effect.base_offset in self._unawaited:
            self._unawaited.discard(effect.base_offset)
        else:
            self._syncer.awaited_offset = effect.last_offset + 1
            self._uncommitted.append((effect.last_offset, self._clock.monotonic()))
        records = self._appending.pop(effect.base_offset, None)
        self._tail.add(committed_batch(RecordBatch(memoryview(effect.batch)), records))

    def _advance_high_watermark(self, offset: int) -> None:
        self._high_watermark = self._committed_offset = offset
        self._log.advance_high_watermark(offset)
        self._store_committed_offset()
        while self._uncommitted and self._uncommitted[0][0] < offset:
            self.commits += 1
            latency_s = self._clock.monotonic() - self._uncommitted.popleft()[1]
            self.commit_latency_s += latency_s
            self.commit_latency_max_s = max(self.commit_latency_max_s, latency_s)
        self._tail.forget_before(
            min((context.next_offset for context in self._listener_contexts.values()), default=offset)
        )
        for context in self._listener_contexts.values():
            context.wake()

    def _change_leader(self, leader: ChangeLeader) -> None:
        self._leader = leader
        if leader.start_offset is None:
            self._tail.clear()
            self._appending.clear()
            self._uncommitted.clear()
            self._unawaited.clear()
        for context in self._listener_contexts.values():
            context.change_leader(leader)

    def _on_synced(self, synced: LogSynced) -> int:
        self._step(synced)
        self._store_committed_offset()
        return self._started.synced_offset

    def _store_committed_offset(self) -> None:
        """Stores the committed offset on disk. After a restart, this node refuses to truncate the log below that
        offset.

        An idle controller keeps appending NoOpRecords, which hold no metadata. An operator's copy of a running node's
        directory may miss the newest NoOpRecords. If the stored offset covered those records, a node that starts from
        the copy would report lost records. To avoid this false alarm, in a quorum of one the stored offset excludes the
        NoOpRecords at the end of the log.
        """
        quorum = self._started
        if not quorum.installing:
            offset = min(self._committed_offset, quorum.synced_offset, self._syncer.awaited_offset)
            self._log.store_committed_offset(offset)
            may_sync = not (quorum.is_only_voter or self._is_syncing_committed or self._is_closed)
            if may_sync and (job := self._log.take_committed_sync()) is not None:
                self._is_syncing_committed = True
                self._spawn(self._sync_committed_offset(job))

    async def _sync_committed_offset(self, job: Callable[[], None] | None) -> None:
        """Syncs the file that stores the committed offset. The sync runs in the background.

        Commits never wait for this sync. There is a pause between two such syncs, to limit the load on a busy disk.
        """
        while job is not None:
            await self._executor.run(job)
            await asyncio.sleep(COMMITTED_SYNC_PAUSE_S)
            job = self._log.take_committed_sync()
        self._is_syncing_committed = False

    # ---- network

    def _spawn(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._on_done)

    def _on_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        fault = None if task.cancelled() else task.exception()
        if fault is not None:
            self._fail(fault)

    async def _send_request(self, effect: SendRequest) -> None:
        error = ErrorCode.NONE
        response: Message | None = None
        is_refused = False
        target = self._resolve(effect.node)
        try:
            response = await self._transport.send(target, effect.message)
        except UnsupportedVersionError:
            error = ErrorCode.UNSUPPORTED_VERSION
        except ApiError as failure:
            error = failure.code
        except OSError as failure:  # includes TimeoutError
            error = ErrorCode.NETWORK_EXCEPTION
            is_refused = isinstance(failure, ConnectionRefusedError)
            self._addresses.on_failure(target)
            self._discovery.on_failure(target)
        if is_undelivered_vote(effect.message, response):
            for server in self._discovery.start_probes(self._clock.monotonic()):
                self._spawn(self._probe(server))
        self._step(ResponseArrived(effect.correlation_id, effect.node, response, error, is_refused))

    async def _probe(self, server: Address) -> None:
        response = None
        with suppress(UnsupportedVersionError, ApiError, OSError):  # The transport logs unreachable servers.
            response = await self._transport.send(Node(-1, *server), self._discovery.build_probe())
        self._discovery.finish_probe(server, response)

    def _send_records(self, effect: SendRecords) -> None:
        if effect.start_offset < self._committed_offset:
            # A member that rejects a damaged batch asks for the same offset again and again.
            self._sent_offsets.append(effect.start_offset)
            if self._sent_offsets.count(effect.start_offset) > SENT_OFFSETS_KEPT // 2:
                self.suspects_damage.set()
        found = self._log.read(effect.start_offset, effect.max_bytes, effect.end_offset)
        records = found.read_nowait()
        if records is not None and not self._has_wrong_epoch(effect, records):
            self._respond_records(effect, records)
        else:
            self._spawn(self._send_cold_records(effect, found))

    def _has_wrong_epoch(self, effect: SendRecords, records: Buffer) -> bool:
        """Whether a committed batch that is about to be sent has a corrupt leader epoch.

        A batch's CRC does not cover its leader epoch, so a follower could not detect the corruption. It would append
        the batch, and later find that its committed log diverges from the leader's. So the leader compares the epoch of
        each batch with its own list of epochs before sending.
        """
        ends = {}
        if effect.start_offset < self._committed_offset:
            with suppress(DecodeError):  # The member rejects that itself.
                ends = {
                    each.partition_leader_epoch: each.next_offset for each in iter_batches(records, partial_tail=True)
                }
        outline = self._started.outline
        return any(outline.validate(end, epoch).kind is ValidationKind.DIVERGING for epoch, end in ends.items())

    async def _send_cold_records(self, effect: SendRecords, found: LogRange) -> None:
        records = None
        with suppress(ApiError):
            records = await self._executor.run(found.read)
        if records is None or self._has_wrong_epoch(effect, records):
            # The member asks again, and gets the snapshot that replaces the damaged log.
            records = b""
            self.suspects_damage.set()
            await asyncio.sleep(self.config.retry_backoff_ms / 1000)
        quorum = self._started
        if quorum.is_leader and quorum.epoch == effect.epoch:
            self._respond_records(effect, records)
        else:  # the log may have been truncated during the read
            response = effect.message
            assert isinstance(response, FetchResponse)
            response.responses[0].partitions[0].error_code = ErrorCode.NOT_LEADER_OR_FOLLOWER
            self._respond(effect.request_id, response)

    def _respond_records(self, effect: SendRecords, records: Buffer) -> None:
        response = effect.message
        assert isinstance(response, FetchResponse)
        response.responses[0].partitions[0].records = records
        self._respond(effect.request_id, response)

    async def _send_snapshot(self, effect: SendSnapshot) -> None:
        response = effect.message
        assert isinstance(response, FetchSnapshotResponse)
        partition = response.topics[0].partitions[0]
        raw = self._log.open_snapshot(effect.snapshot_id)
        if raw is not None and effect.position == 0:
            try:
                content = await self._executor.run(read_all, raw)
                await self._executor.run(read_control_records, effect.snapshot_id, content)
            except SnapshotError:
                raw = None  # The other member would replace its own log by it.
                self.suspects_damage.set()
        if raw is None:
            partition.error_code = ErrorCode.SNAPSHOT_NOT_FOUND
        elif effect.position >= raw.size:
            partition.error_code = ErrorCode.POSITION_OUT_OF_RANGE
        else:
            partition.size = raw.size
            partition.unaligned_records = await self._executor.run(raw.read, effect.position, effect.max_bytes)
        self._respond(effect.request_id, response)

    # ---- a snapshot from the leader

    def _fetch_snapshot(self, effect: BeginSnapshot | AppendSnapshot | AbandonSnapshot | InstallSnapshot) -> None:
        match effect:
            case BeginSnapshot():
                self._abandon_snapshot()
                self._fetched_snapshot = self._log.create_snapshot(effect.snapshot_id)
            case AppendSnapshot():
                assert self._fetched_snapshot is not None
                self._fetched_snapshot.append(effect.data)
            case AbandonSnapshot():
                self._abandon_snapshot()
            case InstallSnapshot():
                raw, self._fetched_snapshot = self._fetched_snapshot, None
                assert raw is not None and raw.snapshot_id == effect.snapshot_id, (raw, effect)
                self._block_on(self._install_snapshot(raw))

    def _abandon_snapshot(self) -> None:
        if self._fetched_snapshot is not None:
            self._fetched_snapshot.close()
            self._fetched_snapshot = None

    async def _install_snapshot(self, raw: RawSnapshotWriter) -> None:
        """Replaces the log with the snapshot that was fetched from the leader.

        The log is synced first, because recovery after a crash assumes that everything before the newest snapshot is
        intact.
        """
        await self._disk.run(self._log.sync_files())
        await self._disk.run(raw.freeze)
        self._log.add_snapshot(raw.snapshot_id)
        self._syncer.truncations += 1
        self._log.truncate_to_snapshot(raw.snapshot_id)
        reader = self._log.open_snapshot(raw.snapshot_id)
        assert reader is not None
        records = read_control_records(raw.snapshot_id, await self._disk.run(read_all, reader))
        versions = [record.kraft_version for record in records if record.kraft_version is not None]
        voters = [record.voters for record in records if record.voters is not None]
        self._step(SnapshotInstalled(raw.snapshot_id, versions[-1] if versions else 0, voters[-1] if voters else None))

    # ---- the CommittedLog that listeners read

    @property
    def committed_offset(self) -> int:
        return self._committed_offset

    @property
    def log_start_offset(self) -> int:
        return self._log.start_offset

    def appended(self, base_offset: int) -> CommittedBatch | None:
        return self._tail.get(base_offset)

    def monotonic(self) -> float:
        return self._clock.monotonic()

    async def read_committed(self, offset: int, max_bytes: int) -> Buffer:
        """Reads committed records from `offset` on. The result is empty if the offset is no longer in the log."""
        if offset < self._log.start_offset:
            return b""
        found = self._log.read(offset, max_bytes, self.committed_offset)
        records = found.read_nowait()
        if records is None:
            records = await self._executor.run(found.read)
        if not len(records):
            # The high watermark lies inside a batch. Controllers that were formatted again use the same epochs again.
            raise QuorumInvariantError(
                f"this node's metadata log differs from the quorum's at offset {offset}, although their epochs agree: "
                "the controllers have probably lost their log. Restore the cluster from a backup, or start them on "
                "their earlier directories"
            )
        return records

    async def load_snapshot(self, snapshot_id: OffsetAndEpoch) -> LoadedSnapshot | None:
        raw = self._log.open_snapshot(snapshot_id)
        if raw is None:
            return None
        content = await self._executor.run(read_all, raw)
        return LoadedSnapshot(snapshot_id, content)


def _note_failure(done: asyncio.Future[None]) -> None:
    """Logs a warning if old files of the metadata log could not be deleted.

    The failure is not fatal: the files only waste space, and the node tries again to delete them when it restarts.
    """
    fault = None if done.cancelled() else done.exception()
    if fault is not None:
        logger.warning("could not remove old files of the metadata log: %s", fault)


__all__ = ["LeaderAndEpoch", "NotLeaderError", "RaftDriver", "Transport"]
