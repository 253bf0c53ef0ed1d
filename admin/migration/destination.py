"""Creates, writes and finishes the copies."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from functools import partial
from typing import Final

import msgspec

from admin.migration.cluster import Cluster, ProgressTimeout
from client.client import ANYONE, Client
from client.configs import TOPIC, Resource, alter_configs, describe_configs
from client.errors import ClientError, RefusedError, UnreachableError, UnsupportedApiError, check
from client.topics import NewTopic, Topic, add_partitions, all_topics, create_topics, delete_topic_with_id
from common.listing import some_of
from config.migration import SOURCE_KEY
from protocol.errors import ErrorCode
from protocol.extensions.backup_api import BarnabasBackupRequest, BarnabasBackupResponse
from protocol.extensions.migration_call import AppendToCopies, CopyAppend, CopyReply, CopyResult
from protocol.extensions.serialization import to_msgpack
from protocol.ids import TopicPartition, Uuid

APPENDS_PER_CALL: Final = 5000
_PASSING: Final = frozenset(
    {
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.NETWORK_EXCEPTION,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.OFFSET_OUT_OF_RANGE,  # An earlier attempt, or another copier, has appended the batches.
        ErrorCode.POLICY_VIOLATION,  # The leader may not know the topic's setting yet.
    }
)
_UPGRADE: Final = "Every node of the destination must run this release of Barnabas, or a later one"


class Destination(Cluster):
    """The client must have the id `MIGRATION_CLIENT_ID`."""

    def __init__(self, client: Client) -> None:
        super().__init__(client)
        self.topic_ids: dict[str, Uuid] = {}

    def check_support(self) -> None:
        """Raises ClientError unless all nodes protect unfinished copies, and the login may write them."""
        self.client.retry(lambda: self._call(ANYONE, []))

    def list_topics(self) -> dict[str, Topic]:
        return {each.name: each for each in all_topics(self.client)}

    def create(self, topics: Sequence[NewTopic]) -> dict[str, RefusedError]:
        return create_topics(self.client, topics)

    def add_partitions(self, totals: Mapping[str, int]) -> None:
        self.client.map_by_key(lambda name: add_partitions(self.client, {name: totals[name]}), totals)

    def change_settings(self, changes: Mapping[str, Mapping[str, str]]) -> None:
        self.client.map_by_key(lambda name: alter_configs(self.client, Resource(TOPIC, name), changes[name]), changes)

    def delete_copy(self, name: str) -> None:
        """Deletes an unfinished copy. Raises ClientError if it has been finished or replaced meanwhile."""
        self.read_ends([TopicPartition(name, 0)])
        try:
            delete_topic_with_id(self.client, self.topic_ids[name])
        except RefusedError as error:
            if error.code != ErrorCode.UNKNOWN_TOPIC_ID:  # The response to an earlier attempt was lost.
                raise

    def make_writable(self, names: Collection[str]) -> None:
        """Removes the setting of unfinished copies, and waits until every running broker knows."""
        client = self.client
        client.map_by_key(lambda name: alter_configs(client, Resource(TOPIC, name), {}, [SOURCE_KEY]), names)
        resources, timeout = [Resource(TOPIC, name) for name in names], ProgressTimeout(client)

        def is_behind(broker: int) -> bool:
            with client.timeout(5):
                return any(describe_configs(client, resources, keys=[SOURCE_KEY], to=broker).values())

        while behind := [
            broker for broker, is_it in client.map_successes(is_behind, client.view().nodes).items() if is_it
        ]:
            timeout.wait(f"the topics are still read-only at broker {some_of(behind)}")

    def append(self, appends: Mapping[TopicPartition, CopyAppend]) -> dict[TopicPartition, CopyResult]:
        """Makes one attempt at each partition's leader. The errors in the results may pass; others are raised."""
        results = dict.fromkeys(appends, CopyResult(ErrorCode.NOT_LEADER_OR_FOLLOWER, "it has no leader"))
        calls = [
            (leader, tuple(partitions[start : start + APPENDS_PER_CALL]))
            for leader, partitions in self.group_by_leader(appends).items()
            for start in range(0, len(partitions), APPENDS_PER_CALL)
        ]
        for call, some in zip(calls, self.client.map(partial(self._append_at, appends), calls), strict=True):
            results.update(zip(call[1], some, strict=True))
        for partition, result in results.items():
            if result.error_code:
                self.forget_leader(partition)
                if result.error_code not in _PASSING:
                    raise ClientError(describe_failure(partition, result))
        return results

    def read_ends(self, partitions: Collection[TopicPartition]) -> dict[TopicPartition, CopyResult]:
        """Returns the offsets of unfinished copies, once everything in their logs is committed."""
        found: dict[TopicPartition, CopyResult] = {}
        timeout = ProgressTimeout(self.client)
        while missing := [each for each in partitions if each not in found]:
            results = self.append({each: CopyAppend(self.topic_ids[each.topic], each.partition) for each in missing})
            found |= {key: each for key, each in results.items() if not each.error_code}
            if failed := [key for key in missing if key not in found]:
                if len(failed) < len(missing):
                    timeout.reset()
                timeout.wait(describe_failure(failed[0], results[failed[0]]))
        return found

    def _append_at(
        self, appends: Mapping[TopicPartition, CopyAppend], call: tuple[int, Sequence[TopicPartition]]
    ) -> list[CopyResult]:
        leader, partitions = call
        try:
            return self._call(leader, [appends[each] for each in partitions])
        except UnreachableError as error:
            return [CopyResult(ErrorCode.NETWORK_EXCEPTION, str(error))] * len(partitions)

    def _call(self, node: int, appends: list[CopyAppend]) -> list[CopyResult]:
        request = BarnabasBackupRequest(call=to_msgpack(AppendToCopies(appends, self.client.request_timeout_ms // 3)))
        try:
            response = self.client.ask(request, BarnabasBackupResponse, node)
        except UnsupportedApiError:
            raise ClientError(f"The destination runs Apache Kafka or an older release. {_UPGRADE}") from None
        check(response.error_code, operation="cluster-action")
        reply = msgspec.msgpack.decode(response.reply, type=CopyReply)
        if reply.unsupported_nodes:
            raise ClientError(
                f"Node {some_of(reply.unsupported_nodes)} runs Apache Kafka or an older release, or has never "
                f"started. {_UPGRADE}"
            )
        return reply.results


def describe_failure(partition: TopicPartition, result: CopyResult) -> str:
    return f"cannot write {partition}: {RefusedError(result.error_code, result.error_message)}"
