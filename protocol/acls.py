"""The enums of Kafka's ACLs: resource types, pattern types, operations and permissions.

The numbers are those on the wire and in metadata records. Counterpart: ResourceType, PatternType, AclOperation,
AclPermissionType.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final

UNKNOWN: Final = 0
"""The code for an unknown value in every ACL enum. It is never valid in a request."""
ANY: Final = 1
"""The code that matches any value, in every ACL enum. It is valid only in filters."""


class ResourceType(IntEnum):
    ANY = 1
    TOPIC = 2
    GROUP = 3
    CLUSTER = 4
    TRANSACTIONAL_ID = 5
    DELEGATION_TOKEN = 6
    USER = 7


class PatternType(IntEnum):
    ANY = 1
    MATCH = 2
    """Selects every pattern that applies to a resource name. Valid only in filters."""
    LITERAL = 3
    PREFIXED = 4


class Operation(IntEnum):
    ANY = 1
    ALL = 2
    READ = 3
    WRITE = 4
    CREATE = 5
    DELETE = 6
    ALTER = 7
    DESCRIBE = 8
    CLUSTER_ACTION = 9
    DESCRIBE_CONFIGS = 10
    ALTER_CONFIGS = 11
    IDEMPOTENT_WRITE = 12
    CREATE_TOKENS = 13
    DESCRIBE_TOKENS = 14
    TWO_PHASE_COMMIT = 15


class Permission(IntEnum):
    ANY = 1
    DENY = 2
    ALLOW = 3


CLUSTER_NAME: Final = "kafka-cluster"
"""The name of the one resource of type CLUSTER."""
WILDCARD: Final = "*"
"""The ACL wildcard. As the name of a literal pattern, it matches all resources. As a host, it matches all hosts."""
ANONYMOUS: Final = "User:ANONYMOUS"
"""The principal of an unauthenticated client."""
EVERYONE: Final = "User:*"
"""The principal of ACLs that apply to all users."""
