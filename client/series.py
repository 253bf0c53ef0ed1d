"""Asks a broker for the metrics that it has recorded over time."""

from __future__ import annotations

from collections.abc import Collection
from itertools import batched

import msgspec

from client.addresses import Address
from client.client import Client
from client.errors import UnsupportedApiError
from client.private_calls import call_broker
from client.settings import Settings
from protocol.apis import SERIES_CLIENT_ID
from protocol.extensions.series_call import ACTIVITY_TOPICS_MAX, POINTS_KEPT, ActivityReply, ReadSeries, SeriesReply


def with_series_access(settings: Settings) -> Settings:
    return settings._replace(client_id=SERIES_CLIENT_ID)


def ask_series(client: Client, broker: Address, call: ReadSeries) -> SeriesReply | None:
    """Reads time series from a broker, without retries. Returns None if the broker runs Apache Kafka, or records none.

    The client needs the settings returned by `with_series_access`. Raises ClientError.
    """
    try:
        return call_broker(client, call, SeriesReply, broker)
    except UnsupportedApiError:
        return None


def ask_activity(client: Client, broker: Address, topics: Collection[str], resolution: int) -> ActivityReply | None:
    """Like `ask_series`, for the sums of topics over all the time that is kept at a resolution: a day or a week.

    Also returns None for a broker of release 0.10.0.
    """

    def ask(names: tuple[str, ...]) -> ActivityReply | None:
        call = ReadSeries(resolution=resolution, count=POINTS_KEPT[resolution], activity_of=names)
        reply = ask_series(client, broker, call)
        return None if reply is None else reply.activity

    replies = list(filter(None, client.map(ask, list(batched(topics, ACTIVITY_TOPICS_MAX, strict=False)))))
    if not replies:
        return None
    merged = {name: activity for reply in replies for name, activity in reply.topics.items()}
    return msgspec.structs.replace(replies[-1], topics=merged, is_loading=any(each.is_loading for each in replies))
