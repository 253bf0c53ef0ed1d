"""Leaders whose connection to a fetcher here has just broken: what the metadata says of them will soon be otherwise.

A client whose leader dies asks another broker in the same moment who leads now. If it is told the dead one, because
the controller is about to fence that, it asks again when a back-off is over (Java) or a second (librdkafka); a failover
that takes 50 ms then costs the client a second. So the answer waits: for a moment, whether that broker refuses
connections, and if it does until the metadata says who leads. In all no longer than a second from when the connection
broke, and not again before that broker has been fetched from once more.

Counterpart: none; Kafka is told of a death when a session ends, and its answers are as old as that.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from broker.environment.change_notifier import ChangeNotifier
from broker.environment.environment import Clock

DOUBT_S: Final = 0.15
"""How long an answer waits for a broken connection alone, without a refused one."""
WAIT_MAX_S: Final = 1.0


class LostLeaders:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lost: dict[int, tuple[float, float]] = {}
        """For each lost broker, when it was lost, and until when answers wait for news of it."""
        self._notifier = ChangeNotifier()

    def __bool__(self) -> bool:
        return bool(self._lost)

    def lost(self, broker_id: int, *, is_refused: bool) -> None:
        """Takes note that the connection to a leader broke, or that another one was not to be had."""
        now_s = self._clock.monotonic()
        since_s, until_s = self._lost.get(broker_id, (now_s, now_s + DOUBT_S))
        self._lost[broker_id] = (since_s, since_s + WAIT_MAX_S if is_refused else until_s)

    def heard(self, broker_id: int) -> None:
        """Takes note that the broker answers."""
        if self._lost.pop(broker_id, None) is not None:
            self.on_metadata()

    def left_s(self, leaders: Iterable[int]) -> float:
        """Returns how long an answer that names these leaders has to wait; 0 or less if it need not."""
        now_s = self._clock.monotonic()
        return max((self._lost[each][1] - now_s for each in leaders if each in self._lost), default=0.0)

    def on_metadata(self) -> None:
        """Has those who wait look again, since the metadata may say now who leads."""
        self._notifier.notify()

    async def news(self, timeout_s: float) -> None:
        """Waits until there is news, or the time is up."""
        await self._notifier.wait(timeout_s)
