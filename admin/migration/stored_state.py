"""What runs store for later runs, in a compacted topic of the destination.

    key                        value, as JSON
    topic/NAME                 a `Finish`
    group/SOURCE_CLUSTER/NAME  a `SeenGroup`

Other keys and fields are ignored, so that a later release can add some.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

import msgspec

from admin.migration.comparison import read_records
from admin.migration.destination import Destination
from admin.migration.plan import UNREADABLE_FINISH, Finish
from client.errors import ClientError
from client.groups import CLASSIC
from client.producer import NewRecord, Producer
from client.topics import NewTopic, create_replicated_topic
from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS, MIGRATIONS_TOPIC
from protocol.records.fetched import next_offset

GROUPS_MAX: Final = 100_000
"""How many groups of one source are remembered."""
_PARTITION: Final = TopicPartition(MIGRATIONS_TOPIC, 0)
_CONFIGS: Final = {
    "cleanup.policy": "compact",
    "flush.messages": "1",  # A finish must survive a power failure that the removal of the marker survives.
    "message.timestamp.type": "LogAppendTime",  # The command's clock may be wrong.
    "segment.bytes": str(16 << 20),
}
_TOPIC: Final = "topic/"


class SeenGroup(msgspec.Struct, frozen=True):
    type: str = CLASSIC


class StoredState:
    def __init__(self, destination: Destination) -> None:
        self._destination = destination
        self._values: dict[str, bytes] = {}
        self._position = 0
        self._exists = False

    def refresh(self) -> None:
        """Reads what has been stored since the last call."""
        destination = self._destination
        self._exists = self._exists or bool(destination.list_partitions([MIGRATIONS_TOPIC]))
        while self._exists:
            bounds = destination.read_bounds([_PARTITION])[_PARTITION]
            self._position = max(self._position, bounds.start)
            if self._position >= bounds.end:
                return
            while self._position < bounds.end:
                (fetched,) = destination.fetch({_PARTITION: self._position})
                if fetched.error_code:
                    break
                try:
                    end = next_offset(fetched)
                    for record in read_records(fetched, self._position, end):
                        self._values[(record.key or b"").decode(errors="replace")] = record.value or b""
                except DecodeError as error:
                    raise ClientError(f"The topic {MIGRATIONS_TOPIC} is damaged: {error}") from None
                self._position = end

    def find_finish(self, name: str) -> Finish | None:
        if not (value := self._values.get(_TOPIC + name)):
            return None
        try:
            return msgspec.json.decode(value, type=Finish)
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            return UNREADABLE_FINISH

    def store_finishes(self, finishes: Mapping[str, Finish]) -> None:
        self._write({_TOPIC + name: msgspec.json.encode(each) for name, each in finishes.items()})

    def forget_finishes(self, names: Collection[str]) -> None:
        self._write({_TOPIC + name: None for name in names})

    def list_groups(self, cluster_id: str) -> dict[str, str]:
        """Returns the type of each group that runs have seen at this source."""
        prefix = _group_key(cluster_id, "")
        return {
            key.removeprefix(prefix): _decode_group(value).type
            for key, value in self._values.items()
            if value and key.startswith(prefix)
        }

    def store_groups(self, cluster_id: str, types: Mapping[str, str]) -> list[str]:
        """Returns the groups that exceed `GROUPS_MAX`."""
        known = self.list_groups(cluster_id)
        excess = [name for name in types if name not in known][max(GROUPS_MAX - len(known), 0) :]
        changed = {name for name, each in types.items() if known.get(name) != each}.difference(excess)
        self._write(
            {_group_key(cluster_id, name): msgspec.json.encode(SeenGroup(types[name])) for name in sorted(changed)}
        )
        return excess

    def _write(self, values: Mapping[str, bytes | None]) -> None:
        if not values:
            return
        destination = self._destination
        if not self._exists:
            replicas = int(destination.read_broker_setting(INTERNAL_TOPICS[MIGRATIONS_TOPIC].replication_key))
            create_replicated_topic(destination.client, NewTopic(MIGRATIONS_TOPIC, 1, replicas, configs=_CONFIGS))
            destination.read_bounds([_PARTITION])  # It waits for the leader.
            self._exists = True
        records = [NewRecord(key.encode(), value, 0) for key, value in values.items()]
        for outcome in Producer().write(destination.client, MIGRATIONS_TOPIC, records):
            if isinstance(outcome, ClientError):
                raise ClientError(f"Cannot write the topic {MIGRATIONS_TOPIC}: {outcome}")
        self._values |= {key: value or b"" for key, value in values.items()}


def _group_key(cluster_id: str, name: str) -> str:
    return f"group/{cluster_id}/{name}"


def _decode_group(value: bytes) -> SeenGroup:
    try:
        return msgspec.json.decode(value, type=SeenGroup)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return SeenGroup()
