"""Detects, during shutdown, that the controller quorum has lost its majority.

When a whole cluster is stopped, its last nodes have no quorum, so a controlled shutdown cannot complete. This is
certain once so many controllers refuse connections that the rest, including this node, are a minority of the voters. A
hung or unreachable controller does not refuse, so the node waits for it.

Apache Kafka has no counterpart: its last node waits for a controller until the shutdown times out.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from raft.voters import Node, VoterSet

CHECK_INTERVAL_S: Final = 0.2
"""The delay before the first check and between checks. Most shutdowns finish sooner."""
CONNECT_TIMEOUT_S: Final = 1.0

IsRefused = Callable[[str, int, float], Awaitable[bool]]
"""(host, port, timeout in seconds)"""


class MajorityMonitor:
    def __init__(self, node_id: int, voters: Callable[[], VoterSet], listener_name: str, is_refused: IsRefused) -> None:
        """`listener_name` is the listener that controllers reach each other on."""
        self._node_id = node_id
        self._voters = voters
        self._listener_name = listener_name
        self._is_refused = is_refused
        self.is_gone = False

    async def until_gone(self) -> None:
        while not self.is_gone:
            await asyncio.sleep(CHECK_INTERVAL_S)
            self.is_gone = await self._check()

    async def _check(self) -> bool:
        voters = self._voters()
        others = [voters.node(each, self._listener_name) for each in voters.ids if each != self._node_id]
        answers = await asyncio.gather(*(self._refuses(node) for node in others if node is not None))
        left = len(voters) - sum(answers)
        return len(voters) > 0 and left <= len(voters) // 2

    async def _refuses(self, node: Node) -> bool:
        return await self._is_refused(node.host, node.port, CONNECT_TIMEOUT_S)
