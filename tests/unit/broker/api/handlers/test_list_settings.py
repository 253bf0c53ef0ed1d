"""APPEND and SUBTRACT begin with the value in force, wherever it comes from."""

import asyncio

import pytest

from broker.controller.configs import ConfigOperation
from broker.metadata.image import ConfigResourceType
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsResponse
from tests.support.config_requests import alteration, altering
from tests.support.virtual_topics import TopicCluster

KEY = "log.cleanup.policy"
_, _, APPEND, SUBTRACT = ConfigOperation


@pytest.mark.parametrize(
    ("source", "target"),
    [("file", "topic"), ("file", "broker"), ("file", "cluster"), ("cluster", "topic"), ("cluster", "broker")],
)
@pytest.mark.parametrize(
    ("inherited", "operation", "value"), [("compact, delete", SUBTRACT, "delete"), ("compact", APPEND, "compact")]
)
def test_an_inherited_list_is_changed(source, target, inherited, operation, value):
    cluster = TopicCluster(3, {KEY: inherited} if source == "file" else {})

    async def test():
        node = next(each.id for each in cluster.machines if each is not cluster.controller)
        await cluster.create("t", [node])
        if source == "cluster":
            await cluster.configure(ConfigResourceType.BROKER, "", {KEY: inherited})
            await asyncio.sleep(1)
        if target == "topic":
            change = alteration(ConfigResourceType.TOPIC, "t", ("cleanup.policy", operation, value))
        else:
            change = alteration(
                ConfigResourceType.BROKER, str(node) if target == "broker" else "", (KEY, operation, value)
            )
        response = await cluster.ask(altering(change), 1, IncrementalAlterConfigsResponse, node)
        assert not response.responses[0].error_code
        await asyncio.sleep(1)
        config = cluster.nodes[node].node.broker.replicas.find("t", 0).log.config
        assert config.is_compacted and not config.deletes_old_segments

    cluster.run(test)
