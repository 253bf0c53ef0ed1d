"""Topics of KAFKA_CREATE_TOPICS are created once, and retried only while there are too few brokers."""

from __future__ import annotations

import asyncio

import pytest

from broker.cluster import initial_topics
from broker.cluster.initial_topics import InitialTopics
from config.first_topics import FirstTopic
from protocol.errors import ErrorCode
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.schema import Message


class Controller:
    def __init__(self, brokers: int) -> None:
        self.brokers = brokers
        self.created: list[CreateTopicsRequest.CreatableTopic] = []
        self.asked: list[list[str]] = []

    def send(
        self, request: Message, version: int | None = None, *, timeout_s: float | None = None
    ) -> asyncio.Future[Message]:
        assert isinstance(request, CreateTopicsRequest)
        self.asked.append([topic.name for topic in request.topics])
        answer: asyncio.Future[Message] = asyncio.get_running_loop().create_future()
        answer.set_result(CreateTopicsResponse(topics=[self._create(topic) for topic in request.topics]))
        return answer

    def _create(self, topic: CreateTopicsRequest.CreatableTopic) -> CreateTopicsResponse.CreatableTopicResult:
        code = ErrorCode.NONE
        if topic.name in [each.name for each in self.created]:
            code = ErrorCode.TOPIC_ALREADY_EXISTS
        elif topic.name == "no name!":
            code = ErrorCode.INVALID_TOPIC_EXCEPTION
        elif topic.replication_factor > self.brokers:
            code = ErrorCode.INVALID_REPLICATION_FACTOR
        else:
            self.created.append(topic)
        return CreateTopicsResponse.CreatableTopicResult(name=topic.name, error_code=code, error_message="so it is")


async def test_creates_missing_topics(caplog: pytest.LogCaptureFixture) -> None:
    controller = Controller(brokers=1)
    topics = [FirstTopic("a", 2, 1, None), FirstTopic("b", -1, -1, "compact"), FirstTopic("no name!", 1, 1, None)]
    for _ in range(2):
        await InitialTopics(controller, topics).create()
    assert controller.asked == [["a", "b", "no name!"]] * 2
    [first, second] = controller.created
    assert (first.num_partitions, first.replication_factor, first.configs) == (2, 1, [])
    assert [(config.name, config.value) for config in second.configs] == [("cleanup.policy", "compact")]
    assert caplog.messages == ["topic no name! is not created: so it is (INVALID_TOPIC_EXCEPTION)"] * 2


async def test_waits_for_brokers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(initial_topics, "RETRY_S", 0)
    controller = Controller(brokers=1)
    topics = InitialTopics(controller, [FirstTopic("a", 1, 1, None), FirstTopic("b", 1, 3, None)])
    await topics.create()
    assert [topic.name for topic in controller.created] == ["a"]
    controller.brokers = 3
    while len(controller.created) < 2:
        await asyncio.sleep(0)
    assert controller.asked[-1] == ["b"]
    topics.close()
