"""What a broker has recently refused or dropped, as an entry of DescribeConfigs that must be named."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

from protocol.acls import Operation, PatternType, ResourceType
from protocol.errors import ErrorCode

REFUSALS_KEY: Final = "barnabas.refusals.status"
"""A list of `Refusal` in JSON. It is null unless the caller has Alter on the cluster."""
NAME_CHARACTERS_MAX: Final = 255
"""Longer names are cut."""


class RefusalKind(StrEnum):
    """The values are the kinds of `doctor`."""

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
    """That of the topic, or of another `resource`. With the kind MEMBER, the value of the rejected setting."""
    group: str = ""
    """The group that has lost records or jobs of the topic, or whose member is refused."""
    resource: ResourceType = ResourceType.TOPIC
    """With the kind EXPIRED, GROUP says that the group's offsets in the topic have expired, rather than records."""
    operation: Operation = Operation.ANY
    is_optional: bool = False
    """Whether many applications work without it, so that it never is a problem."""
    error: ErrorCode = ErrorCode.NONE
    """Why a request is invalid."""
    is_uncertain: bool = False
    """With the kind EXPIRED: whether consumers may have fetched the records before their deletion."""
    cause: str = ""
    """With the kind MEMBER: a `MemberCause` (member_refusals.py)."""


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
    """That of the last client."""
    size_bytes: int = 0
    """That of the largest batch."""
    deny_acls: tuple[DenyAcl, ...] = ()
    """Those that would override a new permission for the resource."""
    is_client_working: bool = False
    """Whether the client only looks the name up, and writes or reads records without it."""
    scram_iterations: dict[str, int] | None = None
    """For a login, the user's iteration count in each mechanism. It is empty for a user of PLAIN, and None from 0.5."""
    detail: str = ""
    """For a member, what its setting conflicts with, or the coordinator's message."""
