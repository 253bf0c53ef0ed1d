"""Delivers the alerts of `doctor --watch` to one receiver, such as a webhook.

Each receiver has its own queue and thread. So a failing receiver delays neither the checks nor the other receivers.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable
from itertools import count
from typing import Final

from admin.watch.receivers import DeliveryError
from common.backoff import exponential_delay

QUEUED_MAX: Final = 100
FIRST_RETRY_S: Final = 1.0
LONGEST_RETRY_S: Final = 300.0
ATTEMPTS_BEFORE_NEXT: Final = 10
"""After this many failed deliveries, an alert is dropped if a newer alert is waiting.

Otherwise one alert that the receiver always rejects would block all later ones. Dropping it loses little, because the
next alert lists all current problems again.
"""

Delivery = Callable[[], None]


class Outbox:
    def __init__(self, name: str, warn: Callable[[str], None], sleep: Callable[[float], None] = time.sleep) -> None:
        self._name = name
        self._warn = warn
        self._sleep = sleep
        self._queue: deque[tuple[Delivery, bool]] = deque(maxlen=QUEUED_MAX)
        self._changed = threading.Condition()
        self._is_busy = False
        threading.Thread(target=self._run, name=name, daemon=True).start()

    @property
    def is_idle(self) -> bool:
        """Whether no alert or ping is queued or being delivered.

        True also means that the latest alert from `send` has been delivered, because the outbox never gives up on its
        latest alert.
        """
        with self._changed:
            return not self._is_busy and not self._queue

    def send(self, delivery: Delivery) -> None:
        """Queues an alert. Queued alerts are delivered in order, and a failed delivery is retried."""
        with self._changed:
            if len(self._queue) == QUEUED_MAX:
                self._warn(f"{self._name} has {QUEUED_MAX} messages waiting, so the oldest is dropped")
            self._queue.append((delivery, True))
            self._changed.notify()

    def try_now(self, delivery: Delivery) -> None:
        """Attempts a delivery once, unless the outbox is busy.

        This is for pings, which tell a monitoring service that the cluster works. A ping is never delayed or retried,
        because the cluster may have failed by the time that a late ping arrives.
        """
        with self._changed:
            if self.is_idle:
                self._queue.append((delivery, False))
                self._changed.notify()

    def _run(self) -> None:
        while True:
            with self._changed:
                self._is_busy = False
                self._changed.wait_for(lambda: self._queue)
                delivery, is_retried = self._queue.popleft()
                self._is_busy = True
            for attempts in count(1):
                if self._attempt(delivery) or not is_retried:
                    break
                if attempts >= ATTEMPTS_BEFORE_NEXT and self._queue:
                    self._warn(f"{self._name} has failed {attempts} times, so it gets the next message instead")
                    break
                self._sleep(exponential_delay(FIRST_RETRY_S, LONGEST_RETRY_S, attempts - 1))

    def _attempt(self, delivery: Delivery) -> bool:
        try:
            delivery()
        except Exception as error:  # The thread must survive. The text of an unexpected error could hold the URL.
            cause = error if isinstance(error, DeliveryError) else type(error).__name__
            self._warn(f"{self._name} has failed, and will be tried again: {cause}")
            return False
        return True
