"""Decides which authorization denials can keep an application from working. This module does no I/O.

Clients and tools are routinely denied operations that they do not need, such as describing the cluster or other users'
groups. So a denial counts only if the request is needed for producing or consuming.
"""

from __future__ import annotations

from typing import Final

from protocol import apis
from protocol.acls import Operation, ResourceType
from protocol.internal_topics import INTERNAL_TOPICS, REGISTRY_GROUP_ID, REPLAYS_TOPIC
from protocol.topic_names import topic_name_problem

_OF_MEMBERS: Final = (
    apis.CONSUMER_GROUP_HEARTBEAT,
    apis.SHARE_GROUP_HEARTBEAT,
    apis.STREAMS_GROUP_HEARTBEAT,
    apis.SHARE_FETCH,
    apis.OFFSET_COMMIT,
    apis.TXN_OFFSET_COMMIT,
)
_REQUESTS: Final = {
    ResourceType.TOPIC: {
        *_OF_MEMBERS,
        apis.METADATA,
        apis.DESCRIBE_TOPIC_PARTITIONS,
        apis.PRODUCE,
        apis.FETCH,
        apis.ADD_PARTITIONS_TO_TXN,
        apis.CREATE_TOPICS,
        apis.DESCRIBE_CONFIGS,
    },
    ResourceType.GROUP: {
        *_OF_MEMBERS,
        apis.FIND_COORDINATOR,
        apis.JOIN_GROUP,
        apis.HEARTBEAT,
        apis.ADD_OFFSETS_TO_TXN,
    },
    ResourceType.TRANSACTIONAL_ID: {
        apis.FIND_COORDINATOR,
        apis.INIT_PRODUCER_ID,
        apis.ADD_PARTITIONS_TO_TXN,
        apis.PRODUCE,
    },
}
_RESERVED: Final = {
    (ResourceType.GROUP, REGISTRY_GROUP_ID),
    *((ResourceType.TOPIC, each) for each in (*INTERNAL_TOPICS, REPLAYS_TOPIC)),
}
"""The cluster's internal topics and the schema registry's group.

Ordinary clients should not have access to these resources. So a denial for one of them is not reported as a problem,
because such a report advises the operator to grant access. The schema registry does need access, but it reports its own
denials.
"""


def is_relevant(api_key: int, operation: Operation, resource: ResourceType, name: str) -> bool:
    if api_key not in _REQUESTS.get(resource, ()) or (resource, name) in _RESERVED or not name:
        return False
    if api_key == apis.CREATE_TOPICS and operation is not Operation.CREATE:
        return False  # The response only lacks the new topic's settings.
    return resource is not ResourceType.TOPIC or topic_name_problem(name) is None


def is_optional(api_key: int, operation: Operation) -> bool:
    """Whether most clients keep working without permission for `operation` in requests of the API `api_key`.

    This is true for reading a configuration, and for auto-creating a topic in a Metadata request. Some frameworks do
    need these permissions, though.
    """
    return operation is Operation.DESCRIBE_CONFIGS or (api_key == apis.METADATA and operation is Operation.CREATE)
