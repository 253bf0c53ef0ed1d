"""The Raft APIs on a controller's listener: Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch (of the metadata log),
FetchSnapshot, DescribeQuorum, AddRaftVoter, RemoveRaftVoter, UpdateRaftVoter.

Raft builds every response itself, even when this node is not the leader. Counterpart: ControllerApis.handleRaftRequest.
"""

from __future__ import annotations

import asyncio
from typing import Any

from broker.api.handlers.context import ControllerContext
from protocol.schema import Message


def handle(request: Message, context: ControllerContext) -> asyncio.Future[Any]:
    context.node.check_generation(context.connection)
    return context.node.requests.handle_raft(request, context.api_version, context.origin)
