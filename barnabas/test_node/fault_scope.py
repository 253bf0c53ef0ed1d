"""Limits a fault to the part of a request that names a group, a topic or a partition.

A request is a tree: groups contain topics, and topics contain partitions. `Scope` divides that tree into the part
that matches the fault, and the rest. The API's ordinary handler gets the rest. The errors for the matching part are
then added to the handler's response.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, Final, Literal, NamedTuple

from msgspec.structs import replace

from barnabas.test_node.activity import with_session_partitions
from barnabas.test_node.errors import InvalidRequestError
from barnabas.testing.messages import Fault
from broker.api.handlers.context import HandlerResult, NodeServices, RequestContext
from broker.api.handlers.errors import repeat_error
from broker.environment.deferred import Deferred, then
from broker.metadata.encoded import EncodedResponse
from broker.network.server.outcome import CloseConnectionError
from protocol import apis
from protocol.apis import APIS, request_class, response_class
from protocol.errors import ErrorCode
from protocol.schema import Message, decode

Kind = Literal["group", "topic", "partition"]


class _Level(NamedTuple):
    """One level of a request's tree: what its items are, and the fields that list them in requests and responses."""

    kind: Kind
    request_field: str
    response_field: str


class _Parts(NamedTuple):
    matching: Any
    """A copy of the request or item that has only the matching part, or None if nothing matches."""
    rest: Any


def _partitions(topics: str = "topics", results: str = "topics", partitions: str = "partitions") -> list[_Level]:
    return [_Level("topic", topics, results), _Level("partition", partitions, "partitions")]


_OFFSET_FETCH_TOPICS: Final = _partitions(partitions="partition_indexes")
_LEVELS: Final[dict[int, list[_Level]]] = {
    apis.PRODUCE: [
        _Level("topic", "topic_data", "responses"),
        _Level("partition", "partition_data", "partition_responses"),
    ],
    apis.FETCH: _partitions(results="responses"),
    apis.LIST_OFFSETS: _partitions(),
    apis.METADATA: [_Level("topic", "topics", "topics")],
    apis.OFFSET_COMMIT: _partitions(),
    apis.OFFSET_FETCH: [_Level("group", "groups", "groups"), *_OFFSET_FETCH_TOPICS],
    apis.FIND_COORDINATOR: [_Level("group", "coordinator_keys", "coordinators")],
    apis.DESCRIBE_GROUPS: [_Level("group", "groups", "groups")],
    apis.CREATE_TOPICS: [_Level("topic", "topics", "topics")],
    apis.DELETE_TOPICS: [_Level("topic", "topics", "responses")],
    apis.DELETE_RECORDS: _partitions(),
    apis.OFFSET_FOR_LEADER_EPOCH: _partitions(),
    apis.TXN_OFFSET_COMMIT: _partitions(),
    apis.CREATE_PARTITIONS: [_Level("topic", "topics", "results")],
    apis.DELETE_GROUPS: [_Level("group", "groups_names", "results")],
    apis.OFFSET_DELETE: _partitions(),
    apis.CONSUMER_GROUP_DESCRIBE: [_Level("group", "group_ids", "groups")],
    apis.SHARE_ACKNOWLEDGE: _partitions(results="responses"),
}
_OLD_LEVELS: Final[dict[int, tuple[int, list[_Level]]]] = {
    apis.OFFSET_FETCH: (8, _OFFSET_FETCH_TOPICS),
    apis.FIND_COORDINATOR: (4, []),
    apis.DELETE_TOPICS: (6, [_Level("topic", "topic_names", "responses")]),
}
"""For the APIs whose layout has changed: the first version with the present layout, and the levels before it."""
_NAME_FIELDS: Final[dict[Kind, tuple[str, ...]]] = {
    "group": ("group_id", "key"),
    "topic": ("name", "topic"),
    "partition": ("partition_index", "partition", "index"),
}
_NO_VALUES: Final = {
    **dict.fromkeys(("base_offset", "high_watermark", "low_watermark", "committed_offset", "node_id", "port"), -1),
    "records": b"",
}
"""The values of a failed item's other fields."""


def _supports(api_key: int, kind: Kind) -> bool:
    has_level = any(level.kind == kind for level in _LEVELS.get(api_key, ()))
    return has_level or (kind == "group" and "group_id" in request_class(api_key).__struct_fields__)


class Scope:
    def __init__(self, fault: Fault, api_key: int, services: NodeServices) -> None:
        """Raises InvalidRequestError if the API's requests cannot be selected by what the fault names."""
        given: dict[Kind, object] = {"group": fault.group, "topic": fault.topic, "partition": fault.partition}
        self._wanted = {kind: name for kind, name in given.items() if name is not None}
        self._api_key = api_key
        self._services = services
        for kind in self._wanted:
            if not _supports(api_key, kind):
                others = "".join(f"{each}= or " for each in given if _supports(api_key, each))
                raise InvalidRequestError(f"a fault of {APIS[api_key].name} takes no {kind}=; use {others}client_id=")

    def covers(self, topic: str, partition: int) -> bool:
        return self._wanted.get("topic", topic) == topic and self._wanted.get("partition", partition) == partition

    def matches(self, request: Any, version: int) -> bool:
        """Whether the fault applies to any part of the request."""
        if request is None or getattr(request, "key_type", None):  # FindCoordinator also finds transactional ids.
            return False
        levels = self._levels(version)
        is_group_on_top = "group" in self._wanted and not any(level.kind == "group" for level in levels)
        if is_group_on_top and self._name("group", request) != self._wanted["group"]:
            return False
        return not levels or self._split(self._complete(request), levels).matching is not None

    def is_whole_request(self, version: int) -> bool:
        """Whether a matching request fails as a whole, because it belongs to a single group."""
        return not self._levels(version)

    def fail_part(
        self, handle: Callable[[Any, Any], HandlerResult], code: ErrorCode, message: str
    ) -> Callable[[Any, RequestContext], Coroutine[Any, Any, Any]]:
        """Returns a handler that fails the matching part of a request, and passes the rest to `handle`."""
        error = {**_NO_VALUES, "error_code": int(code), "error_message": message}

        async def handle_rest(request: Any, context: RequestContext) -> Any:
            version, levels = context.api_version, self._levels(context.api_version)
            matching, rest = self._split(self._complete(request), levels)
            failures = response_class(self._api_key)()
            if matching is not None:
                request_path = ".".join(level.request_field for level in levels)
                response_path = ".".join(level.response_field for level in levels)
                repeat_error(request_path, response_path, version, matching, failures, error)

            def add_failures(response: Any) -> Message:
                if response is None:  # As in Kafka, a producer with acks=0 learns of errors in this way.
                    raise CloseConnectionError(message)
                if isinstance(response, EncodedResponse):
                    response = decode(type(failures), version, response.body)
                return self._merge(response, failures, levels)

            # A fetch changes no data, and its session must keep the partitions that fail.
            result: Any = handle(request if self._api_key == apis.FETCH else rest, context)
            if isinstance(result, Coroutine):
                result = await result
            if isinstance(result, Deferred):
                result = result.as_future()
            return then(result, add_failures) if isinstance(result, asyncio.Future) else add_failures(result)

        return handle_rest

    def _levels(self, version: int) -> list[_Level]:
        """Returns the levels of a request's tree, down to the one whose items fail."""
        since_version, old_levels = _OLD_LEVELS.get(self._api_key, (0, []))
        levels = _LEVELS.get(self._api_key, []) if version >= since_version else old_levels
        return [level for level in levels if level.kind == "group"] if self._wanted.keys() == {"group"} else levels

    def _complete(self, request: Any) -> Any:
        return with_session_partitions(request, self._services) if self._api_key == apis.FETCH else request

    def _split(self, parent: Any, levels: list[_Level]) -> _Parts:
        level, inner = levels[0], levels[1:]
        items = getattr(parent, level.request_field)
        matching, rest = [], []
        for item in items or ():
            if level.kind in self._wanted and self._name(level.kind, item) != self._wanted[level.kind]:
                rest.append(item)
            elif not inner:
                matching.append(item)
            elif (parts := self._split(item, inner)).matching is None:
                rest.append(item)
            else:
                matching.append(parts.matching)
                # The handler must not create or report a topic whose partitions all fail.
                rest += [parts.rest] if getattr(parts.rest, inner[0].request_field) else []
        if not matching:
            return _Parts(None, parent)
        return _Parts(*(replace(parent, **{level.request_field: each}) for each in (matching, rest)))

    def _merge(self, response: Any, failures: Any, levels: list[_Level]) -> Message:
        """Returns the response with the failed items. They replace any items of the same name."""
        level, inner = levels[0], levels[1:]
        items = list(getattr(response, level.response_field))
        for failed in getattr(failures, level.response_field):
            name = self._name(level.kind, failed)
            same = [index for index, each in enumerate(items) if self._name(level.kind, each) == name]
            for index in same:
                items[index] = self._merge(items[index], failed, inner) if inner else failed
            if not same:
                items.append(failed)
        merged: Message = replace(response, **{level.response_field: items})
        return merged

    def _name(self, kind: Kind, item: Any) -> object:
        """Returns the id of a group, the name of a topic, or the number of a partition."""
        if not isinstance(item, Message):
            return item
        name = next((getattr(item, field) for field in _NAME_FIELDS[kind] if hasattr(item, field)), None)
        if kind == "topic" and not name:
            return self._services.metadata.topic_name(item.topic_id) or item.topic_id  # type: ignore[attr-defined]
        return name
