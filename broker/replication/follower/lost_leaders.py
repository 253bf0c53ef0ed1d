"""Tracks leaders whose fetcher connection has just broken, so that Metadata responses can wait for the failover.

When a leader dies, its clients immediately ask another broker for metadata. If the controller has not fenced the dead
leader yet, the response still names it. The clients then ask again after a backoff (Java) or after a second
(librdkafka). So a failover of 50 ms can cost them a second.

To avoid that, this broker delays Metadata responses that name a leader whose connection has just broken:

1. The response waits briefly, while the replica fetcher tries to reconnect.
2. If the leader refuses the new connection, the response waits until the metadata names a new leader.

All waiting ends at most a second after the connection broke. Further failures to connect to that leader do not start a
new wait, unless a fetch has succeeded in between.

Kafka has no counterpart: it notices a dead broker only when its session expires.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from broker.environment.change_notifier import ChangeNotifier
from broker.environment.environment import Clock

DOUBT_S: Final = 0.15
"""How long Metadata responses are delayed after the connection to a leader has broken. If the leader then refuses a new
connection, the responses are delayed for longer.
"""
WAIT_MAX_S: Final = 1.0


class LostLeaders:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lost: dict[int, tuple[float, float]] = {}
        """For each unreachable leader: when its connection broke, and until when Metadata responses wait for a
        failover.
        """
        self._notifier = ChangeNotifier()

    def __bool__(self) -> bool:
        return bool(self._lost)

    def lost(self, broker_id: int, *, is_refused: bool) -> None:
        """Records that the connection to a leader broke or could not be made."""
        now_s = self._clock.monotonic()
        since_s, until_s = self._lost.get(broker_id, (now_s, now_s + DOUBT_S))
        self._lost[broker_id] = (since_s, since_s + WAIT_MAX_S if is_refused else until_s)

    def on_response(self, broker_id: int) -> None:
        """Records a successful fetch from the leader `broker_id`. That leader is alive, so Metadata responses no longer
        wait for a new leader.
        """
        if self._lost.pop(broker_id, None) is not None:
            self.on_metadata()

    def left_s(self, leaders: Iterable[int]) -> float:
        """Returns how many seconds a Metadata response that names these leaders must still wait for a failover. The
        result is 0 or less if it need not wait.
        """
        now_s = self._clock.monotonic()
        return max((self._lost[each][1] - now_s for each in leaders if each in self._lost), default=0.0)

    def on_metadata(self) -> None:
        """Wakes the waiting Metadata requests, since the metadata may now name a new leader."""
        self._notifier.notify()

    async def wait_for_change(self, timeout_s: float) -> None:
        """Waits until the metadata changes or a lost leader responds, or until the timeout."""
        await self._notifier.wait(timeout_s)
