"""Limits a consumer's fetch responses to the number of bytes that its network link can deliver in two seconds.

Clients allow responses of 50 MB. On a slow link, such a response does not arrive within the request timeout. The client
then repeats the request, and downloads the same records forever. So a distant consumer begins with a small limit, which
grows with each response that arrives quickly. Kafka has no counterpart.

Only a slow link should lower the limit, not a slow application. Many consumers stop reading their socket while they
process a batch, and this pause does not count as transfer time. If the pause is longer than the request timeout, the
consumer reconnects. Its new connection then starts with the limit of the old one (`PausedConsumers`).
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

from common.tcp_info import TcpInfo

NEAR_S: Final = 0.002
"""The round-trip time below which a connection's fetch responses are not limited."""
RESPONSE_S: Final = 2.0
FIRST_BYTES: Final = 128 << 10
"""The initial response size limit for a distant consumer.

On a link of 0.5 Mbit/s, responses of this size from three brokers all arrive within ten seconds.
"""
BYTES_MIN: Final = 32 << 10
GROWTH_MAX: Final = 8
"""The largest factor by which the size limit for fetch responses grows after one quick response.

One short transfer says little about a link's speed, because many links allow a short burst above their normal rate.
"""
DELAYED_ACK_S: Final = 0.04
"""How long a consumer's kernel delays TCP acknowledgements while the application is not reading. This delay is
subtracted from the measured round-trip time."""
UNDERESTIMATE_MAX: Final = 3
"""The largest factor by which the node may underestimate a round-trip time.

A measured round-trip time may include a delayed TCP acknowledgement, so the node subtracts `DELAYED_ACK_S` (40 ms). But
if no acknowledgement was delayed, the link then seems too fast, and fetch responses become too large. So the estimate
is never below a third of the measured time: 45 ms becomes 15 ms, not 5 ms. At worst, a response then takes three times
the target time, `RESPONSE_S`.
"""
PAUSE_S: Final = 2.0
"""How long a consumer must go without fetching to count as paused. The time spent transferring the last response to the
consumer does not count.

If a paused consumer reconnects, it keeps its size limit for fetch responses. But an application that exits while it is
fetching does not count as paused. After a restart, that application begins with the small initial limit, so that its
first response arrives quickly.
"""
KEPT_S: Final = 3600.0
PAUSED_CONSUMERS_MAX: Final = 1000


def is_near(info: TcpInfo) -> bool:
    return info.round_trip_s < NEAR_S


def _estimate_transfer_s(before: TcpInfo, after: TcpInfo) -> float:
    """Estimates how long the network took to transfer the bytes that were sent between two samples of TCP statistics.

    The estimate leaves out the receiver's pauses in reading. A pause fills the TCP receive window, and the kernel
    reports for how long the window was full. But a small window also fills up without a pause if the link has high
    latency. Such a link delivers one window of bytes per round trip, and the time for these round trips does not count
    as a pause.

    For example, with a round trip of 0.1 s, the link needs 1 s to deliver ten windows of bytes. If the window was full
    for 5 s, only 4 s count as a pause.
    """
    size, busy_s = after.acked_bytes - before.acked_bytes, after.busy_s - before.busy_s
    window_full_s = after.window_full_s - before.window_full_s
    window_bytes = max(before.window_bytes, after.window_bytes)  # It may be closed at the moment of a sample.
    measured_s = after.smoothed_round_trip_s
    round_trip_s = max(measured_s - DELAYED_ACK_S, measured_s / UNDERESTIMATE_MAX)
    # The kernel's delivery rate is a single sample, and often far too low. It stands in before Linux 5.4.
    bytes_per_s = window_bytes / round_trip_s if window_bytes and round_trip_s else after.delivery_rate
    return busy_s - max(window_full_s - size / bytes_per_s, 0) if bytes_per_s else busy_s


class ResponseLimit:
    """The adaptive size limit for the fetch responses on one connection."""

    __slots__ = ("_has_delivered", "_last", "_updated_s", "consumer", "max_bytes", "read_order")

    def __init__(self, consumer: Hashable, info: TcpInfo, now_s: float, max_bytes: int = FIRST_BYTES) -> None:
        self.consumer = consumer
        """A key that identifies the consumer across its successive connections."""
        self._last = info
        self._updated_s = now_s
        self.max_bytes = max_bytes
        self._has_delivered = False
        """Whether the consumer has fetched again after receiving a response of at least `BYTES_MIN`."""
        self.read_order: dict[object, int] = {}
        """The order in which the next fetch reads its partitions, as a map from partition to rank. Used for consumers
        without a fetch session."""

    def update(self, info: TcpInfo, now_s: float) -> None:
        """Adjusts the limit from the connection's TCP statistics. Call this at each Fetch request, because a new
        request shows that the previous response has arrived.
        """
        size, transfer_s = info.acked_bytes - self._last.acked_bytes, _estimate_transfer_s(self._last, info)
        self._has_delivered |= size >= BYTES_MIN
        self._last, self._updated_s = info, now_s
        deliverable = int(size * RESPONSE_S / max(transfer_s, RESPONSE_S / GROWTH_MAX))
        # A quick response lowers nothing: a small one takes a round trip on any link.
        self.max_bytes = max(deliverable, BYTES_MIN if transfer_s > RESPONSE_S else self.max_bytes)

    def may_pass_on(self, info: TcpInfo, now_s: float) -> bool:
        """Whether the consumer's next connection may start with this size limit for fetch responses. `info` has the TCP
        statistics at the close of this connection.

        All of these must hold:

        - The consumer had not fetched for `PAUSE_S` when the connection closed.
        - The last transfer was fast enough for this limit. Otherwise the client may have timed out because its link has
          become slower.
        - The consumer has received a response of at least `BYTES_MIN` on this connection. Otherwise an apparent pause
          may only mean that a proxy is still forwarding a response over a slow link.
        """
        size, transfer_s = info.acked_bytes - self._last.acked_bytes, _estimate_transfer_s(self._last, info)
        fits_link = transfer_s <= RESPONSE_S or size * RESPONSE_S / transfer_s >= self.max_bytes
        return self._has_delivered and fits_link and now_s - self._updated_s - transfer_s >= PAUSE_S


class PausedConsumers:
    """Remembers a consumer's response size limit from one connection to the next.

    A limit is remembered only if the consumer had paused its fetching when the connection closed.
    """

    def __init__(self) -> None:
        self._limits: dict[Hashable, list[tuple[int, float]]] = {}
        """Maps each consumer to a list of (response size limit, time when the connection closed). A list can have
        several entries, because the consumers on one machine often have the same client id."""
        self._count = 0

    def on_closed(self, limit: ResponseLimit, info: TcpInfo | None, now_s: float) -> None:
        """Saves a closed connection's size limit for fetch responses, if the consumer had paused its fetching. `info`
        has the connection's last TCP statistics, or is None if they can no longer be read.
        """
        if info is None or not limit.may_pass_on(info, now_s):
            return
        if self._count >= PAUSED_CONSUMERS_MAX:
            self._count -= len(self._limits.pop(next(iter(self._limits))))
        self._limits.setdefault(limit.consumer, []).append((limit.max_bytes, now_s))
        self._count += 1

    def create_limit(self, consumer: Hashable, info: TcpInfo, now_s: float) -> ResponseLimit:
        """Creates the response size limit for a new connection.

        The limit starts at `FIRST_BYTES`, unless a limit was saved for `consumer` within the last `KEPT_S` seconds.
        """
        if not (kept := self._limits.get(consumer)):
            return ResponseLimit(consumer, info, now_s)
        max_bytes, closed_s = kept.pop()
        self._count -= 1
        if not kept:
            del self._limits[consumer]
        return ResponseLimit(consumer, info, now_s, max_bytes if now_s - closed_s < KEPT_S else FIRST_BYTES)
