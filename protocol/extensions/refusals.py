"""A broker's report of the requests that it has recently rejected, and of the data that it has dropped.

A client gets the report through DescribeConfigs, by explicitly requesting the key `REFUSALS_KEY`.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

from protocol.acls import Operation, PatternType, ResourceType
from protocol.errors import ErrorCode

REFUSALS_KEY: Final = "barnabas.refusals.status"
"""The DescribeConfigs key whose value is a list of `Refusal` in JSON.

The value is null unless the caller has the Alter permission on the cluster.
"""
NAME_CHARACTERS_MAX: Final = 255
"""The length to which names are truncated in the report of a rejected request."""


class RefusalKind(StrEnum):
    """What a broker has rejected or dropped. The values are also kinds of `doctor` findings."""

    CRASH = "node-crashes"
    LOGIN = "login-refused"
    DENIAL = "access-denied"
    TOO_LARGE = "records-too-large"
    INVALID = "requests-invalid"
    JOBS_DROPPED = "jobs-dropped"
    JOBS_FAILING = "jobs-failing"
    TRANSACTION_TIMEOUT = "transactions-time-out"
    EXPIRED = "records-expired"
    MEMBER = "member-rejected"


class RefusalKey(msgspec.Struct, frozen=True, omit_defaults=True):
    kind: RefusalKind
    principal: str = ""
    name: str = ""
    """The name of the topic or other resource that the rejected request concerned.

    For the kind MEMBER, this field instead describes the rejected group member. It holds that member's assignors,
    instance id or group type, depending on `cause`.
    """
    group: str = ""
    """The id of the group that this report is about, if any. Some examples, by kind:

    - MEMBER: the group that has rejected a member.
    - EXPIRED: the group whose unread records or committed offsets have expired.
    - JOBS_DROPPED and JOBS_FAILING: the share group that has failed to process records. `name` is the records' topic.
    """
    resource: ResourceType = ResourceType.TOPIC
    """The type of the resource that `name` refers to.

    The kind EXPIRED is a special case: `name` is then always a topic, and this field says what has expired. TOPIC means
    that the topic's records have expired. GROUP means that the group's committed offsets for that topic have expired.
    """
    operation: Operation = Operation.ANY
    is_optional: bool = False
    """Whether the denied operation is optional: many applications try it, but work without it.

    Such a denial is never reported as a problem.
    """
    error: ErrorCode = ErrorCode.NONE
    """The error code with which an invalid request was rejected."""
    is_uncertain: bool = False
    """For the kind EXPIRED: whether the report may be a false alarm.

    EXPIRED reports that retention has deleted records before a group consumed them. The report is a false alarm if the
    consumers had fetched the records, but had not committed their offsets yet.
    """
    cause: str = ""
    """For the kind MEMBER: why the group rejected the member, as a `MemberCause` (member_refusals.py)."""


class DenyAcl(msgspec.Struct, frozen=True):
    principal: str
    operation: Operation
    name: str
    pattern_type: PatternType


class Refusal(msgspec.Struct, frozen=True, omit_defaults=True):
    key: RefusalKey
    count: int
    first_age_s: int
    last_age_s: int
    is_problem: bool = False
    address: str = ""
    """The address of the most recently rejected client."""
    size_bytes: int = 0
    """The size of the largest rejected batch."""
    deny_acls: tuple[DenyAcl, ...] = ()
    """For an access denial: the DENY ACLs that apply to the user and the resource.

    Adding an ALLOW ACL would not override these ACLs.
    """
    is_client_working: bool = False
    """Whether an access denial is harmless, because the client works in spite of it.

    This is True if the denied request was just a metadata lookup, and the same client has recently produced or fetched
    records.
    """
    scram_iterations: dict[str, int] | None = None
    """For a failed login: the iteration count of each of the user's SCRAM credentials, by mechanism name.

    Empty if the user has no SCRAM credentials, as with a PLAIN user. None for any other kind of refusal.
    """
    detail: str = ""
    """More information on why a group has rejected a member.

    This is either the coordinator's error message, or a value that conflicts with the member's settings, such as the
    other members' assignors.

    For a failed login, it is `deleted` if the user had been deleted, and otherwise empty.
    """
