"""Creates, writes and finishes the copies."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from functools import partial
from itertools import batched
from typing import Final

import msgspec

from admin.migration.cluster import CHANGE_CHECK_S, ProgressTimeout, TopicChangedError
from admin.migration.fetcher import Fetcher
from client.client import ANYONE
from client.configs import TOPIC, Resource, alter_many_configs, describe_broker_configs, describe_configs
from client.errors import ClientError, RefusedError, UnreachableError, UnsupportedApiError
from client.private_calls import call_broker
from client.topics import add_partitions, delete_topic_with_id
from common.listing import some_of
from config.migration import SOURCE_KEY
from protocol.errors import ErrorCode
from protocol.extensions.migration_call import (
    CONDITION_FAILED,
    CONDITION_KEY,
    MIGRATION_LEVEL,
    AppendToCopies,
    CopyAppend,
    CopyReply,
    CopyResult,
    TopicCondition,
)
from protocol.ids import TopicPartition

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


class Destination(Fetcher):
    """The client must have the id `MIGRATION_CLIENT_ID`."""

    def check_support(self) -> None:
        """Raises ClientError unless all nodes protect unfinished copies, and the login may write them."""
        self.client.retry(lambda: self._call(ANYONE, []))

    def read_broker_setting(self, key: str) -> str:
        def attempt() -> str:
            broker = min(self.client.view().nodes)
            (entry,) = describe_broker_configs(self.client, [broker], keys=[key])[broker]
            return entry.value or ""

        return self.client.retry(attempt)

    def add_partitions(self, totals: Mapping[str, int]) -> None:
        outcomes = self.client.map_outcomes(lambda name: add_partitions(self.client, {name: totals[name]}), totals)
        for name, error in outcomes.items():
            if isinstance(error, RefusedError) and len(self.list_partitions([name])) >= totals[name]:
                raise TopicChangedError(f"{name} has got partitions here meanwhile")
            if error is not None:
                raise error

    def change_settings(
        self,
        changes: Mapping[str, Mapping[str, str | None]],
        expected: Mapping[str, dict[str, str | None]] | None = None,
    ) -> None:
        """Changes each topic only if it still has its id, its marker, and the `expected` settings.

        Raises TopicChangedError otherwise.
        """
        edits = {}
        for name, settings in changes.items():
            condition = TopicCondition(self.topic_ids[name], {} if expected is None else expected[name])
            edits[Resource(TOPIC, name)] = {**settings, CONDITION_KEY: msgspec.json.encode(condition).decode()}
        if refused := alter_many_configs(self.client, edits):
            resource, error = next(iter(refused.items()))
            if error.code == CONDITION_FAILED:
                raise TopicChangedError(f"{resource.name} was finished or changed here meanwhile")
            raise error

    def delete_copy(self, name: str) -> None:
        """Deletes an unfinished copy. The controller refuses if it has been finished meanwhile."""
        try:
            delete_topic_with_id(self.client, self.topic_ids[name])
        except RefusedError as error:
            if error.code in (CONDITION_FAILED, ErrorCode.UNKNOWN_TOPIC_ID):
                raise TopicChangedError(f"{name} was finished or deleted here meanwhile") from None
            raise

    def make_writable(self, names: Collection[str]) -> None:
        """Removes the markers, and waits until every running broker knows."""
        client = self.client
        self.change_settings({name: {SOURCE_KEY: None} for name in names})
        timeout = ProgressTimeout(client)

        def is_behind(broker: int) -> bool:
            with client.timeout(5):
                return bool(self._find_marked(names, broker))

        while behind := [
            broker for broker, is_it in client.map_successes(is_behind, client.view().nodes).items() if is_it
        ]:
            timeout.wait(f"the topics are still read-only at broker {some_of(behind)}")

    def require_unfinished(self, names: Collection[str]) -> None:
        """Raises TopicChangedError if one of the copies has lost its marker."""
        if unmarked := sorted({*names} - self._find_marked(names)):
            raise TopicChangedError(f"{some_of(unmarked)} was finished or deleted here meanwhile")

    def _find_marked(self, names: Collection[str], broker: int = ANYONE) -> set[str]:
        resources = [Resource(TOPIC, name) for name in names]
        found = describe_configs(self.client, resources, keys=[SOURCE_KEY], to=broker, skips_deleted=True)
        return {resource.name for resource, entries in found.items() if entries}

    def append(self, appends: Mapping[TopicPartition, CopyAppend]) -> dict[TopicPartition, CopyResult]:
        """Makes one attempt at each partition's leader. The errors in the results may pass; others are raised."""
        results = dict.fromkeys(appends, CopyResult(ErrorCode.NOT_LEADER_OR_FOLLOWER, "it has no leader"))
        calls = [
            (leader, batch)
            for leader, partitions in self.group_by_leader(appends).items()
            for batch in batched(partitions, APPENDS_PER_CALL, strict=False)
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
                if timeout.waited_s >= CHANGE_CHECK_S:
                    self.require_unfinished({each.topic for each in failed})
                self.wait(timeout, describe_failure(failed[0], results[failed[0]]), failed)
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
        call = AppendToCopies(appends, self.client.request_timeout_ms // 3)
        try:
            reply = call_broker(self.client, call, CopyReply, node, operation="cluster-action")
        except UnsupportedApiError:
            raise ClientError(f"The destination runs Apache Kafka or an older release. {_UPGRADE}") from None
        outdated = sorted(node_id for node_id, level in reply.levels.items() if level < MIGRATION_LEVEL)
        if older := reply.unsupported_nodes or outdated:
            raise ClientError(
                f"Node {some_of(older)} runs Apache Kafka or an older release, or has never started. {_UPGRADE}"
            )
        if not reply.levels:
            raise ClientError(f"The destination runs an older release. {_UPGRADE}")
        return reply.results


def describe_failure(partition: TopicPartition, result: CopyResult) -> str:
    return f"cannot write {partition}: {RefusedError(result.error_code, result.error_message)}"
