"""Whether there is anybody left to hand over to, for a node that stops.

The last nodes of a cluster that is stopped have no quorum any more: nobody takes their leaderships, and no leader can
be elected. That is certain once so many controllers' listeners refuse connections that those left, this node among
them, are no majority of the voters. Whoever hangs or is cut off does not refuse, and is waited for.

Apache Kafka has no counterpart: the last node of a cluster waits for a controller until its time for stopping is up.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from raft.voters import Node, VoterSet

CHECK_INTERVAL_S: Final = 0.2
"""How long to wait before the first look, and between looks. Most nodes are let go sooner."""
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
