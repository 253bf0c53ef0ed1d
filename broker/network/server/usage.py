"""Estimates each user's share of the node's resources.

Requests are measured only while a sample is being taken, so there is no overhead at other times.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

from broker.environment.environment import thread_cpu_s
from broker.network.server.outcome import Frame, Outcome
from protocol.acls import ANONYMOUS

if TYPE_CHECKING:
    from broker.network.server.connection import Connection

USERS_MAX: Final = 1000
OTHER_USERS: Final = "other users"
SAMPLED_REQUESTS: Final = 500
NS_PER_REQUEST: Final = 20_000
NS_PER_BYTE: Final = 1
"""The estimated CPU time that socket I/O and TLS take for each byte, in nanoseconds. `NS_PER_REQUEST` is the
corresponding estimate for each request.

Both estimates are added to a request's measured CPU time, because the measurement covers only the request's handler.
"""


class UserCounts:
    def __init__(self) -> None:
        self._counts: Counter[str] = Counter()

    def add(self, connection: Connection, amount: int) -> None:
        user = connection.client_host if connection.principal == ANONYMOUS else connection.principal
        has_room = user in self._counts or len(self._counts) < USERS_MAX
        self._counts[user if user and has_room else OTHER_USERS] += amount

    def take(self) -> Counter[str]:
        counts, self._counts = self._counts, Counter()
        return counts


class RequestSampler:
    """Measures the CPU time of a sample of a server's requests, by user.

    `left_count` is the number of requests still to measure. Connections check it for each request, to see whether a
    sample is being taken.
    """

    __slots__ = ("cpu_ns", "left_count")

    def __init__(self) -> None:
        self.left_count = 0
        self.cpu_ns = UserCounts()

    def start(self) -> None:
        self.left_count = SAMPLED_REQUESTS

    def start_request(self, frame: Frame, connection: Connection) -> Outcome:
        """Passes the request to the server's handler, and measures its CPU time if a sample is being taken."""
        if not self.left_count:
            return connection.server.start_request(frame, connection)
        self.left_count -= 1
        begun_s = thread_cpu_s()
        outcome = connection.server.start_request(frame, connection)
        handler_ns = int((thread_cpu_s() - begun_s) * 1e9)
        size = len(frame) + (sum(map(len, outcome)) if isinstance(outcome, list) else 0)
        self.cpu_ns.add(connection, handler_ns + NS_PER_REQUEST + size * NS_PER_BYTE)
        return outcome
