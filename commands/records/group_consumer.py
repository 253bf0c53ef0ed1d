"""A consumer that reads as a member of a group, with librdkafka. No other part of `consume` needs that library."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Collection, Mapping, Sequence, Set
from contextlib import suppress
from itertools import groupby
from typing import TYPE_CHECKING, Any, Final

from admin.columns import MessageRecords
from client.any_group import find_group
from client.client import Client
from client.errors import ClientError
from commands.connecting.librdkafka import as_client_errors, is_refusal, library, text_of, warn_of_error
from commands.records.record_source import EndOfPartition, FailureKind, Polled, ReadFailure, ReadRefusedError
from common.escaping import escape
from protocol.ids import TopicPartition

if TYPE_CHECKING:
    import confluent_kafka

MESSAGES_MAX: Final = 1000
DESCRIBE_INTERVAL_S: Final = 1.0
DESCRIBE_TIMEOUT_S: Final = 3.0


class GroupConsumer:
    def __init__(
        self,
        settings: Mapping[str, Any],
        subscription: Sequence[str],
        client: Client | None = None,
        partitions: Collection[TopicPartition] = (),
    ) -> None:
        """Joins the group that the librdkafka `settings` name. The caller must call `close`.

        librdkafka does not tell whether an assignment will stay empty. So `client` is used to look up whether other
        members have all the subscribed `partitions`.
        """
        self._client, self._partitions = client, partitions
        self._describes_next_s = time.monotonic() + DESCRIBE_INTERVAL_S
        self._library = library()
        self._group: str = settings["group.id"]
        self._found: deque[Polled | ClientError] = deque()
        self._refusal: ReadRefusedError | None = None
        """The authentication or authorization failure that the error callback has reported."""
        self._assigned: set[TopicPartition] = set()
        """It is empty if the assignment must be read from librdkafka again."""
        self.has_empty_assignment = False
        """Whether the latest rebalance has finished, and has given this member no partition."""
        self._at_end: dict[TopicPartition, int] = {}
        own = {"enable.auto.offset.store": False, "enable.partition.eof": True, "error_cb": self._on_error}
        with as_client_errors():
            self._consumer: confluent_kafka.Consumer = self._library.Consumer({**settings, **own})
            try:
                self._consumer.subscribe(list(subscription), on_assign=self._on_change, on_revoke=self._on_change)
            except BaseException:
                self._consumer.close()
                raise

    def poll(self, timeout_s: float) -> Polled | None:
        if not self._found:
            self._fetch(timeout_s)
        if self._refusal is not None:
            raise self._refusal
        found = self._found.popleft() if self._found else None
        if isinstance(found, ClientError):
            raise found
        if isinstance(found, EndOfPartition):
            self._at_end[found.partition] = found.offset
        elif found is not None:
            self._at_end.pop(found.partition, None)
        return found

    def store_offsets(self, offsets: Mapping[TopicPartition, int]) -> None:
        for where, offset in offsets.items():
            # If the partition has been reassigned, its new owner reads the records again.
            with suppress(self._library.KafkaException):
                self._consumer.store_offsets(offsets=[self._library.TopicPartition(*where, offset)])

    def close(self) -> None:
        self._consumer.close()

    def assignment(self) -> Set[TopicPartition] | None:
        if not self._assigned:
            self._assigned = {TopicPartition(each.topic, each.partition) for each in self._consumer.assignment()}
        self.has_empty_assignment = not self._assigned and self._is_described_as_idle()
        return self._assigned if self._assigned or self.has_empty_assignment else None

    def ends(self) -> Mapping[TopicPartition, EndOfPartition]:
        return {each: self._end_at(each, offset) for each, offset in self._at_end.items()}

    def pause(self, partition: TopicPartition) -> None:
        with suppress(self._library.KafkaException):
            self._consumer.pause([self._library.TopicPartition(*partition)])

    def discover_partitions(self) -> None:
        """Does nothing, because the group assigns new partitions."""

    def _is_described_as_idle(self) -> bool:
        """Whether the coordinator says that the group is stable, and that other members have all partitions."""
        if self._client is None or time.monotonic() < self._describes_next_s:
            return False
        group = None
        with suppress(ClientError), self._client.timeout(DESCRIBE_TIMEOUT_S):
            group = find_group(self._client, self._group)
        self._describes_next_s = time.monotonic() + DESCRIBE_INTERVAL_S
        if group is None or group.state != "Stable":
            return False
        member_id = self._consumer.memberid()
        is_idle = any(each.id == member_id and not (each.assignment or each.target) for each in group.members)
        # A cooperative group is stable between the rebalance that revokes a partition and the one that assigns it.
        owned = {partition for each in group.members for partition in each.assignment}
        return is_idle and owned.issuperset(self._partitions)

    def _fetch(self, timeout_s: float) -> None:
        # librdkafka waits until it has the requested number of messages.
        messages: list[Any] = self._consumer.consume(MESSAGES_MAX if timeout_s == 0 else 1, timeout_s)
        for (is_record, topic, partition, timestamp_type), those in groupby(messages, _kind):
            where = TopicPartition(topic, partition)
            if is_record:
                self._found.append(MessageRecords(where, timestamp_type, list(those)))
                continue
            for message in those:
                if (event := self._event_of(where, message.error(), message.offset())) is not None:
                    self._found.append(event)

    def _event_of(
        self, where: TopicPartition, error: confluent_kafka.KafkaError, offset: int
    ) -> EndOfPartition | ReadFailure | ClientError | None:
        """Converts the error in a message. Only warns of one that librdkafka retries, and then returns None."""
        code, codes = error.code(), self._library.KafkaError
        if code == codes._PARTITION_EOF:
            return self._end_at(where, offset)
        if code == codes.TOPIC_AUTHORIZATION_FAILED:
            return ReadFailure(where, FailureKind.DENIED, str(self._to_refusal(error, where.topic)))
        if is_refusal(error):
            return self._to_refusal(error, where.topic)
        if error.fatal():
            return ClientError(escape(error.str()))
        if code == codes._BAD_MSG:
            return ReadFailure(where, FailureKind.CORRUPT, text_of(error))
        if code == codes._AUTO_OFFSET_RESET:
            return ReadFailure(where, FailureKind.STOPPED, text_of(error))
        warn_of_error(error)
        return None

    def _end_at(self, where: TopicPartition, offset: int) -> EndOfPartition:
        _, high_watermark = self._consumer.get_watermark_offsets(self._library.TopicPartition(*where), cached=True)
        return EndOfPartition(where, offset, high_watermark)

    def _to_refusal(self, error: confluent_kafka.KafkaError, topic: str | None = None) -> ReadRefusedError:
        """Converts a librdkafka error. If a permission is missing, the message of the result names it."""
        return ReadRefusedError(error.code(), escape(text_of(error)), "read", topic=topic, group=self._group)

    def _on_error(self, error: confluent_kafka.KafkaError) -> None:
        """librdkafka's callback for connection errors."""
        if is_refusal(error):
            self._refusal = self._to_refusal(error)
        else:
            warn_of_error(error)

    def _on_change(self, _: object, partitions: Sequence[confluent_kafka.TopicPartition]) -> None:
        self._assigned = set()
        for each in partitions:
            self._at_end.pop(TopicPartition(each.topic, each.partition), None)


def _kind(message: Any) -> tuple[bool, str, int, int]:
    return message.error() is None, message.topic(), message.partition(), message.timestamp()[0]
