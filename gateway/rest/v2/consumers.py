"""The API v2 calls for consumer instances: create, delete, subscribe, assign, seek and commit.

These rules decide where a consumer starts or continues to read:

- If a partition is created after the consumer has subscribed, the consumer reads it from the start.
- With `read_committed`, both `latest` and `positions/end` mean the last stable offset. So the consumer starts before
  any open transaction, and receives all of that transaction's records once the transaction commits.
- After an unclean leader election, the consumer rewinds to the offset at which the new leader's log diverges, as Java's
  consumer does. With `auto.offset.reset=none` it gets an error instead, and must seek.
"""

from __future__ import annotations

import asyncio
import uuid
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Annotated, Any, Final
from urllib.parse import quote

import msgspec

from client.addresses import Address
from client.consumer.consumer import Consumer, ConsumerSettings
from client.consumer.fetch_buffer import MemoryBudget
from client.errors import ClientError
from gateway.http.api import NO_CONTENT, ApiError, Handler, Request, Response, decode_json
from gateway.rest import errors
from gateway.rest.callers import Body, Caller, Callers
from gateway.rest.formats import BINARY, FORMATS, SCHEMA_TYPES
from gateway.rest.instances import JOINING_S, Instance, InstanceKey, Instances, PollSettings
from gateway.rest.settings import RESETS, TRUTHS, ProxySettings, word
from gateway.rest.times import milliseconds_of
from gateway.rest.v2.records import records
from protocol.constants import EARLIEST, LATEST
from protocol.ids import TopicPartition
from protocol.patterns.pattern import compile_pattern
from protocol.patterns.syntax import PatternError
from protocol.topic_names import topic_name_problem

NAME_CHARACTERS_MAX: Final = 1000
METADATA_CHARACTERS_MAX: Final = 8000
KEPT_BYTES_MAX: Final = 12 << 20
"""The maximum size of the fetched records that are buffered between requests, summed over all consumer instances."""
LISTED_MAX: Final = 10_000
Listed = msgspec.Meta(max_length=LISTED_MAX)
MinBytes = Annotated[int, msgspec.Meta(ge=-1)]
Timeout = Annotated[int, msgspec.Meta(ge=0)]


class _Creation(Body):
    id: str | None = None
    name: str | None = None
    format: str | None = None
    reset: str | None = msgspec.field(default=None, name="auto.offset.reset")
    auto_commit: str | bool | None = msgspec.field(default=None, name="auto.commit.enable")
    kafka_auto_commit: str | bool | None = msgspec.field(default=None, name="enable.auto.commit")
    """The option `enable.auto.commit`, which is Kafka's name for the REST option `auto.commit.enable`.

    Both names are accepted. If Kafka's name were ignored, the consumer could commit offsets although the user has
    turned that off.
    """
    min_bytes: MinBytes | None = msgspec.field(default=None, name="fetch.min.bytes")
    timeout_ms: Timeout | None = msgspec.field(default=None, name="consumer.request.timeout.ms")
    # Confluent's proxy has a second name for each of the two.
    other_min_bytes: MinBytes | None = msgspec.field(default=None, name="responseMinBytes")
    other_timeout_ms: Timeout | None = msgspec.field(default=None, name="requestWaitMs")
    refresh_ms: int | None = msgspec.field(default=None, name="topic.metadata.refresh.interval.ms")
    """A Karapace option that is accepted for compatibility, and has no effect."""


class _Subscription(Body):
    topics: Annotated[list[str], Listed] | None = None
    topic_pattern: str | None = None


class _Partition(Body):
    topic: str
    partition: Annotated[int, msgspec.Meta(ge=0, lt=2**31)]

    @property
    def place(self) -> TopicPartition:
        return TopicPartition(_check_topic(self.topic), self.partition)


class _Offset(_Partition):
    offset: Annotated[int, msgspec.Meta(ge=-1, lt=2**63 - 1)]
    metadata: Annotated[str, msgspec.Meta(max_length=METADATA_CHARACTERS_MAX)] | None = None


class _Time(_Partition):
    timestamp: str | int
    metadata: str | None = None


class _Partitions(Body):
    partitions: Annotated[list[_Partition], Listed]


class _Offsets(Body):
    offsets: Annotated[list[_Offset], Listed] | None = None


class _Positions(_Offsets):
    timestamps: Annotated[list[_Time], Listed] | None = None


class ConsumerCalls:
    def __init__(self, callers: Callers, addresses: Sequence[Address], settings: ProxySettings) -> None:
        self.instances = Instances(settings)
        self._callers = callers
        self._addresses = addresses
        self._budget = MemoryBudget(KEPT_BYTES_MAX)
        self._settings = settings

    def table(self) -> list[tuple[str, str, Handler]]:
        of_instance: tuple[tuple[str, str, Callable[[Request, Caller, Instance], Awaitable[Any]]], ...] = (
            ("DELETE", "", _delete),
            ("GET", "/records", partial(records, bytes_max=self._settings.request_max_bytes)),
            *((method, path, _as_job(prepare)) for method, path, prepare in _JOBS),
        )
        return [
            ("POST", "/consumers/{group}", self._create),
            *(
                (method, f"/consumers/{{group}}/instances/{{instance}}{path}", self._with_instance(handler))
                for method, path, handler in of_instance
            ),
        ]

    def _with_instance(self, handler: Callable[[Request, Caller, Instance], Awaitable[Any]]) -> Handler:
        async def handle(request: Request) -> Any:
            caller = await self._callers.of(request)
            instance = self.instances.get(InstanceKey(caller.owner, request.names["group"], request.names["instance"]))
            instance.touch(caller.user.settings)
            return await handler(request, caller, instance)

        return handle

    async def _create(self, request: Request) -> dict[str, str]:
        caller, body = await self._callers.of(request), await request.body()
        fields = decode_json(body, _Creation) if body.strip() else _Creation()
        name = InstanceKey(
            caller.owner, request.names["group"], fields.name or fields.id or f"rest-consumer-{uuid.uuid4()}"
        )
        if max(len(name.group), len(name.instance)) > NAME_CHARACTERS_MAX:
            problem = f"The names of a group and of a consumer can have {NAME_CHARACTERS_MAX} characters"
            raise ApiError(errors.INVALID_CONSUMER_CONFIG, problem)
        try:
            settings, reading = self._consumer_settings(name.group, fields), self._poll_settings(fields)
        except ClientError as error:
            raise ApiError(errors.INVALID_CONSUMER_CONFIG, f"Invalid consumer configuration: {error}") from None
        if reading.format in SCHEMA_TYPES:
            _ = caller.subjects  # It refuses if there is no registry.
        of_client = caller.user.settings._replace(client_id=name.instance)
        self.instances.create(name, Consumer(self._addresses, of_client, settings, self._budget), reading)
        path = f"/consumers/{quote(name.group, safe='')}/instances/{quote(name.instance, safe='')}"
        return {"instance_id": name.instance, "base_uri": self._callers.base_url(request) + path}

    def _consumer_settings(self, group: str, fields: _Creation) -> ConsumerSettings:
        defaults = self._settings
        given = fields.kafka_auto_commit if fields.auto_commit is None else fields.auto_commit
        commits = defaults.auto_commit if given is None else word("auto.commit.enable", str(given), TRUTHS)
        return ConsumerSettings(
            group,
            word("auto.offset.reset", fields.reset or defaults.auto_offset_reset, RESETS),
            defaults.auto_commit_interval_ms / 1000 if commits else None,
            defaults.reads_committed,
            defaults.session_timeout_ms,
            defaults.heartbeat_interval_ms / 1000,
        )

    def _poll_settings(self, fields: _Creation) -> PollSettings:
        return PollSettings(
            word("format", fields.format or BINARY, {each: each for each in FORMATS}),
            _first(fields.timeout_ms, fields.other_timeout_ms, self._settings.request_timeout_ms),
            _first(fields.min_bytes, fields.other_min_bytes, self._settings.fetch_min_bytes),
        )


def _first(*values: int | None) -> int:
    return next(each for each in values if each is not None)


async def _delete(request: Request, caller: Caller, instance: Instance) -> Response:
    instance.end()
    with suppress(TimeoutError):  # It ends once its group lets it.
        async with asyncio.timeout(JOINING_S):
            await asyncio.wrap_future(instance.ended)
    return NO_CONTENT


Job = Callable[[Consumer], Any]


def _as_job(prepare: Callable[[bytes], Job]) -> Callable[[Request, Caller, Instance], Awaitable[Any]]:
    """Builds a request handler that runs an operation, such as a commit, on the request's consumer instance.

    `prepare` takes the request body, and returns the function to call with the consumer.
    """

    async def handle(request: Request, caller: Caller, instance: Instance) -> Any:
        response = await instance.do(prepare(await request.body()))
        return NO_CONTENT if response is None else response

    return handle


def _check_topic(topic: str) -> str:
    if problem := topic_name_problem(topic):
        raise ApiError(errors.UNPROCESSABLE, problem)
    return topic


def _subscribe(body: bytes) -> Job:
    fields = decode_json(body, _Subscription)
    if fields.topic_pattern is None:
        if fields.topics is None:
            raise ApiError(errors.UNPROCESSABLE, "A subscription needs topics or topic_pattern")
        topics = list(map(_check_topic, fields.topics))
        return lambda consumer: consumer.subscribe(topics)
    if fields.topics:
        raise ApiError(errors.ILLEGAL_STATE, "A subscription has either topics or topic_pattern")
    try:
        pattern = compile_pattern(fields.topic_pattern)
    except PatternError as error:
        raise ApiError(errors.UNPROCESSABLE, f"topic_pattern cannot be used: {error}") from None
    return lambda consumer: consumer.subscribe((), pattern.fullmatch)


def _places(body: bytes) -> list[TopicPartition]:
    return [each.place for each in decode_json(body, _Partitions).partitions]


def _assign(body: bytes) -> Job:
    partitions = _places(body)
    return lambda consumer: consumer.assign(partitions)


def _assignment(consumer: Consumer) -> dict[str, Any]:
    return {"partitions": [each._asdict() for each in consumer.assignment()]}


def _seek(body: bytes) -> Job:
    fields = decode_json(body, _Positions)
    offsets = {each.place: each.offset for each in fields.offsets or ()}
    times = {each.place: milliseconds_of(each.timestamp) for each in fields.timestamps or ()}
    if min(offsets.values(), default=0) < 0:
        raise ApiError(errors.UNPROCESSABLE, "A position cannot be negative")
    return lambda consumer: consumer.seek(offsets, times)


def _seek_to(place: int, body: bytes) -> Job:
    partitions = _places(body) if body.strip() else []
    return lambda consumer: consumer.seek({}, dict.fromkeys(partitions or consumer.assignment(), place))


def _commit(body: bytes) -> Job:
    """Returns a function that makes a consumer commit the offsets in a request body.

    The body has the offsets of the last processed records, so the function commits each offset plus one.
    """
    given = decode_json(body, _Offsets).offsets if body.strip() else None
    offsets = None if given is None else {each.place: each.offset + 1 for each in given}
    metadata = {each.place: each.metadata for each in given or () if each.metadata}

    def commit(consumer: Consumer) -> list[object]:
        consumer.commit(offsets, metadata)
        return []  # As in Confluent's proxy.

    return commit


def _get_offsets(body: bytes) -> Job:
    wanted = _places(body) if body.strip() else None

    def ask(consumer: Consumer) -> dict[str, Any]:
        stored = consumer.committed()
        partitions = [each for each in (sorted(stored) if wanted is None else wanted) if each in stored]
        return {
            "offsets": [
                {**each._asdict(), "offset": stored[each].offset, "metadata": stored[each].metadata}
                for each in partitions
            ]
        }

    return ask


_JOBS: Final[tuple[tuple[str, str, Callable[[bytes], Job]], ...]] = (
    ("POST", "/subscription", _subscribe),
    ("GET", "/subscription", lambda body: lambda consumer: {"topics": consumer.subscription()}),
    ("DELETE", "/subscription", lambda body: Consumer.unsubscribe),
    ("POST", "/assignments", _assign),
    ("GET", "/assignments", lambda body: _assignment),
    ("POST", "/positions", _seek),
    ("POST", "/positions/beginning", lambda body: _seek_to(EARLIEST, body)),
    ("POST", "/positions/end", lambda body: _seek_to(LATEST, body)),
    ("POST", "/offsets", _commit),
    ("GET", "/offsets", _get_offsets),
)
