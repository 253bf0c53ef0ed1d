"""Records a group's rejection of a client, if the fix is to change a setting of the client or the broker.

The rejection goes to the node's log, and to the node's table of refused requests. Errors that clients handle by
themselves, such as MEMBER_ID_REQUIRED, UNKNOWN_MEMBER_ID and NOT_COORDINATOR, are not recorded.

Some rejections are conflicts with the current members, such as an instance id that is already in use. An ordinary
restart can cause one, because the old process stays a member until its session times out. That must not raise an alarm.
So a conflict is reported as a problem only if it lasts longer than the members' session timeouts. The conflict is
forgotten once the group admits a client with the same settings as the rejected one.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Final, Protocol, cast

import msgspec

from broker.coordinator.groups.classic.classic_group import ClassicGroup
from broker.coordinator.groups.classic.members import CONSUMER_PROTOCOL_TYPE
from broker.coordinator.groups.group import ClientInfo, Group, GroupType
from broker.coordinator.groups.settings import GroupSettings
from broker.environment.environment import Clock
from broker.environment.refusals import ROWS_PER_KIND, RefusalTable
from common.log_throttle import LogThrottle
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.member_refusals import MemberCause, explain_member_refusal
from protocol.extensions.refusals import NAME_CHARACTERS_MAX, RefusalKey, RefusalKind
from protocol.messages.join_group import JoinGroupRequest

if TYPE_CHECKING:
    from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup

logger = logging.getLogger(__name__)


LOG_PERIOD_S: Final = 60.0
TOPOLOGY_UPDATE_MESSAGE: Final = "Topology updates are not supported yet."
"""Apache Kafka's error message for a changed streams topology. That error has no error code of its own."""

_CONFLICTS: Final = frozenset(
    {
        MemberCause.NO_COMMON_ASSIGNOR,
        MemberCause.OTHER_GROUP_TYPE,
        MemberCause.UPGRADE_REFUSED,
        MemberCause.INSTANCE_ID_IN_USE,
        MemberCause.GROUP_FULL,
    }
)
"""The rejection causes in which a joining client conflicts with the group's current members. Such a conflict can end by
itself when those members time out.
"""
_CAUSES_WITH_MESSAGE: Final = {
    ErrorCode.INVALID_REGULAR_EXPRESSION: MemberCause.INVALID_PATTERN,
    ErrorCode.STREAMS_INVALID_TOPOLOGY: MemberCause.INVALID_TOPOLOGY,
    ErrorCode.STREAMS_INVALID_TOPOLOGY_EPOCH: MemberCause.INVALID_TOPOLOGY,
    ErrorCode.INVALID_REQUEST: MemberCause.INVALID_REQUEST,
}
_SIZE_KEYS: Final = {
    GroupType.CLASSIC: "group.max.size",
    GroupType.CONSUMER: "group.consumer.max.size",
    GroupType.SHARE: "group.share.max.size",
    GroupType.STREAMS: "group.streams.max.size",
}


class _MemberRequest(Protocol):
    group_id: str
    group_instance_id: str | None


class Applicant(msgspec.Struct, frozen=True, gc=False):
    """Describes the sender of a group request, including those of its settings that could cause a rejection."""

    client: ClientInfo | None
    group_id: str
    type: str = ""
    """The group type that the sender asks for (consumer, share or streams), or a classic member's protocol type."""
    instance_id: str | None = None
    assignors: str = ""
    is_new: bool = False
    """Whether the sender is asking to join, rather than already being a member."""
    is_classic: bool = False


class MemberRefusals:
    def __init__(
        self, table: RefusalTable, settings: GroupSettings, clock: Clock, find_group: Callable[[str], Group | None]
    ) -> None:
        self._table = table
        self._settings = settings
        self._clock = clock
        self._find_group = find_group
        self._throttle = LogThrottle(LOG_PERIOD_S)
        self._rejected_ids: deque[str] = deque(maxlen=ROWS_PER_KIND)
        """The latest classic clients that were rejected for their assignors after they had received a member id."""

    def on_classic_join(self, client: ClientInfo, request: JoinGroupRequest, error: int) -> None:
        """Records that a JoinGroup request was rejected, or that it admitted a client.

        aiokafka joins with its first assignor alone, and adds the next after each rejection, also when it rejoins. So
        the rejection of a current member means nothing. And a member that merely rejoins clears no report, because the
        rejected client may be another one.
        """
        if request.member_id and error == ErrorCode.INCONSISTENT_GROUP_PROTOCOL:
            if request.member_id in getattr(self._find_group(request.group_id), "members", ()):
                return
            self._rejected_ids.append(request.member_id)
        elif request.member_id and not error:
            if request.member_id not in self._rejected_ids:
                return
            self._rejected_ids.remove(request.member_id)
        applicant = Applicant(
            client,
            request.group_id,
            request.protocol_type,
            request.group_instance_id,
            assignors=", ".join(each.name for each in request.protocols),
            is_new=not request.member_id,
            is_classic=True,
        )
        if error in (ErrorCode.NONE, ErrorCode.MEMBER_ID_REQUIRED):
            self.on_admitted(applicant)
        else:
            self.on_error(applicant, ApiError(ErrorCode(error)))

    def note_fencing(self, request: _MemberRequest, error: ErrorCode) -> ErrorCode:
        """Returns `error` unchanged, after recording it if it is FENCED_INSTANCE_ID.

        That error tells a static member that it has been replaced. It can come in response to a heartbeat, a SyncGroup
        or an offset commit.
        """
        if error == ErrorCode.FENCED_INSTANCE_ID:
            self.on_error(Applicant(None, request.group_id, instance_id=request.group_instance_id), ApiError(error))
        return error

    def on_admitted(self, applicant: Applicant) -> None:
        """Clears the recorded rejections that are resolved, now that `applicant` has been admitted to the group.

        A rejection is resolved in two cases:

        - The rejected client had the same settings as `applicant`.
        - The client was rejected for lack of a common assignor, and `applicant` supports every assignor of that client.
          For example, a client with "range" was rejected, and now a client with "range, sticky" is admitted.
        """
        for cause in _CONFLICTS:
            self._table.forget(_build_key(applicant, cause))
        own = _build_key(applicant, MemberCause.NO_COMMON_ASSIGNOR)
        assignors = set(applicant.assignors.split(", "))
        for key in self._table.list_keys(RefusalKind.MEMBER) if applicant.is_classic else ():
            if (key.group, key.cause) == (own.group, own.cause) and assignors.issuperset(key.name.split(", ")):
                self._table.forget(key)

    def on_error(self, applicant: Applicant, error: ApiError) -> None:
        """Records and logs a group's rejection of a member, but only if the fix is to change a setting."""
        group = self._find_group(applicant.group_id)
        if (found := self._find_cause(applicant, error, group)) is None:
            return
        cause, detail = found
        key, detail = _build_key(applicant, cause), detail[:NAME_CHARACTERS_MAX]
        client = applicant.client
        address = "" if client is None else client.client_host.removeprefix("/")
        grace_s = self._find_session_ms(group) / 1000 if group is not None and cause in _CONFLICTS else 0.0
        self._table.add(key, address=address, detail=detail, grace_s=grace_s)
        level = logging.WARNING if self._table.is_problem(key) else logging.INFO
        if self._throttle.is_due((key, level), self._clock.monotonic()):
            member = "a member" if client is None else f"{client.client_id[:NAME_CHARACTERS_MAX]!r} at {address}"
            reason, remedy = explain_member_refusal(key, detail)
            logger.log(
                level,
                "group %s rejected %s with %s: %s. To fix it, %s",
                key.group,
                member,
                error.code.name,
                reason,
                remedy,
            )

    def _find_cause(self, applicant: Applicant, error: ApiError, group: Group | None) -> tuple[MemberCause, str] | None:
        """Returns the setting-related cause of a member's rejection, and a text with details.

        Returns None for errors that are part of normal operation.
        """
        message = error.message or ""
        match error.code:
            case ErrorCode.INVALID_SESSION_TIMEOUT:
                return MemberCause.SESSION_TIMEOUT, ""
            case ErrorCode.UNSUPPORTED_VERSION if applicant.is_new:
                return MemberCause.PROTOCOL_DISABLED, ""
            case ErrorCode.UNSUPPORTED_ASSIGNOR:
                return MemberCause.UNKNOWN_ASSIGNOR, ", ".join(self._settings.consumer_assignors)
            case ErrorCode.UNRELEASED_INSTANCE_ID:
                return MemberCause.INSTANCE_ID_IN_USE, ""
            case ErrorCode.FENCED_INSTANCE_ID:
                return MemberCause.INSTANCE_ID_FENCED, ""
            case ErrorCode.GROUP_MAX_SIZE_REACHED if group is not None:
                return MemberCause.GROUP_FULL, _SIZE_KEYS[group.kind]
            case ErrorCode.INCONSISTENT_GROUP_PROTOCOL if group is not None:
                return _explain_inconsistency(applicant, group)
            case ErrorCode.GROUP_ID_NOT_FOUND if group is not None and applicant.is_new:
                if applicant.type == _name_type(group) == CONSUMER_PROTOCOL_TYPE:
                    return MemberCause.UPGRADE_REFUSED, message
                return MemberCause.OTHER_GROUP_TYPE, _name_type(group)
            case _ if message == TOPOLOGY_UPDATE_MESSAGE:
                return MemberCause.TOPOLOGY_CHANGED, ""
            case ErrorCode.INVALID_REQUEST if not applicant.is_new:
                return None  # The member has joined with its settings, so they are not the cause.
            case code if code in _CAUSES_WITH_MESSAGE:
                return _CAUSES_WITH_MESSAGE[code], message
        return None

    def _find_session_ms(self, group: Group) -> int:
        """Returns the group's longest session timeout, which is how long a crashed member can stay in the group."""
        if isinstance(group, ClassicGroup):
            return max((member.session_timeout_ms for member in group.members.values()), default=0)
        if group.kind is GroupType.SHARE:
            return self._settings.share_timings(group.group_id).session_timeout_ms
        if group.kind is GroupType.STREAMS:
            return self._settings.streams(group.group_id).timings.session_timeout_ms
        classic = filter(None, (member.classic for member in cast("ConsumerGroup", group).members.values()))
        own_ms = self._settings.timings(group.group_id).session_timeout_ms
        return max([own_ms, *(each.session_timeout_ms for each in classic)])


def _build_key(applicant: Applicant, cause: MemberCause) -> RefusalKey:
    group_id = applicant.group_id[:NAME_CHARACTERS_MAX]
    if cause is MemberCause.SESSION_TIMEOUT:
        return RefusalKey(RefusalKind.INVALID, group=group_id, error=ErrorCode.INVALID_SESSION_TIMEOUT)
    match cause:
        case MemberCause.NO_COMMON_ASSIGNOR | MemberCause.UNKNOWN_ASSIGNOR:
            name = applicant.assignors
        case MemberCause.INSTANCE_ID_IN_USE | MemberCause.INSTANCE_ID_FENCED:
            name = applicant.instance_id or ""
        case MemberCause.UPGRADE_REFUSED:
            name = "classic" if applicant.is_classic else applicant.type  # A classic member does not end it.
        case _:
            name = applicant.type
    return RefusalKey(RefusalKind.MEMBER, name=name[:NAME_CHARACTERS_MAX], group=group_id, cause=cause.value)


def _name_type(group: Group) -> str:
    """Returns a group's type, for comparison with the type that a joining client asks for (`Applicant.type`).

    For a classic group, this is its protocol type. A classic group that only stores offsets has no protocol type, so
    the result is "consumer".
    """
    return (group.protocol_type or CONSUMER_PROTOCOL_TYPE) if isinstance(group, ClassicGroup) else group.kind.value


def _explain_inconsistency(applicant: Applicant, group: Group) -> tuple[MemberCause, str]:
    """Returns why a classic member got INCONSISTENT_GROUP_PROTOCOL."""
    if not (applicant.type and applicant.assignors):
        return MemberCause.INVALID_REQUEST, "it names no protocol type, or no assignor"
    if applicant.type != _name_type(group) or group.kind in (GroupType.SHARE, GroupType.STREAMS):
        return MemberCause.OTHER_GROUP_TYPE, _name_type(group)
    if isinstance(group, ClassicGroup):
        supporters, count = dict(group.supporters), len(group.members)
    else:
        consumers = cast("ConsumerGroup", group)
        supporters, count = consumers.classic_protocols, consumers.classic_count
    if not count:
        return MemberCause.INVALID_REQUEST, "its subscription cannot be read"
    return MemberCause.NO_COMMON_ASSIGNOR, ", ".join(name for name, each in supporters.items() if each == count)
