"""Every action of the administration commands, against an in-process node."""

from __future__ import annotations

import argparse
import asyncio

import pytest

from commands.client.names import names_of
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.messages.create_acls import CreateAclsRequest, CreateAclsResponse
from tests.support.administration import ACLS, CLUSTER, CONFIGS, QUOTAS, TOPICS, USERS, prepare
from tests.support.lines import problems, run_line
from tests.support.node_in_memory import Life, LoopbackMachine
from tests.support.secured_cluster import AUTHORIZER
from tests.support.wire import ask

FROM_A_NAME = CreateAclsRequest.AclCreation(
    resource_type=ResourceType.TOPIC,
    resource_name="orders",
    resource_pattern_type=PatternType.LITERAL,
    principal="User:eve",
    host="localhost",
    operation=Operation.READ,
    permission_type=Permission.DENY,
)
PROPERTIES = {"authorizer.class.name": AUTHORIZER, "super.users": "User:ANONYMOUS"}


@pytest.mark.extended
def test_every_action_has_its_documented_effect() -> None:
    def run(bootstrap: str) -> list[str]:
        prepare(bootstrap)
        options = argparse.Namespace(bootstrap_server=bootstrap, command_config=None)
        assert [names_of(kind, options) for kind in ("topic", "broker", "group")] == [["trimmed"], ["1"], []]
        found = problems((*TOPICS, *CONFIGS, *CLUSTER, *USERS, *QUOTAS, *ACLS), bootstrap)
        ask(bootstrap, CreateAclsRequest(creations=[FROM_A_NAME]), 3, CreateAclsResponse)
        assert "warning: Some of them have no effect: localhost is" in run_line("acl list", bootstrap).errors
        return found

    async def work(life: Life) -> list[str]:
        return await asyncio.to_thread(run, f"127.0.0.1:{life.port}")

    machine = LoopbackMachine(PROPERTIES)
    del machine.properties["log.index.interval.bytes"]  # which would be told of every topic
    found = machine.run(work)
    assert not found, "\n".join(found)
