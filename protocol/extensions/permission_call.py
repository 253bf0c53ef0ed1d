"""The call of the private API with which a login asks whether it has a permission itself.

Kafka's authorized operations (KIP-430) cannot say whether a login may create some topic, use a transactional id, or
delete topics by its permissions on the cluster. The reply is a MessagePack boolean.
"""

from __future__ import annotations

import msgspec

from protocol.acls import Operation, ResourceType


class CheckPermission(msgspec.Struct, frozen=True, tag=True):
    operation: Operation
    resource_type: ResourceType
    name: str | None
    """None asks whether there is any resource of the type, existing or not, on which the operation is allowed."""
