"""One member of a classic group of any protocol type. Counterpart: AbstractCoordinator; KIP-345.

A static member immediately replaces an earlier member with the same instance id, even one that was killed before it
could leave. Each method of `Membership` makes one attempt, and raises ClientError if that fails. The caller decides
when to try again.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from client.client import Client, Node
from client.errors import ClientError, RefusedError, check
from protocol.errors import ErrorCode
from protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse
from protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse

LOOKUPS_BEFORE_TOPIC: Final = 8
"""On a secured cluster, the number of failed coordinator lookups before `Membership.others` checks whether
`__consumer_offsets` exists.

A cluster with too few brokers cannot create that topic. Without the check, the lookups would fail forever.

On an unsecured cluster, the check comes before the first lookup. On a secured cluster it is put off, because the
authorizer may deny the check and log the denial.
"""


class JoinOptions(NamedTuple):
    """The settings with which a member joins a classic group."""

    group: str
    instance_id: str | None
    """The member's `group.instance.id`, or None if it is not a static member."""
    protocol_type: str
    protocol: str
    metadata: bytes
    session_timeout_ms: int
    rebalance_timeout_ms: int


class Membership:
    def __init__(self, options: JoinOptions, client: Client, patient: Client) -> None:
        """Creates a group member that has not joined yet.

        The member uses two clients. `patient` sends JoinGroup and SyncGroup, and needs a request timeout longer than a
        rebalance. `client` sends all other requests.
        """
        self._options = options
        self._failed_lookups = 0
        self._client = client
        self._patient = patient
        self._coordinator: Node | None = None
        self.generation = -1
        self.protocol = options.protocol
        """The protocol that the group chose for this generation."""
        self.member_id = ""
        """The member id, which is empty while the coordinator does not know this member."""

    def others(self) -> list[bytes]:
        """Returns the protocol metadata of the group's other members, that is, those with another instance id.

        While the group is rebalancing, the coordinator does not report this metadata, so the list has empty bytes for
        each member.
        """
        group = self._options.group
        try:
            request = DescribeGroupsRequest(groups=[group])
            # Without an offsets topic there are no members. But an authorizer may log a denial for that question.
            avoids_topic = self._client.is_secured and self._failed_lookups < LOOKUPS_BEFORE_TOPIC
            address = self._client.coordinator(group, is_new=avoids_topic).address
            self._failed_lookups = 0
            (found,) = self._client.ask_at(address, request, DescribeGroupsResponse).groups
            check(found.error_code, found.error_message, "describe", group=group)
        except RefusedError as error:
            if error.code == ErrorCode.COORDINATOR_NOT_AVAILABLE:
                self._failed_lookups += 1
            if error.code != ErrorCode.GROUP_ID_NOT_FOUND:
                raise
            return []
        own_id = self._options.instance_id
        return [each.member_metadata for each in found.members if each.group_instance_id != own_id]

    def join(self, protocols: Mapping[str, bytes] | None = None) -> dict[str, bytes]:
        """Sends JoinGroup.

        If this member is the group's leader and must compute the assignment, the result has each member's metadata, by
        member id. Otherwise the result is empty.

        `protocols` maps the name of each protocol that this member offers to its metadata. The default is the one
        protocol in `JoinOptions`.
        """
        options = self._options
        make = JoinGroupRequest.JoinGroupRequestProtocol
        offered = protocols or {options.protocol: options.metadata}
        request = JoinGroupRequest(
            group_id=options.group,
            session_timeout_ms=options.session_timeout_ms,
            rebalance_timeout_ms=options.rebalance_timeout_ms,
            member_id=self.member_id,
            group_instance_id=options.instance_id,
            protocol_type=options.protocol_type,
            protocols=[make(name=name, metadata=data) for name, data in offered.items()],
        )
        joined = self._ask(self._patient, request, JoinGroupResponse)
        if joined.error_code:
            self.member_id = request.member_id = joined.member_id
            joined = self._ask(self._patient, request, JoinGroupResponse)
            check(joined.error_code)
        self.protocol = joined.protocol_name or options.protocol
        self.member_id, self.generation = joined.member_id, joined.generation_id
        return {} if joined.skip_assignment else {each.member_id: each.metadata for each in joined.members}

    def sync(self, assignments: Mapping[str, bytes]) -> bytes:
        """Sends SyncGroup, and returns this member's assignment.

        If this member is the group's leader, `assignments` has the assignments that it has computed, by member id.
        """
        options = self._options
        make = SyncGroupRequest.SyncGroupRequestAssignment
        request = SyncGroupRequest(
            group_id=options.group,
            generation_id=self.generation,
            member_id=self.member_id,
            group_instance_id=options.instance_id,
            protocol_type=options.protocol_type,
            protocol_name=self.protocol,
            assignments=[make(member_id=member, assignment=data) for member, data in assignments.items()],
        )
        return self._ask(self._patient, request, SyncGroupResponse).assignment

    def heartbeat(self) -> None:
        options = self._options
        request = HeartbeatRequest(
            group_id=options.group,
            generation_id=self.generation,
            member_id=self.member_id,
            group_instance_id=options.instance_id,
        )
        self._ask(self._client, request, HeartbeatResponse)

    def leave(self, client: Client) -> None:
        """Leaves the group, unless the member has already left.

        This method may be called from another thread, if that thread passes its own `Client`.
        """
        options = self._options
        member = LeaveGroupRequest.MemberIdentity(member_id=self.member_id, group_instance_id=options.instance_id)
        request = LeaveGroupRequest(group_id=options.group, members=[member])
        client.ask_at(
            client.coordinator(options.group, is_new=client.is_secured).address, request, LeaveGroupResponse, oldest=3
        )

    def _ask[R: (JoinGroupResponse, SyncGroupResponse, HeartbeatResponse)](
        self, client: Client, request: JoinGroupRequest | SyncGroupRequest | HeartbeatRequest, response_type: type[R]
    ) -> R:
        group = self._options.group
        try:
            self._coordinator = self._coordinator or self._client.coordinator(group, is_new=True)
            response = client.ask_at(self._coordinator.address, request, response_type)
            if response.error_code in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_INSTANCE_ID):
                self.member_id = ""
            if response.error_code != ErrorCode.MEMBER_ID_REQUIRED:  # A new member first gets its id (KIP-394).
                check(response.error_code, operation="read", group=group)
        except ClientError:
            self._coordinator = None
            raise
        return response
