"""The base class of consumer and streams groups. It tracks static members, and checks the member epoch of offset
commits. Share groups have neither static members nor offset commits."""

from __future__ import annotations

from collections.abc import Iterable

from broker.coordinator.groups.group import MEMBER_EPOCH_VERSION, CommittedTopic, MemberIdentity
from broker.coordinator.groups.modern.members import MemberWithEpoch
from broker.coordinator.groups.modern.modern_group import GroupWithEpochs
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition


class CommittingGroup[E: MemberWithEpoch, T](GroupWithEpochs[E, T]):
    def __init__(self, group_id: str) -> None:
        super().__init__(group_id)
        self.static_members: dict[str, str] = {}
        """The member ids by group instance id."""

    def hard_state(self) -> tuple[object, ...]:
        return (*super().hard_state(), self.static_members)

    # ---- members

    def _note_instance_id(self, before: E | None, after: E | None) -> None:
        """Updates `static_members` when a member is added, changed or removed."""
        if before is not None and self.static_members.get(before.instance_id or "") == before.member_id:
            del self.static_members[before.instance_id or ""]
        if after is not None and after.instance_id is not None:
            self.static_members[after.instance_id] = after.member_id

    def static_member(self, instance_id: str) -> E | None:
        member_id = self.static_members.get(instance_id)
        return None if member_id is None else self.members[member_id]

    def checked_member(self, member_id: str, instance_id: str | None, *, is_administrator: bool = False) -> E:
        """Looks up a member by its id and instance id, and raises ApiError if it is unknown or fenced.

        An administrator may give only the instance id.
        """
        if instance_id is None:
            return self.member(member_id)
        member = self.static_member(instance_id)
        if member is None:
            raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID, f"Group {self.group_id} has no member {instance_id}.")
        if member.member_id != member_id and not (is_administrator and not member_id):
            raise ApiError(
                ErrorCode.FENCED_INSTANCE_ID, f"Member {member.member_id} has the instance id {instance_id} now."
            )
        return member

    def check_max_size(self, member_id: str, instance_id: str | None, size_max: int) -> None:
        """Raises GROUP_MAX_SIZE_REACHED if the member is new and the group is full."""
        is_known = member_id in self.members or instance_id in self.static_members
        if not is_known and len(self.members) >= size_max:
            raise ApiError(
                ErrorCode.GROUP_MAX_SIZE_REACHED, f"Group {self.group_id} has reached its limit of {size_max} members."
            )

    # ---- offsets

    @property
    def may_expire(self) -> bool:
        return True

    def retained_since_ms(self, commit_timestamp_ms: int) -> int:
        """Returns when the retention period of an offset begins.

        That is the commit time, or the time when the group became empty, whichever is later. Classic groups use the
        same rule.

        Kafka counts only from the commit time. If a topic gets no new records, the last commit can be older than the
        retention period. Kafka can then delete the offset as soon as the group becomes empty, even during a short
        restart of the consumers.
        """
        return max(commit_timestamp_ms, self.recorded_ms) if self.is_empty else commit_timestamp_ms

    def check_delete_offsets(self) -> None:
        """Does nothing, because OffsetDelete is allowed in every state of the group.

        `is_subscribed_to` protects the offsets of topics in use.
        """

    def check_commit(self, member: MemberIdentity, api_version: int, topics: Iterable[CommittedTopic]) -> None:
        if member.epoch < 0 and self.is_empty:
            return
        known = self.member(member.member_id)
        if not self._is_classic(known) and api_version < MEMBER_EPOCH_VERSION:
            raise ApiError(ErrorCode.UNSUPPORTED_VERSION)
        self._check_epoch_of_commit(known, member.epoch, topics)

    def check_commit_in_transaction(self, member: MemberIdentity, topics: Iterable[CommittedTopic]) -> None:
        if member.epoch < 0 and (self.is_empty or (not member.member_id and member.group_instance_id is None)):
            return
        self._check_epoch_of_commit(self.member(member.member_id), member.epoch, topics)

    def _check_epoch_of_commit(self, member: E, epoch: int, topics: Iterable[CommittedTopic]) -> None:
        """Raises ApiError if a commit's member epoch is stale.

        The member may not have received its new epoch yet. So an older epoch is accepted if the member has owned every
        partition in the commit from that epoch until now.
        """
        if epoch == member.epoch:
            return
        partitions = (TopicPartition(topic.name, each.partition_index) for topic in topics for each in topic.partitions)
        if epoch < member.epoch and all(self._has_had(member, epoch, each) for each in partitions):
            return
        raise self._stale(member)

    def check_fetch(self, member_id: str | None, epoch: int) -> None:
        if member_id is None and epoch < 0:
            return
        member = self.member(member_id or "")
        if epoch != member.epoch:
            raise self._stale(member)

    def _stale(self, member: E) -> ApiError:
        return ApiError(ErrorCode.ILLEGAL_GENERATION if self._is_classic(member) else ErrorCode.STALE_MEMBER_EPOCH)

    def _is_classic(self, member: E) -> bool:
        return False

    def _has_had(self, member: E, epoch: int, partition: TopicPartition) -> bool:
        """Whether the member has owned the partition continuously since `epoch`."""
        raise NotImplementedError
