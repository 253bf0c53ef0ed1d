"""Tracks the last heartbeat of each broker. The active controller keeps the heartbeats only in memory, and forgets them
on becoming inactive.

Entries are per broker incarnation, that is (id, epoch). A newly active controller knows only the brokers in the
metadata image, and starts a full session timeout for each unfenced broker.

Counterpart: BrokerHeartbeatManager, BrokerHeartbeatTracker.
"""

from __future__ import annotations

from enum import Enum
from typing import NamedTuple

from broker.metadata.image import ClusterImage
from broker.metadata.registrations import BrokerRegistration


class BrokerIncarnation(NamedTuple):
    id: int
    epoch: int


class BrokerControlState(Enum):
    FENCED = "fenced"
    UNFENCED = "unfenced"
    CONTROLLED_SHUTDOWN = "its leaderships are being moved before it stops"
    SHUTDOWN_NOW = "may stop at once"


class _Heartbeat:
    __slots__ = ("contact_time_s", "controlled_shutdown_offset", "is_heard", "is_lost", "metadata_offset")

    def __init__(self) -> None:
        self.contact_time_s: float | None = None
        self.metadata_offset = -1
        self.controlled_shutdown_offset = -1
        self.is_lost = False
        self.is_heard = False


class BrokerHeartbeats:
    def __init__(self, session_timeout_s: float) -> None:
        self.session_timeout_s = session_timeout_s
        self._brokers: dict[BrokerIncarnation, _Heartbeat] = {}

    def begin(self, cluster: ClusterImage, now_s: float) -> None:
        """Starts a session for every unfenced broker. Called when the controller becomes active."""
        self._brokers.clear()
        for broker in cluster.brokers.values():
            entry = self._entry(broker.id, broker.epoch)
            if not broker.fenced:
                entry.contact_time_s = now_s

    def touch(self, broker_id: int, epoch: int, now_s: float) -> None:
        """Extends the broker's session. Every heartbeat extends it, even one that gets an error response."""
        entry = self._entry(broker_id, epoch)
        entry.contact_time_s = now_s
        entry.is_lost = False
        entry.is_heard = True

    def is_silent(self, broker_id: int, epoch: int) -> bool:
        """Whether the broker may be dead. That is so in any of these cases:

        - This controller has never had a heartbeat from the broker.
        - The broker's heartbeat connection is broken.
        - The broker's session has expired.
        """
        entry = self._brokers.get(BrokerIncarnation(broker_id, epoch))
        return entry is None or not entry.is_heard or entry.is_lost or entry.contact_time_s is None

    def last_heartbeat_s(self, incarnation: BrokerIncarnation) -> float | None:
        entry = self._brokers.get(incarnation)
        return None if entry is None else entry.contact_time_s

    def lose(self, incarnation: BrokerIncarnation) -> None:
        """Marks the broker's connection as broken. The broker's next heartbeat clears the mark."""
        entry = self._brokers.get(incarnation)
        if entry is not None:
            entry.is_lost = True

    def is_lost(self, broker_id: int, epoch: int) -> bool:
        entry = self._brokers.get(BrokerIncarnation(broker_id, epoch))
        return entry is not None and entry.is_lost

    def forget_others(self, broker_id: int, epoch: int | None) -> None:
        """Forgets the heartbeat state of all incarnations of the broker, except the one with the broker epoch
        `epoch`."""
        for incarnation in [each for each in self._brokers if each.id == broker_id and each.epoch != epoch]:
            del self._brokers[incarnation]

    def expire(self, incarnation: BrokerIncarnation) -> None:
        entry = self._brokers.get(incarnation)
        if entry is not None:
            entry.contact_time_s = None
            entry.controlled_shutdown_offset = -1

    def restart_sessions(self, now_s: float) -> None:
        """Restarts the timeout of every session.

        Called after this process has stalled, because no heartbeats could be received during the stall.
        """
        for entry in self._brokers.values():
            if entry.contact_time_s is not None:
                entry.contact_time_s = now_s

    def has_valid_session(self, broker_id: int, epoch: int, now_s: float) -> bool:
        entry = self._brokers.get(BrokerIncarnation(broker_id, epoch))
        if entry is None or entry.contact_time_s is None:
            return False
        return now_s <= entry.contact_time_s + self.session_timeout_s

    def expired(self, now_s: float) -> BrokerIncarnation | None:
        """Returns any one broker incarnation whose session has expired, or None if no session has."""
        for incarnation, entry in self._brokers.items():
            if entry.contact_time_s is not None and entry.contact_time_s + self.session_timeout_s < now_s:
                return incarnation
        return None

    def next_expiry_s(self) -> float | None:
        """Returns the earliest time at which a broker session will expire if no more heartbeats arrive. Returns None if
        there are no sessions."""
        times = [entry.contact_time_s for entry in self._brokers.values() if entry.contact_time_s is not None]
        return min(times) + self.session_timeout_s if times else None

    def set_metadata_offset(self, broker_id: int, epoch: int, offset: int) -> None:
        self._entry(broker_id, epoch).metadata_offset = offset

    def begin_controlled_shutdown(self, broker_id: int, epoch: int, offset: int) -> None:
        """Records that the broker's controlled shutdown has begun.

        `offset` is the offset of the last metadata record that moves partition leadership away from the broker. If this
        method is called again, the offset from the first call is kept.
        """
        entry = self._entry(broker_id, epoch)
        if entry.controlled_shutdown_offset < 0:
            entry.controlled_shutdown_offset = offset

    def end_controlled_shutdown(self, broker_id: int, epoch: int) -> None:
        self._entry(broker_id, epoch).controlled_shutdown_offset = -1

    def is_shutting_down(self, broker_id: int, epoch: int) -> bool:
        entry = self._brokers.get(BrokerIncarnation(broker_id, epoch))
        return entry is not None and entry.controlled_shutdown_offset >= 0

    def may_shut_down(self, broker: BrokerRegistration, cluster: ClusterImage) -> bool:
        """Whether a broker in controlled shutdown may now stop.

        This is allowed once every active broker has replayed the metadata records that moved partition leadership away
        from the stopping broker. From then on, no broker sends requests to the stopping one.
        """
        shutdown_offset = self._entry(broker.id, broker.epoch).controlled_shutdown_offset
        return all(
            shutdown_offset <= self._entry(other.id, other.epoch).metadata_offset
            for other in cluster.brokers.values()
            if not other.fenced and not self.is_shutting_down(other.id, other.epoch)
        )

    def _entry(self, broker_id: int, epoch: int) -> _Heartbeat:
        incarnation = BrokerIncarnation(broker_id, epoch)
        entry = self._brokers.get(incarnation)
        if entry is None:
            entry = self._brokers[incarnation] = _Heartbeat()
        return entry
