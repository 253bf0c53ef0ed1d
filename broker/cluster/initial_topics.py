"""Creates the topics of KAFKA_CREATE_TOPICS once the node is up. Existing topics are left unchanged.

If there are too few brokers for a topic's replication factor, its creation is retried until there are enough.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from typing import Final

from broker.cluster.channel import ControllerChannel
from config.first_topics import FirstTopic
from protocol.errors import ApiError, ErrorCode
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse

logger = logging.getLogger(__name__)

RETRY_S: Final = 1.0
TIMEOUT_MS: Final = 30_000


class InitialTopics:
    def __init__(self, controller: ControllerChannel, topics: Sequence[FirstTopic]) -> None:
        self._controller = controller
        self._left = list(topics)
        self._task: asyncio.Task[None] | None = None

    async def create(self) -> None:
        """Makes a first attempt to create the topics of KAFKA_CREATE_TOPICS. Topics that need more brokers are retried
        in the background."""
        await self._attempt()
        if self._left:
            logger.warning(
                "not created yet, because there are too few brokers: topics %s",
                ", ".join(topic.name for topic in self._left),
            )
            self._task = asyncio.create_task(self._retry_remaining())

    def close(self) -> None:
        if self._task is not None:
            self._task.cancel()

    async def _retry_remaining(self) -> None:
        while self._left:
            await asyncio.sleep(RETRY_S)
            await self._attempt()

    async def _attempt(self) -> None:
        if not self._left:
            return
        request = CreateTopicsRequest(topics=[_to_create(topic) for topic in self._left], timeout_ms=TIMEOUT_MS)
        try:
            response = await self._controller.send(request)
        except ApiError as error:
            logger.warning("the controller has created no topics: %s", error)
            return
        assert isinstance(response, CreateTopicsResponse)
        wait: set[str] = set()
        for topic in response.topics:
            match topic.error_code:
                case ErrorCode.NONE | ErrorCode.TOPIC_ALREADY_EXISTS:
                    pass
                case ErrorCode.INVALID_REPLICATION_FACTOR:
                    wait.add(topic.name)
                case code:
                    logger.warning(
                        "topic %s is not created: %s (%s)", topic.name, topic.error_message, ErrorCode(code).name
                    )
        self._left = [topic for topic in self._left if topic.name in wait]


def _to_create(topic: FirstTopic) -> CreateTopicsRequest.CreatableTopic:
    configs = []
    if topic.cleanup_policy is not None:
        configs.append(CreateTopicsRequest.CreatableTopicConfig(name="cleanup.policy", value=topic.cleanup_policy))
    return CreateTopicsRequest.CreatableTopic(
        name=topic.name, num_partitions=topic.partitions, replication_factor=topic.replicas, configs=configs
    )
