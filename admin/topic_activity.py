"""Finds out when topics were last written and read, from the brokers' time series.

The series show that a topic was used, but never that it is unused: they reach back a week at most, and a broker keeps
them only for its most active topics. So the texts say what is recorded, and "unknown" for the rest.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from client.addresses import Address
from client.client import Client
from client.cluster import brokers
from client.errors import ClientError
from client.series import ask_activity
from common.quantities import duration_text
from protocol.apis import SERIES_CLIENT_ID
from protocol.extensions.series_call import QUARTERS, ActivityReply

TIMEOUT_S: Final = 3.0
_MINUTE_MS: Final = 60_000


class Activity(NamedTuple):
    """A topic's activity on all brokers. The default value says that nothing is known."""

    records_written: int = 0
    last_written_ms: int | None = None
    last_read_ms: int | None = None
    is_partial: bool = True
    """Whether writes or reads since `since_ms` may be missing."""
    since_ms: int = 0
    """The time from which all brokers have their history."""
    now_ms: int = 0
    """The brokers' time, which may differ from this machine's."""

    def describe_time(self, at_ms: int | None) -> str:
        """Returns a phrase for `last_written_ms` or `last_read_ms`."""
        if at_ms is None:
            covered = duration_text((self.now_ms - self.since_ms) // 1000)
            return "unknown" if self.is_partial else f"none recorded in the last {covered}"
        minutes = (self.now_ms - at_ms) // _MINUTE_MS
        if minutes < 1:
            return "in the last 2 minutes"  # The time is the end of the minute in which it happened.
        may_be_later = self.is_partial or at_ms < self.since_ms
        return f"about {duration_text(minutes * 60)} ago{', or later' if may_be_later else ''}"

    def describe(self) -> str:
        written, read = map(self.describe_time, (self.last_written_ms, self.last_read_ms))
        return f"Last write: {written}. Last read: {read}."

    def to_json(self) -> dict[str, object]:
        return {
            "last_written_ms": self.last_written_ms,
            "last_read_ms": self.last_read_ms,
            "recorded_since_ms": None if self.is_partial else self.since_ms,
        }


def find_activity(client: Client, topics: Collection[str], silent: Collection[int] = ()) -> dict[str, Activity]:
    """Returns each topic's activity of the last week. Raises nothing, and does not wait for the `silent` brokers."""
    replies: list[ActivityReply | None] = []
    with suppress(ClientError), client.timeout(TIMEOUT_S), client.clone(SERIES_CLIENT_ID) as caller:
        registered = brokers(client)
        addresses = {
            each.broker_id: Address(each.host, each.port)
            for each in registered
            if not each.is_fenced and each.broker_id not in silent
        }
        found = caller.map_successes(
            lambda broker: ask_activity(caller, addresses[broker], topics, QUARTERS), addresses
        )
        replies = [found.get(each.broker_id) for each in registered]
    return {topic: combine_activity(topic, replies) for topic in topics}


def combine_activity(topic: str, replies: Sequence[ActivityReply | None]) -> Activity:
    """Adds up the brokers' shares. `replies` has None for each broker whose share is unknown."""
    known = [reply for reply in replies if reply is not None and topic in reply.topics]
    if not known:
        return Activity()
    shares = [reply.topics[topic] for reply in known]
    return Activity(
        records_written=sum(each.records_written for each in shares),
        last_written_ms=max(filter(None, (each.last_written_ms for each in shares)), default=None),
        last_read_ms=max(filter(None, (each.last_read_ms for each in shares)), default=None),
        is_partial=len(known) < len(replies) or any(each.is_partial for each in shares),
        since_ms=max(reply.since_ms for reply in known),
        now_ms=max(reply.now_ms for reply in known),
    )
