"""Texts that explain why a group has rejected a member, and how to fix each cause.

The node's log, `explain group` and `doctor` all use these texts. A broker sends a cause as a string, so a later release
can add causes.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final

from protocol.errors import ErrorCode
from protocol.extensions.refusals import RefusalKey, RefusalKind


class MemberCause(StrEnum):
    NO_COMMON_ASSIGNOR = "no-common-assignor"
    OTHER_GROUP_TYPE = "other-group-type"
    UPGRADE_REFUSED = "upgrade-refused"
    INSTANCE_ID_IN_USE = "instance-id-in-use"
    INSTANCE_ID_FENCED = "instance-id-fenced"
    GROUP_FULL = "group-full"
    UNKNOWN_ASSIGNOR = "unknown-assignor"
    INVALID_PATTERN = "invalid-pattern"
    SESSION_TIMEOUT = "session-timeout"
    PROTOCOL_DISABLED = "protocol-disabled"
    TOPOLOGY_CHANGED = "topology-changed"
    INVALID_TOPOLOGY = "invalid-topology"
    INVALID_REQUEST = "invalid-request"


SESSION_TIMEOUT_REMEDY = (
    "set its session.timeout.ms between the brokers' group.min.session.timeout.ms and group.max.session.timeout.ms"
)
_TEXTS: Final[dict[str, tuple[str, str]]] = {
    MemberCause.NO_COMMON_ASSIGNOR: (
        "its assignors ({name}) include none that all other members have ({detail})",
        "list one of the group's assignors in its partition.assignment.strategy too, or stop all other members first. "
        "librdkafka cannot list cooperative-sticky together with another assignor",
    ),
    MemberCause.OTHER_GROUP_TYPE: (
        "it is a {name} client, and the group is a {detail} group",
        "give it a group.id of its own, or the group.protocol that the group has. A group changes its type only "
        "without members, and some changes need it to be deleted",
    ),
    MemberCause.UPGRADE_REFUSED: (
        "the running classic group cannot change to group.protocol=consumer ({detail})",
        "keep group.protocol=classic, or stop all members before you start the first one with the new protocol",
    ),
    MemberCause.INSTANCE_ID_IN_USE: (
        "another member has its group.instance.id {name}",
        "give each instance its own group.instance.id. If the other one has crashed, wait for its session timeout",
    ),
    MemberCause.INSTANCE_ID_FENCED: (
        "another instance has taken over its group.instance.id {name}",
        "give each instance its own group.instance.id, unless the other one was meant to replace it",
    ),
    MemberCause.GROUP_FULL: (
        "the group has reached its size limit",
        "run fewer members, or raise the brokers' {detail}",
    ),
    MemberCause.UNKNOWN_ASSIGNOR: (
        "the brokers have no assignor {name}",
        "remove its group.remote.assignor, or set it to one of: {detail}",
    ),
    MemberCause.INVALID_PATTERN: (
        "its subscription is invalid ({detail})",
        "correct the pattern; with group.protocol=consumer, it has the syntax of RE2",
    ),
    MemberCause.SESSION_TIMEOUT: (
        "its session timeout is out of range",
        SESSION_TIMEOUT_REMEDY,
    ),
    MemberCause.PROTOCOL_DISABLED: (
        "the {name} protocol is disabled",
        "enable it with `barnabas cluster upgrade`, and check the brokers' group.coordinator.rebalance.protocols; or "
        "use group.protocol=classic",
    ),
    MemberCause.TOPOLOGY_CHANGED: (
        "its Streams topology differs from the group's",
        "give the new topology another application.id, or stop all instances and start them with "
        "group.protocol=classic, which keeps the offsets",
    ),
    MemberCause.INVALID_TOPOLOGY: ("its Streams topology is invalid ({detail})", "correct the topology"),
    MemberCause.INVALID_REQUEST: ("its request is invalid ({detail})", "correct that setting in the application"),
}
"""The (reason, remedy) message templates for each `MemberCause`.

In the templates, `{name}` is the member's offending setting, such as its instance id, and `{detail}` comes from the
coordinator.
"""
_OF_LATER_RELEASE: Final = ("{cause} {name} {detail}", "the log of the group's coordinator says what to change")


def find_member_cause(key: RefusalKey) -> str | None:
    """Returns the `MemberCause` for which a group rejected a member, or None if `key` describes another kind of
    rejected request.
    """
    if key.error is ErrorCode.INVALID_SESSION_TIMEOUT:  # Nodes report it with the kind INVALID.
        return MemberCause.SESSION_TIMEOUT
    return key.cause if key.kind is RefusalKind.MEMBER else None


def explain_member_refusal(key: RefusalKey, detail: str) -> tuple[str, str]:
    """Returns why the member was rejected, and what to change."""
    cause = find_member_cause(key) or ""
    reason, remedy = (
        each.format(cause=cause, name=key.name, detail=detail.rstrip("."))
        for each in _TEXTS.get(cause, _OF_LATER_RELEASE)
    )
    return reason.strip(), remedy
