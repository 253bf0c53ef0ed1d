"""Authorizes the individual topics and configuration resources of a controller request.

Each function returns two things: the request without the denied resources, and a function that adds their errors to the
response. This module only checks permissions. The controller validates every request afterwards, regardless of its
sender. Counterpart: ControllerApis.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from broker.controller.configs import ConfigOperation
from broker.metadata.image import ConfigResource, ConfigResourceType, MetadataImage
from broker.security.authorizer import Authorizer
from broker.security.origin import Origin
from broker.security.required_acls import REFUSALS, owner_of_config
from config.dead_letters import TOPIC_NAME
from config.definition import parse_type
from config.keys import GROUP_KEYS
from config.protection import PROTECTED
from protocol.acls import CLUSTER_NAME, Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.ids import ZERO_UUID
from protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResponse
from protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsResponse
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from protocol.messages.incremental_alter_configs import (
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from protocol.schema import Message
from protocol.topic_names import CLUSTER_METADATA_TOPIC, MAX_NAME_LENGTH

_REFUSED: Final = ErrorCode.TOPIC_AUTHORIZATION_FAILED


class Requester(NamedTuple):
    """The sender of a request, and the authorizer that checks the sender's permissions."""

    authorizer: Authorizer
    origin: Origin

    def authorize(self, operation: Operation, resource: ResourceType, name: str, *, log: bool = True) -> bool:
        return self.authorizer.authorize(self.origin, operation, resource, name, log=log)

    def refused_topics(self, operation: Operation, names: Iterable[str], *, log: bool = True) -> frozenset[str]:
        return self.authorizer.refused(self.origin, operation, ResourceType.TOPIC, names, log=log)


type Finish = Callable[[Any], Message]
type ConfigChange = AlterConfigsRequest.AlterConfigsResource | IncrementalAlterConfigsRequest.AlterConfigsResource
type Permitted = tuple[Message, Finish]


def authorize(request: Message, requester: Requester, image: MetadataImage) -> Permitted | None:
    """Authorizes each topic or configuration resource of a request separately.

    If some resources are denied, the result has two parts: the request without those resources, and a function that
    adds their errors to the response. The result is None if all resources are allowed, or if this type of request is
    authorized only as a whole.
    """
    permit = _PERMITS.get(type(request))
    return None if permit is None else permit(request, requester, image)


def _create_topics(request: CreateTopicsRequest, requester: Requester, _: MetadataImage) -> Permitted | None:
    named = Counter(topic.name for topic in request.topics)
    names = [name for name, count in named.items() if count == 1 and name != CLUSTER_METADATA_TOPIC]
    refused: dict[str, ApiError] = {}
    if not requester.authorize(Operation.CREATE, ResourceType.CLUSTER, CLUSTER_NAME, log=False):
        denial = ApiError(_REFUSED, "Authorization failed.")
        refused = dict.fromkeys(requester.refused_topics(Operation.CREATE, names), denial)
    for topic in request.topics:
        if refusal := _refuse_protection(topic.configs, {}, requester):
            refused.setdefault(topic.name, refusal)
    hidden = requester.refused_topics(Operation.DESCRIBE_CONFIGS, names, log=False)
    if not refused and not hidden:
        return None

    def finish(response: CreateTopicsResponse) -> Message:
        for index, topic in enumerate(response.topics):
            if topic.name in hidden and not topic.error_code:
                # It is a copy, because the audit log may still need the numbers.
                response.topics[index] = replace(
                    topic, topic_config_error_code=_REFUSED, num_partitions=-1, replication_factor=-1, configs=[]
                )
        response.topics += [
            CreateTopicsResponse.CreatableTopicResult(name=name, error_code=error.code, error_message=error.message)
            for name, error in refused.items()
        ]
        return response

    return replace(request, topics=[topic for topic in request.topics if topic.name not in refused]), finish


def _delete_topics(request: DeleteTopicsRequest, requester: Requester, image: MetadataImage) -> Permitted | None:
    """Authorizes each topic of a DeleteTopics request. If the client may not describe a topic, the response reveals
    neither the topic's name nor whether the topic exists.
    """
    if requester.authorize(Operation.DELETE, ResourceType.CLUSTER, CLUSTER_NAME, log=False):
        return None
    by_id = {topic.topic_id: image.topics.by_id.get(topic.topic_id) for topic in request.topics if topic.name is None}
    names_by_id = {topic_id: topic.name for topic_id, topic in by_id.items() if topic is not None}
    names = {*request.topic_names, *(topic.name for topic in request.topics if topic.name is not None)}
    names |= set(names_by_id.values())
    hidden = requester.refused_topics(Operation.DESCRIBE, names)
    refused = requester.refused_topics(Operation.DELETE, names)
    counts = Counter([*request.topic_names, *((topic.name, topic.topic_id) for topic in request.topics)])
    results: list[DeleteTopicsResponse.DeletableTopicResult] = []

    def refuse_if_denied(name: str | None, topic_id: Any, count: int) -> bool:
        if count > 1 or (name is not None and topic_id != ZERO_UUID):
            return False
        found = names_by_id.get(topic_id) if name is None else name
        if found is None or found not in hidden | refused:
            return False
        if name is not None and found not in hidden and found not in image.topics.by_name:
            return False  # The client may learn that this topic does not exist.
        told = found if name is not None or found not in hidden else None
        results.append(DeleteTopicsResponse.DeletableTopicResult(name=told, topic_id=topic_id, error_code=_REFUSED))
        return True

    left = replace(
        request,
        topic_names=[name for name in request.topic_names if not refuse_if_denied(name, ZERO_UUID, counts[name])],
        topics=[
            topic
            for topic in request.topics
            if not refuse_if_denied(topic.name, topic.topic_id, counts[topic.name, topic.topic_id])
        ],
    )

    def finish(response: DeleteTopicsResponse) -> Message:
        for result in results:
            result.error_message = _REFUSED.message
        response.responses += results
        return response

    return (left, finish) if results else None


def _create_partitions(request: CreatePartitionsRequest, requester: Requester, _: MetadataImage) -> Permitted | None:
    named = Counter(topic.name for topic in request.topics)
    refused = requester.refused_topics(Operation.ALTER, [name for name, count in named.items() if count == 1])
    if not refused:
        return None

    def finish(response: CreatePartitionsResponse) -> Message:
        response.results += [
            CreatePartitionsResponse.CreatePartitionsTopicResult(name=name, error_code=_REFUSED) for name in refused
        ]
        return response

    return replace(request, topics=[topic for topic in request.topics if topic.name not in refused]), finish


def _alter_configs(
    request: AlterConfigsRequest | IncrementalAlterConfigsRequest, requester: Requester, image: MetadataImage
) -> Permitted | None:
    counts = Counter((each.resource_type, each.resource_name) for each in request.resources)
    refused: dict[tuple[int, str], ApiError] = {}
    for change in request.resources:
        key = change.resource_type, change.resource_name
        if counts[key] > 1 or change.resource_type not in ConfigResourceType.ALL:
            continue
        if refusal := _refuse_config_change(change, requester, image):
            refused[key] = refusal
    if not refused:
        return None
    results = (
        AlterConfigsResponse if isinstance(request, AlterConfigsRequest) else IncrementalAlterConfigsResponse
    ).AlterConfigsResourceResponse

    def finish(response: Any) -> Message:
        response.responses += [
            results(resource_type=config_type, resource_name=name, error_code=error.code, error_message=error.message)
            for (config_type, name), error in refused.items()
        ]
        message: Message = response
        return message

    left: Any = [each for each in request.resources if (each.resource_type, each.resource_name) not in refused]
    return replace(request, resources=left), finish


def _refuse_config_change(change: ConfigChange, requester: Requester, image: MetadataImage) -> ApiError | None:
    resource, owner = owner_of_config(change.resource_type, change.resource_name)
    if not requester.authorize(Operation.ALTER_CONFIGS, resource, owner):
        return ApiError(REFUSALS[resource], REFUSALS[resource].message)
    if change.resource_type == ConfigResourceType.TOPIC:
        return _refuse_protection(change.configs, image.configs.of_topic(change.resource_name), requester)
    # Brokers write dead letters with their own permissions. Apache Kafka lacks this check.
    for topic in _find_new_dead_letter_topics(change, image):
        if not requester.authorize(Operation.WRITE, ResourceType.TOPIC, topic):
            return ApiError(_REFUSED, f"No right to write topic {topic[:MAX_NAME_LENGTH]}, which {TOPIC_NAME} names")
    return None


def _refuse_protection(entries: Iterable[Any], stored: Mapping[str, str], requester: Requester) -> ApiError | None:
    """Requires Alter on the cluster from a request that sets or removes a topic's protection.

    Tools resend unchanged settings, and reset those that they do not know. Neither changes the protection.
    """
    assigned = [each for each in entries if getattr(each, "config_operation", None) != ConfigOperation.DELETE]
    is_changed = any(each.name == PROTECTED and each.value != stored.get(PROTECTED) for each in assigned)
    if not is_changed or requester.authorize(Operation.ALTER, ResourceType.CLUSTER, CLUSTER_NAME):
        return None
    return ApiError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, f"Changing {PROTECTED} needs Alter on the cluster.")


def _find_new_dead_letter_topics(change: ConfigChange, image: MetadataImage) -> Iterator[str]:
    """Yields the name of a group's new dead letter topic, if this config change sets one.

    The caller authorizes access to that topic. An unchanged topic is skipped, because tools resend unchanged settings.
    """
    if change.resource_type != ConfigResourceType.GROUP:
        return
    stored = image.configs.of(ConfigResource(ConfigResourceType.GROUP, change.resource_name)).get(TOPIC_NAME)
    for entry in change.configs:
        is_deleted = getattr(entry, "config_operation", None) == ConfigOperation.DELETE
        if entry.name != TOPIC_NAME or is_deleted or entry.value == stored:
            continue
        if topic := parse_type(GROUP_KEYS[TOPIC_NAME], entry.value or ""):
            yield str(topic)


_PERMITS: Final[Mapping[type[Message], Callable[[Any, Requester, MetadataImage], Permitted | None]]] = {
    CreateTopicsRequest: _create_topics,
    DeleteTopicsRequest: _delete_topics,
    CreatePartitionsRequest: _create_partitions,
    AlterConfigsRequest: _alter_configs,
    IncrementalAlterConfigsRequest: _alter_configs,
}
