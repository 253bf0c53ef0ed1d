"""A classic group: its state, its members, and the rules that depend only on that state.

    Empty                -> PreparingRebalance    a member joins
    PreparingRebalance   -> CompletingRebalance   the members have joined
    PreparingRebalance   -> Empty                 all members have left
    CompletingRebalance  -> Stable                the assignment is committed
    CompletingRebalance  -> PreparingRebalance    a member joins or leaves
    Stable               -> PreparingRebalance    a member joins, leaves or stops sending heartbeats
    any state            -> Dead                  the shard is unloaded

The persistent part of a group is `stored`, its last GroupMetadataValue in the log (None for a group that has only
offsets). All other fields are soft state, kept only in memory. They are built from `stored` when the shard is loaded,
and are newer than `stored` while a rebalance is in progress. Counterparts: ClassicGroup, ClassicGroupState; KIP-62,
KIP-345.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import Enum
from typing import Final

from broker.coordinator.groups.classic.members import (
    CONSUMER_PROTOCOL_TYPE,
    COOPERATIVE_ASSIGNOR,
    ClassicMember,
    JoinReply,
    MemberSettings,
    SyncReply,
    assigned_partitions,
    owned_partitions,
    subscribed_topics,
    validates_positions,
)
from broker.coordinator.groups.group import CommittedTopic, GroupType, MemberIdentity
from protocol.coordinator.group import GroupMetadataKey, GroupMetadataValue
from protocol.coordinator.partitioning import java_string_hash
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.group_details_header import details_of
from protocol.messages.describe_groups import DescribeGroupsResponse
from protocol.messages.join_group import JoinGroupResponse
from protocol.messages.sync_group import SyncGroupResponse


class GroupState(Enum):
    EMPTY = "Empty"
    PREPARING_REBALANCE = "PreparingRebalance"
    COMPLETING_REBALANCE = "CompletingRebalance"
    STABLE = "Stable"
    DEAD = "Dead"


PREVIOUS_STATES: Final = {
    GroupState.EMPTY: {GroupState.PREPARING_REBALANCE},
    GroupState.PREPARING_REBALANCE: {GroupState.STABLE, GroupState.COMPLETING_REBALANCE, GroupState.EMPTY},
    GroupState.COMPLETING_REBALANCE: {GroupState.PREPARING_REBALANCE},
    GroupState.STABLE: {GroupState.COMPLETING_REBALANCE},
    GroupState.DEAD: set(GroupState),
}


@dataclass(slots=True, eq=False, repr=False)
class ClassicGroup:
    group_id: str
    current_state_timestamp_ms: int | None
    stored: GroupMetadataValue | None = None
    is_replayed: bool = False
    """Whether the log has a record for this group: either the group's metadata or a committed offset."""
    state: GroupState = GroupState.EMPTY
    previous_state: GroupState = GroupState.DEAD
    generation_id: int = 0
    generation_ms: int = 0
    """When the members last got their assignments, or an earlier time if that is uncertain."""
    member_epochs: dict[str, int] = field(default_factory=dict)
    """The generation that each member last received, by member id. It is filled only after a consumer group is
    downgraded to a classic group.

    In a consumer group, each member has its own epoch, and a classic member treats its epoch as the generation. A
    member's epoch may be behind the group's. So after a downgrade, the member may still send an older generation than
    the group has. This coordinator accepts the older generation until the next rebalance. Kafka rejects the older
    generation, and the member loses its partitions and its open transaction.
    """
    protocol_type: str | None = None
    protocol_name: str | None = None
    leader_id: str | None = None
    members: dict[str, ClassicMember] = field(default_factory=dict)
    static_members: dict[str, str] = field(default_factory=dict)
    """The member ids by group instance id."""
    supporters: dict[str, int] = field(default_factory=dict)
    """The number of members that support each protocol."""
    awaiting_join_count: int = 0
    pending_join_members: dict[str, None] = field(default_factory=dict)
    """The member ids that were sent in MEMBER_ID_REQUIRED responses, and that no client has joined with yet. The oldest
    id comes first.
    """
    pending_sync_members: dict[str, None] = field(default_factory=dict)
    assigned_generation: int = -1
    """The generation whose assignment was last appended to the log, even if that log record is not committed yet."""
    subscribed_topics: frozenset[str] | None = None
    """The topics that the members subscribe to.

    None if the topics are unknown. That happens if the members are not consumers or a member's metadata cannot be
    parsed.
    """
    checked_sizes: dict[str, int] = field(default_factory=dict)
    """The partition count that each subscribed topic had at the last check of the assignment.

    If partitions were added since then, the group may need a rebalance (growth_rebalances.py).
    """
    had_commits: bool = False
    """Whether the group had committed offsets when one of its topics was deleted, which may have removed them all."""
    may_lack_leader: bool = False
    """Whether the group's leader may be unaware that it is the leader.

    For example, when a static leader with an old client rejoins, the response does not name it as the leader. A client
    watches for new partitions only if it knows that it leads, so new partitions may then go unnoticed.

    This flag is not stored in the log. After the coordinator has loaded the group from the log, the leader is assumed
    to know its role.
    """
    has_new_member: bool = False
    """Whether a member has joined during the current delay of the initial rebalance.

    The first rebalance of an empty group is delayed by `group.initial.rebalance.delay.ms`. If a member joins meanwhile,
    the delay is repeated, up to a total time limit.
    """
    awaits_resets: bool = False
    """Whether the current rebalance should give the members time to finish their offset resets (`auto.offset.reset`).

    If a rebalance interrupts a reset, librdkafka may retry the reset afterwards, and skip to the end of the log.
    `ClassicRebalancer.reload_offsets` sets this flag, and explains when the extra wait applies.
    """
    outdated_reason: str | None = None
    """If a static member has rejoined and the group now needs a new assignment, this is the reason. Otherwise None.

    The rebalance begins once that member's new id is committed to the log.
    """
    last_rebalance: tuple[int, str] | None = None
    """The time and reason of the last rebalance on this coordinator, for diagnostics."""

    @classmethod
    def from_stored(cls, group_id: str, value: GroupMetadataValue) -> ClassicGroup:
        """Rebuilds a group from its record in the log.

        A rebalance that was in progress is lost. The members learn that from the responses to their next requests.

        The record has each member's metadata only for the group's protocol. Until the member rejoins, that stands in
        for the metadata of its other protocols.
        """
        group = cls(group_id, 0)
        group.stored = value
        group.is_replayed = True
        group.state = GroupState.STABLE if value.members else GroupState.EMPTY
        timestamp_ms = value.current_state_timestamp
        group.current_state_timestamp_ms = None if timestamp_ms == -1 else timestamp_ms
        group.generation_id = value.generation
        group.protocol_type = value.protocol_type or None
        group.protocol_name = value.protocol
        group.leader_id = value.leader
        group.generation_ms = max(timestamp_ms, 0)
        details = details_of(value)
        group.had_commits, names = details.had_commits, details.index_protocols()
        for index, stored in enumerate(value.members):
            supported = dict.fromkeys((*names.get(index, ()), value.protocol or ""), stored.subscription)
            timeout_ms = stored.session_timeout if stored.rebalance_timeout == -1 else stored.rebalance_timeout
            member = ClassicMember(
                stored.member_id,
                stored.group_instance_id,
                stored.client_id,
                stored.client_host,
                rebalance_timeout_ms=timeout_ms,
                session_timeout_ms=stored.session_timeout,
                protocol_type=value.protocol_type,
                protocols=tuple(supported.items()),
                assignment=stored.assignment,
            )
            group.members[member.member_id] = member
            group._count_supporter(member, 1)
            if member.group_instance_id is not None:
                group.static_members[member.group_instance_id] = member.member_id
        group.subscribed_topics = group.compute_subscribed_topics()
        return group

    # ---- properties

    @property
    def kind(self) -> GroupType:
        return GroupType.CLASSIC

    @property
    def state_name(self) -> str:
        return self.state.value

    @property
    def is_empty(self) -> bool:
        return self.state is GroupState.EMPTY

    @property
    def is_consumer_group(self) -> bool:
        return self.protocol_type == CONSUMER_PROTOCOL_TYPE

    @property
    def rebalance_timeout_ms(self) -> int:
        return max((member.rebalance_timeout_ms for member in self.members.values()), default=0)

    @property
    def has_all_members_joined(self) -> bool:
        return not self.pending_join_members and self.awaiting_join_count == len(self.members)

    @property
    def is_rebalance_due(self) -> bool:
        """Whether the group must rebalance because a downgrade from a consumer group has left partitions unassigned.

        A new coordinator must know this after a failover, but the group's record in the log has no field for it. So the
        downgrade marks the record by leaving out the state timestamp.

        Apache Kafka has no such mark. After a failover in Kafka, the partitions stay unassigned until a member joins or
        leaves.
        """
        return self.state is GroupState.STABLE and self.is_consumer_group and self.current_state_timestamp_ms is None

    def generation_of(self, member_id: str) -> int:
        """Returns the generation id that the coordinator last sent to the member."""
        return self.member_epochs.get(member_id, self.generation_id)

    def check_generation(self, member_id: str, generation_id: int) -> None:
        if generation_id != self.generation_id and generation_id != self.generation_of(member_id):
            raise ApiError(ErrorCode.ILLEGAL_GENERATION)

    def is_leader(self, member_id: str) -> bool:
        return self.leader_id == member_id

    def is_subscribed_to(self, topic: str) -> bool:
        """Whether the members may be reading the topic. Also True if the members are consumers whose subscriptions are
        unknown.
        """
        if self.subscribed_topics is None:
            return self.is_consumer_group
        return topic in self.subscribed_topics

    @property
    def validates_positions(self) -> bool:
        """Whether all members check their positions against leader epochs (KIP-320).

        Such members notice by themselves when a log was truncated or replaced.
        """
        return all(validates_positions(each.metadata(self.protocol_name or "")) for each in self.members.values())

    @property
    def is_cooperative(self) -> bool:
        """Whether all members keep their positions through a rebalance. One that also lists an eager assignor does not,
        even if the group has chosen the cooperative one.
        """
        return self.supporters.keys() == {COOPERATIVE_ASSIGNOR}

    def find_assigned(self) -> dict[str, set[int]] | None:
        return assigned_partitions(member.assignment for member in self.members.values())

    def find_kept(self) -> set[tuple[str, int]]:
        """Returns the partitions that members kept while they joined, which only cooperative members do."""
        return owned_partitions(member.metadata(self.protocol_name or "") for member in self.members.values())

    @property
    def may_expire(self) -> bool:
        if self.protocol_type is None or self.is_empty:
            return True
        return self.is_consumer_group and self.subscribed_topics is not None and self.state is GroupState.STABLE

    def retained_since_ms(self, commit_timestamp_ms: int) -> int:
        """Returns when the retention period of an offset begins.

        That is the commit time, or the time when the group became empty, whichever is later.

        The commit time matters for consumers that switch from `subscribe` to `assign`: their group becomes empty, but
        they keep committing. Kafka counts only from the time when the group became empty, and so deletes even their
        recent commits.
        """
        if self.is_empty and self.protocol_type is not None and self.current_state_timestamp_ms is not None:
            return max(commit_timestamp_ms, self.current_state_timestamp_ms)
        return commit_timestamp_ms

    def described(self) -> DescribeGroupsResponse.DescribedGroup:
        protocol_name = self.protocol_name if self.state is GroupState.STABLE else None
        return DescribeGroupsResponse.DescribedGroup(
            group_id=self.group_id,
            group_state=self.state.value,
            protocol_type=self.protocol_type or "",
            protocol_data=protocol_name or "",
            members=[member.described(protocol_name) for member in self.members.values()],
        )

    def deletion(self) -> list[CoordinatorRecord]:
        if not self.is_empty:
            raise ApiError(ErrorCode.NON_EMPTY_GROUP)
        return self.tombstones()

    def tombstones(self) -> list[CoordinatorRecord]:
        return [CoordinatorRecord(GroupMetadataKey(group=self.group_id), None, 0)]

    def can_transition_to(self, state: GroupState) -> bool:
        return self.state in PREVIOUS_STATES[state]

    def transition_to(self, state: GroupState, now_ms: int) -> None:
        assert self.can_transition_to(state), f"group {self.group_id}: {self.state} to {state}"
        self.previous_state = self.state
        self.state = state
        self.current_state_timestamp_ms = now_ms

    # ---- request validation

    def check_classic_join(self) -> None:
        """Does nothing, because a classic group is always open to classic members.

        The method `supports` checks the protocols of a joining member.
        """

    def check_commit(self, member: MemberIdentity, api_version: int, topics: Iterable[CommittedTopic]) -> None:
        if member.epoch < 0 and self.is_empty:
            return
        if member.epoch < 0 and not member.member_id and member.group_instance_id is None:
            raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
        self._check_identity(member)
        if self.state is GroupState.COMPLETING_REBALANCE:
            raise ApiError(ErrorCode.REBALANCE_IN_PROGRESS)

    def check_commit_in_transaction(self, member: MemberIdentity, topics: Iterable[CommittedTopic]) -> None:
        """Raises ApiError if the sender may not commit offsets in a transaction.

        A request without a member id is accepted, because TxnOffsetCommit has no member id before version 3. Commits
        are also accepted during a rebalance, until the next generation begins.
        """
        is_member = member.epoch >= 0 or bool(member.member_id) or member.group_instance_id is not None
        if is_member and not (member.epoch < 0 and self.is_empty):
            self._check_identity(member)

    def _check_identity(self, member: MemberIdentity) -> None:
        self.check_member(member.member_id, member.group_instance_id)
        self.check_generation(member.member_id, member.epoch)

    def check_fetch(self, member_id: str | None, epoch: int) -> None:
        """Accepts every request: any client may read the offsets of a classic group."""

    def check_delete_offsets(self) -> None:
        if not self.is_empty and not self.is_consumer_group:
            raise ApiError(ErrorCode.NON_EMPTY_GROUP)

    def check_member(self, member_id: str, group_instance_id: str | None) -> None:
        """Raises ApiError unless the member exists. If `group_instance_id` is given, it must belong to that member."""
        if group_instance_id is not None:
            holder = self.static_members.get(group_instance_id)
            if holder is None:
                raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
            if holder != member_id:
                raise ApiError(ErrorCode.FENCED_INSTANCE_ID)
        if member_id not in self.members:
            raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)

    # ---- protocols

    def supports(self, protocol_type: str, protocol_names: Iterable[str]) -> bool:
        """Whether a member with these protocols may join. The new member must offer at least one protocol that all
        current members support.
        """
        if self.is_empty:
            return bool(protocol_type) and any(True for _ in protocol_names)
        return self.protocol_type == protocol_type and any(map(self._is_common, protocol_names))

    def _is_common(self, protocol_name: str) -> bool:
        return self.supporters.get(protocol_name, 0) == len(self.members)

    def _count_supporter(self, member: ClassicMember, change: int) -> None:
        for name in set(member.protocol_names):
            count = self.supporters.get(name, 0) + change
            if count:
                self.supporters[name] = count
            else:
                del self.supporters[name]

    def select_protocol(self) -> str:
        """Returns the protocol that most members prefer, among the protocols that all members support."""
        candidates = set(filter(self._is_common, self.supporters))
        votes: dict[str, int] = {}
        for member in self.members.values():
            choice = member.vote(candidates)
            assert choice is not None, f"group {self.group_id} has no protocol in common"
            votes[choice] = votes.get(choice, 0) + 1
        # Breaks ties as Kafka does, by the iteration order of a Java hash table.
        return max(sorted(votes, key=_java_hash_order), key=votes.__getitem__)

    def compute_subscribed_topics(self) -> frozenset[str] | None:
        if not self.is_consumer_group:
            return None
        if not self.members:
            return frozenset()
        if self.protocol_name is None:
            return None
        name = self.protocol_name
        return subscribed_topics(member.metadata(name) for member in self.members.values())

    # ---- members

    def find_sender(self, member_id: str, group_instance_id: str | None) -> ClassicMember | None:
        """Returns the member that sent a JoinGroup, or None if it is unknown.

        A restarted static member sends no member id. The result is then the old member with the same instance id.
        """
        if not member_id and group_instance_id is not None:
            member_id = self.static_members.get(group_instance_id, "")
        return self.members.get(member_id)

    def add(self, member: ClassicMember, awaiting_join: JoinReply | None) -> None:
        instance_id = member.group_instance_id
        if instance_id is not None:
            assert instance_id not in self.static_members
            self.static_members[instance_id] = member.member_id
        if not self.members:
            self.protocol_type = member.protocol_type
        assert self.protocol_type == member.protocol_type
        if self.leader_id is None:
            self.leader_id = member.member_id
        self.members[member.member_id] = member
        self._count_supporter(member, 1)
        self._park_join(member, awaiting_join)
        self.pending_join_members.pop(member.member_id, None)

    def remove(self, member_id: str) -> None:
        member = self.members.pop(member_id, None)
        if member is not None:
            self._count_supporter(member, -1)
            self._park_join(member, None)
            if member.group_instance_id is not None:
                self.static_members.pop(member.group_instance_id, None)
        if self.is_leader(member_id):
            self.leader_id = next(iter(self.members), None)
        self.pending_join_members.pop(member_id, None)
        self.pending_sync_members.pop(member_id, None)

    def update(self, member: ClassicMember, settings: MemberSettings, awaiting_join: JoinReply | None) -> None:
        self._count_supporter(member, -1)
        member.apply(settings)
        self._count_supporter(member, 1)
        self._park_join(member, awaiting_join)

    def _park_join(self, member: ClassicMember, reply: JoinReply | None) -> None:
        before = member.awaiting_join
        self.awaiting_join_count += (reply is not None) - (before is not None)
        member.awaiting_join = reply
        if before is not None and reply is not None:
            # The member sent another JoinGroup without waiting for the response, so answer the first one now.
            before(JoinGroupResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS, member_id=member.member_id))

    def replace_static(self, group_instance_id: str, old_id: str, new_id: str) -> ClassicMember:
        """Replaces a static member's member id. Pending requests under the old id fail with FENCED_INSTANCE_ID."""
        old = self.members[old_id]
        self.respond_to_join(
            old,
            JoinGroupResponse(
                error_code=ErrorCode.FENCED_INSTANCE_ID, member_id=old_id, protocol_name=None, protocol_type=None
            ),
        )
        self.respond_to_sync(old, SyncGroupResponse(error_code=ErrorCode.FENCED_INSTANCE_ID))
        new = old.renamed(new_id)
        # The new id replaces the old one in the order of members.
        self.members = {
            (new_id if member_id == old_id else member_id): (new if member_id == old_id else member)
            for member_id, member in self.members.items()
        }
        if old_id in self.pending_sync_members:
            del self.pending_sync_members[old_id]
            self.pending_sync_members[new_id] = None
        if self.is_leader(old_id):
            self.leader_id = new_id
        self.static_members[group_instance_id] = new_id
        return new

    def elect_joined_leader(self) -> bool:
        """Makes sure that the group's leader has rejoined in this rebalance. If it has not, a member that has rejoined
        becomes the leader.

        Returns False if no member has rejoined.
        """
        leader = None if self.leader_id is None else self.members[self.leader_id]
        if leader is None:
            return False
        if leader.awaiting_join is not None:
            return True
        for member in self.members.values():
            if member.awaiting_join is not None:
                self.leader_id = member.member_id
                return True
        return False

    def init_next_generation(self, now_ms: int) -> None:
        self.generation_id += 1
        self.member_epochs = {}
        self.outdated_reason = None
        self.protocol_name = self.select_protocol() if self.members else None
        topics = self.subscribed_topics = self.compute_subscribed_topics()
        self.checked_sizes = {name: size for name, size in self.checked_sizes.items() if name in (topics or ())}
        self.may_lack_leader = False
        self.transition_to(GroupState.COMPLETING_REBALANCE if self.members else GroupState.EMPTY, now_ms)
        self.pending_sync_members.clear()

    # ---- responses

    def join_response(self, member_id: str) -> JoinGroupResponse:
        """Builds the JoinGroup response for the current generation. Only the leader's response lists the members."""
        members = []
        if self.is_leader(member_id):
            assert self.protocol_name is not None
            members = [
                JoinGroupResponse.JoinGroupResponseMember(
                    member_id=member.member_id,
                    group_instance_id=member.group_instance_id,
                    metadata=member.metadata(self.protocol_name) or b"",
                )
                for member in self.members.values()
            ]
        return JoinGroupResponse(
            members=members,
            member_id=member_id,
            generation_id=self.generation_id,
            protocol_name=self.protocol_name,
            protocol_type=self.protocol_type,
            leader=self.leader_id or "",
        )

    def respond_to_join(self, member: ClassicMember, response: JoinGroupResponse) -> bool:
        """Sends the response to a member's waiting JoinGroup request. Returns False if no request is waiting."""
        reply = member.awaiting_join
        if reply is None:
            return False
        self._park_join(member, None)
        reply(response)
        return True

    def fail_pending_requests(self, error: ErrorCode) -> None:
        """Fails all waiting JoinGroup and SyncGroup requests of the group with `error`."""
        for member in self.members.values():
            self.respond_to_join(member, JoinGroupResponse(error_code=error, member_id=member.member_id))
            self.respond_to_sync(member, SyncGroupResponse(error_code=error))

    def park_sync(self, member: ClassicMember, reply: SyncReply) -> None:
        self.respond_to_sync(member, SyncGroupResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS))
        member.awaiting_sync = reply

    def respond_to_sync(self, member: ClassicMember, response: SyncGroupResponse) -> bool:
        reply, member.awaiting_sync = member.awaiting_sync, None
        if reply is None:
            return False
        reply(response)
        return True


def _java_hash_order(text: str) -> int:
    value = java_string_hash(text) & 0xFFFFFFFF
    return (value ^ value >> 16) & 15
