"""Converts between the messages of the share coordinator's five APIs and the internal call and result objects.

All five APIs have the same structure: a group id, and partitions grouped by topic. They differ only in the fields of
each partition's entry. Those fields have the same names as the fields of the call and result classes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from broker.coordinator.share_state.stored_state import batches_of, listed_as
from broker.coordinator.share_state.values import (
    Call,
    Delete,
    Initialize,
    Read,
    ReadSummary,
    SharePartitionKey,
    StateResult,
    Write,
)
from protocol.apis import request_class, response_class
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.schema import Message


class _MessageFormat(NamedTuple):
    api_key: int
    name: str
    """The prefix of the class names for topic entries. The request and the response each have such a class.

    For example, "ReadState" gives `ReadStateData` for the request and `ReadStateResult` for the response.
    """
    response_fields: tuple[str, ...] = ()
    """The numeric fields of `StateResult` that the API's response carries."""


_FORMS: Final[Mapping[type[Call], _MessageFormat]] = {
    Initialize: _MessageFormat(83, "InitializeState"),
    Read: _MessageFormat(84, "ReadState", ("state_epoch", "start_offset")),
    Write: _MessageFormat(85, "WriteState"),
    Delete: _MessageFormat(86, "DeleteState"),
    ReadSummary: _MessageFormat(
        87, "ReadStateSummary", ("state_epoch", "leader_epoch", "start_offset", "delivery_complete_count")
    ),
}
_KINDS: Final[Mapping[int, Any]] = {form.api_key: kind for kind, form in _FORMS.items()}


def request_of(kind: type[Call], group_id: str, calls: Mapping[SharePartitionKey, Call]) -> Message:
    form = _FORMS[kind]
    request: Any = request_class(form.api_key)

    def partition(key: SharePartitionKey, call: Call) -> object:
        fields = call._asdict()
        if kind is Write:
            fields["state_batches"] = listed_as(request.StateBatch, fields.pop("batches"))
        return request.PartitionData(partition=key.partition, **fields)

    topics = _by_topic(getattr(request, f"{form.name}Data"), ((key, partition(key, calls[key])) for key in calls))
    made: Message = request(group_id=group_id, topics=topics)
    return made


def calls_in(request: Any) -> list[tuple[SharePartitionKey, Call]]:
    """Splits a request to the share coordinator into one `Call` per partition entry. Returns (share partition, call)
    pairs.

    A share partition may appear more than once, because Apache Kafka batches writes.
    """
    kind = _KINDS[request.SPEC.key]

    def call(partition: Any) -> Any:
        fields = (
            batches_of(partition.state_batches) if name == "batches" else getattr(partition, name)
            for name in kind._fields
        )
        return kind(*fields)

    return [(key, call(each)) for key, each in _partitions(request.group_id, request.topics)]


def response_of(api_key: int, results: Iterable[tuple[SharePartitionKey, StateResult]]) -> Message:
    form = _FORMS[_KINDS[api_key]]
    response: Any = response_class(api_key)

    def partition(key: SharePartitionKey, result: StateResult) -> object:
        fields = {} if result.error else {name: getattr(result, name) for name in form.response_fields}
        if result.batches:
            fields["state_batches"] = listed_as(response.StateBatch, result.batches)
        return response.PartitionResult(
            partition=key.partition, error_code=int(result.error), error_message=result.message, **fields
        )

    topics = _by_topic(getattr(response, f"{form.name}Result"), ((key, partition(key, each)) for key, each in results))
    made: Message = response(results=topics)
    return made


def results_in(group_id: str, response: Any) -> dict[SharePartitionKey, StateResult]:
    form = _FORMS[_KINDS[response.SPEC.key]]
    return {
        key: StateResult(
            ErrorCode(each.error_code),
            each.error_message if each.error_code else None,
            batches=batches_of(getattr(each, "state_batches", ())) or (),
            **{name: getattr(each, name) for name in form.response_fields},
        )
        for key, each in _partitions(group_id, response.results)
    }


def _by_topic(topic_class: Any, partitions: Iterable[tuple[SharePartitionKey, object]]) -> list[object]:
    topics: dict[Uuid, list[object]] = {}
    for key, partition in partitions:
        topics.setdefault(key.topic_id, []).append(partition)
    return [topic_class(topic_id=topic_id, partitions=listed) for topic_id, listed in topics.items()]


def _partitions(group_id: str, topics: Iterable[Any]) -> Iterator[tuple[SharePartitionKey, Any]]:
    for topic in topics:
        for each in topic.partitions:
            yield SharePartitionKey(group_id, topic.topic_id, each.partition), each
