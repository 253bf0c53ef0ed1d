"""kazoo's client on a ZooKeeper in memory, with a connection that can break."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from tests.support.zookeeper_in_memory import MemoryClient


class Client(MemoryClient):
    """Behaves like kazoo: it reconnects and retries on its own."""

    breaks_at = -1
    """The call in which the connection is lost."""

    def start(self, timeout: float) -> None:
        self.calls = 0

    def retry(self, call: Callable[..., Any], *arguments: Any) -> Any:
        self.back()
        return call(*arguments)

    def _connected(self) -> None:
        self.calls += 1
        if self.calls == self.breaks_at:
            self.lose()
        super()._connected()

    def delete(self, path: str, version: int = -1, recursive: bool = False) -> None:
        super().delete(path, version)
