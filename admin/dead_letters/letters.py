"""Reads the dead letters that brokers write for a share group."""

from __future__ import annotations

from typing import NamedTuple, override

from admin.dead_letters.log import DeadLetterLog
from admin.dead_letters.reading import read_records
from admin.dead_letters.topics import topics_of_groups
from client.advice import command
from client.any_group import find_group
from client.client import Client
from client.errors import ClientError
from client.groups import SHARE
from config.dead_letters import HEADER_PREFIX, TOPIC_NAME, VALUE_MISSING, original_headers
from protocol.ids import TopicPartition
from protocol.records.record import Record


class DeadLetter(NamedTuple):
    partition: TopicPartition
    record: Record
    """The record in the dead letter topic."""
    source: TopicPartition
    source_offset: int
    deliveries: str
    cause: str
    value_missing: str | None
    """Why the broker could not copy the original record's value into the dead letter, or None if nothing failed."""

    @property
    def has_copy(self) -> bool:
        """Whether the dead letter contains a copy of the original record.

        If copying is disabled for the group, dead letters have neither a key nor a value.
        """
        return self.value_missing is None and (self.record.key is not None or self.record.value is not None)

    @property
    def has_original_headers(self) -> bool:
        """Whether the copy has headers. Apache Kafka 4.4 and Barnabas 0.10 copy none."""
        return bool(original_headers(self.record.headers))


def parse_letter(group: str, partition: TopicPartition, record: Record) -> DeadLetter | None:
    """Parses a record as a dead letter of `group`. Returns None for another group's letter or any other record."""
    headers = {name: bytes(value or b"").decode("utf-8", "surrogateescape") for name, value in record.headers}
    names = "group", "topic", "partition", "offset", "delivery.count", "message"
    owner, topic, number, offset, deliveries, cause = (headers.get(HEADER_PREFIX + name, "") for name in names)
    if owner != group or not topic or not all(each.isdecimal() and len(each) < 19 for each in (number, offset)):
        return None
    source = TopicPartition(topic, int(number))
    return DeadLetter(partition, record, source, int(offset), deliveries, cause, headers.get(VALUE_MISSING))


class DeadLetterQueue(DeadLetterLog[DeadLetter]):
    """The dead letter topic of one share group. Its methods raise ClientError."""

    def __init__(self, client: Client, group: str) -> None:
        name = topics_of_groups(client, [group]).get(group)
        if name is None:
            if (found := find_group(client, group)) is not None and found.type != SHARE:
                raise ClientError(
                    f"Group {group} has no dead letter topic: it is a {found.type} group, and only share groups have "
                    "one. To replay a topic that your application fills, use `barnabas topic replay`"
                )
            setting = command("config", "set", "group", names=[group])
            raise ClientError(f"Group {group} has no dead letter topic (`{setting} {TOPIC_NAME}=TOPIC`)")
        super().__init__(client, name, group)

    @override
    def parse(self, partition: TopicPartition, record: Record) -> DeadLetter | None:
        return parse_letter(self.group, partition, record)

    def newest(self, count: int) -> list[DeadLetter]:
        """Returns the group's dead letters among the last `count` records of each partition, newest first."""
        found = (
            parse_letter(self.group, partition, record)
            for partition, offsets in self.offsets.items()
            for record in read_records(self.client, partition, offsets[-count:], is_committed=True)
        )
        return sorted(filter(None, found), key=lambda each: (each.record.timestamp, each.record.offset), reverse=True)
