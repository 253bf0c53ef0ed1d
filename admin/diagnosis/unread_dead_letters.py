"""Finds the dead letter topics that have received records within a day, and that no running group reads.

Topics are recognized by their names, and records are counted by the brokers' time series. So this needs no permission
to read, and sends no request in a cluster without such names.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Final

from admin.diagnosis.broker_clients import BrokerClients
from admin.diagnosis.snapshot import Broker, Snapshot, UnreadDeadLetters
from admin.effects.logs import LogReader
from admin.effects.readers import Reader, find_readers
from admin.effects.usage import list_usage
from admin.stream_topics import classify
from admin.topic_activity import Activity, combine_activity
from client.addresses import Address
from client.client import Client
from client.errors import ClientError
from client.groups import SHARE
from client.series import ask_activity
from client.time_lag import ask_time_lags
from protocol.apis import SERIES_CLIENT_ID
from protocol.extensions.series_call import MINUTES, ActivityReply
from protocol.ids import TopicPartition
from protocol.internal_topics import REPLAYS_SUFFIX

RECENT_COMMIT_S: Final = 300.0


def collect_unread_dead_letters(clients: BrokerClients, snapshot: Snapshot, part: str, named: list[str]) -> None:
    """`named` has the topics whose names suggest dead letters. Raises ClientError."""
    # These get the word from the name of a group or of another topic.
    topics = [name for name in named if not name.endswith(REPLAYS_SUFFIX) and classify(name) is None]
    if not topics:
        return

    def ask(client: Client, broker: Broker) -> ActivityReply | None:
        with client.clone(SERIES_CLIENT_ID) as caller:
            return ask_activity(caller, Address(broker.host, broker.port), topics, MINUTES)

    found = clients.ask_each(part, ask)
    replies = [found.get(broker.id) for broker in snapshot.brokers]
    activity = {topic: combine_activity(topic, replies) for topic in topics}
    written = {topic: each for topic, each in activity.items() if each.records_written}
    if len(written) < len(topics) and any(each is not None and each.is_loading for each in replies):
        snapshot.unknown[part] = "a broker has just started, and is still loading its time series"
    if not written:
        return
    if clients.silent_brokers:
        raise ClientError("a broker that may coordinate their readers does not respond")
    snapshot.unread_dead_letters = clients.ask_any(partial(_select_unread, snapshot=snapshot, written=written))


def _select_unread(client: Client, snapshot: Snapshot, written: Mapping[str, Activity]) -> list[UnreadDeadLetters]:
    readers = find_readers(client, written, with_members=True)
    if readers.failure is not None:
        raise ClientError(readers.failure)
    usage = list_usage(readers, written)
    partitions = {
        topic.name: [TopicPartition(topic.name, each.number) for each in topic.partitions]
        for topic in snapshot.topics
        if topic.name in usage and not usage[topic.name].running
    }
    logs = LogReader(client).read_offsets([key for keys in partitions.values() for key in keys])
    found = []
    for topic, keys in sorted(partitions.items()):
        records = written[topic].records_written
        if all(key in logs for key in keys):
            if not any(logs[key] for key in keys):
                continue  # Somebody has emptied it.
            if any(_has_read_all(reader, {key: logs[key] for key in keys}) for reader in readers.groups):
                continue
            records = min(records, sum(logs[key].stop for key in keys))  # The series include a deleted namesake.
        if any(_has_moved_recently(client, reader, topic) for reader in readers.groups):
            continue
        found.append(
            UnreadDeadLetters(
                topic=topic,
                records=records,
                is_partial=written[topic].is_partial,
                may_hide_groups=not readers.is_complete,
            )
        )
    return found


def _has_read_all(reader: Reader, logs: Mapping[TopicPartition, range]) -> bool:
    return all((reader.offsets.get(key) or 0) >= offsets.stop for key, offsets in logs.items() if offsets)


def _has_moved_recently(client: Client, reader: Reader, topic: str) -> bool:
    """Whether the group has just committed new offsets in the topic. Consumers that use `assign()` are no members."""
    names = {str(key) for key in reader.offsets if key.topic == topic}
    if not names or reader.type == SHARE:
        return False
    for broker in client.view().nodes:  # Only the group's coordinator reports it.
        for lag in ask_time_lags(client, broker, reader.id):
            moves = [time.moved for name, time in lag.partitions.items() if name in names]
            if any(each.seconds < RECENT_COMMIT_S and not each.is_lower_bound for each in moves):
                return True
    return False
