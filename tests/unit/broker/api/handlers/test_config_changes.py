"""Configuration changes: one response combines the broker's refusals and the controller's results."""

from __future__ import annotations

import pytest

from broker.api.handlers import config_changes
from broker.metadata.image import ConfigResourceType
from protocol.errors import ErrorCode
from protocol.messages.incremental_alter_configs import (
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from protocol.schema import Message
from tests.unit.broker.mini_node import MiniNode, connected, node_fixture

Request, Response = IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
node = node_fixture()


@pytest.mark.parametrize("at_once", [2, 100])
async def test_broker_and_controller_results_are_merged_into_one_response(
    node: MiniNode, monkeypatch: pytest.MonkeyPatch, at_once: int
) -> None:
    monkeypatch.setattr(config_changes, "RESOURCES_AT_ONCE", at_once)
    asked: list[list[str]] = []
    unknown = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

    async def answer(request: Message) -> Message:
        assert isinstance(request, Request)
        asked.append([each.resource_name for each in request.resources])
        cls = Response.AlterConfigsResourceResponse
        return Response(
            responses=[
                cls(resource_type=each.resource_type, resource_name=each.resource_name, error_code=unknown * (n == 2))
                for n, each in enumerate(request.resources)
            ]
        )

    monkeypatch.setattr(node, "_answer", answer)
    names = ["t0", "t1", "bad", "t2", "t3", "t4"]
    resources = [
        Request.AlterConfigsResource(
            resource_type=ConfigResourceType.TOPIC,
            resource_name=name,
            configs=[Request.AlterableConfig(name="retention.ms", value=None if name == "bad" else "1")],
        )
        for name in names
    ]
    async with connected(node) as client:
        response = await client.ask(Request(resources=resources), 1, Response)
    assert asked == [["t0", "t1", "t2", "t3", "t4"]]
    assert [(each.resource_name, each.error_code) for each in response.responses] == [
        ("t0", 0), ("t1", 0), ("bad", ErrorCode.INVALID_REQUEST), ("t2", unknown), ("t3", 0), ("t4", 0)
    ]  # fmt: skip
