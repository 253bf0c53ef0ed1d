"""Charges requests to client quotas, and computes the throttle time of responses.

The response is sent immediately, and the connection starts no further request until the throttle time is over. The
throttle time is the longest of three delays: one from the byte rate quota, one from the request quota, and one that the
controller sets for a forwarded request. Requests between nodes are exempt.

A Produce request that waits for a sync or for followers is charged before it waits. Otherwise the connection would
start many more requests meanwhile, far beyond the quota.

The request quota limits the time that the event loop spends on a client's requests, so 100 % is one fully busy loop. A
request is timed until its response is ready. Waiting and sending do not count. Decoding time is included, unless the
decoding is spread over several loop iterations (see `LONG_REQUEST_BYTES` in dispatch.py).

`Dispatcher` uses this module only while quotas are set. Counterpart: RequestHandlerHelper, and the throttling of
Produce and Fetch in KafkaApis.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Coroutine, Generator
from functools import cache, partial
from typing import Any, Final

import msgspec

from broker.api.api import TABLE
from broker.api.handlers.context import AnyContext
from broker.environment.counters import RequestStats
from broker.metadata.encoded import EncodedResponse
from broker.network.server.outcome import Parts
from broker.security.origin import quota_client
from broker.security.quotas.client_quotas import Quota
from broker.security.quotas.node_quotas import PERCENT, NodeQuotas
from protocol.apis import PRODUCE, WRITE_TXN_MARKERS, response_class, response_header_version
from protocol.schema import Message, encode

_EXEMPT: Final = {WRITE_TXN_MARKERS, *(api.key for api in TABLE if api.served.broker is None)}
_FIELD: Final = "throttle_time_ms"


class Charges(msgspec.Struct, eq=False):
    """Measures one request's bytes and processing time, and charges them to the client's quotas."""

    _quotas: NodeQuotas
    _monotonic: Callable[[], float]
    _begun_s: float | None
    """When the event loop began its current work on the request; None while the request waits."""
    client: tuple[str, str]
    produced_bytes: int
    is_exempt: bool
    is_charged: bool = False
    _spent_s: float = 0.0
    _throttled_until_s: float | None = None
    """When the throttling for the produced bytes ends; None until they are charged."""

    @property
    def spent_percent(self) -> float:
        """The event loop time that the request has used, in the unit of request quotas: percent of one second.

        For example, 10 ms is 1.0.
        """
        working_s = 0.0 if self._begun_s is None else self._monotonic() - self._begun_s
        return (self._spent_s + working_s) * PERCENT

    def pause(self) -> None:
        """Stops counting the request's processing time, because the request is about to wait."""
        if self._begun_s is not None:
            self._spent_s += self._monotonic() - self._begun_s
            self._begun_s = None

    def resume(self) -> None:
        self._begun_s = self._monotonic()

    async def time[T](self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Runs the coroutine, and adds its running time to the request's processing time. Waiting is not counted."""
        result: T = await _Timed(coroutine, self)
        return result

    @property
    def fetch_max_bytes(self) -> float:
        """The size of the largest fetch response that fits the client's quota.

        A larger response would be throttled every time, so the client would never get any records.
        """
        return math.inf if self.is_exempt else self._quotas.fetch.most_at_once(*self.client)

    def fetched(self, response_size: Callable[[], int]) -> int:
        """Charges a fetch response to the consumer's quotas, and returns the throttle time in ms.

        If the consumer is throttled, it gets no records, so their bytes are not charged.
        """
        quotas, self.is_charged = self._quotas, True
        size = response_size() if quotas.fetch.is_active else 0  # Computing the size is as slow as encoding.
        request_ms = quotas.request.record(*self.client, self.spent_percent)
        bytes_ms = quotas.fetch.record(*self.client, size)
        if not (request_ms or bytes_ms):
            return 0
        quotas.fetch.add(*self.client, -size)
        return self._longest_throttle_ms((quotas.fetch, bytes_ms), (quotas.request, request_ms))

    def delivered(self, size: int) -> int:
        """Charges `size` bytes of records to a share group member's quotas, and returns the throttle time in ms.

        The member gets the records even if it is throttled.
        """
        quotas, self.is_charged = self._quotas, True
        request_ms = quotas.request.record(*self.client, self.spent_percent)
        return self._longest_throttle_ms(
            (quotas.fetch, quotas.fetch.record(*self.client, size)), (quotas.request, request_ms)
        )

    def charge_response(self, reported_ms: int) -> int:
        """Charges the request to the client's quotas, and returns the throttle time in ms.

        `reported_ms` is the throttle time that is already set in the response. If the request was charged before, or is
        exempt from quotas, `reported_ms` is returned unchanged.
        """
        quotas = self._quotas
        if self.is_exempt:
            quotas.record_exempt(self.spent_percent)
            return reported_ms
        if self.is_charged:
            return reported_ms
        request_ms = quotas.request.record(*self.client, self.spent_percent)
        quota, other_ms = (
            (quotas.produce, self._charge_produce()) if self.produced_bytes else (quotas.mutations, reported_ms)
        )
        return (
            self._longest_throttle_ms((quota, other_ms), (quotas.request, request_ms)) if request_ms or other_ms else 0
        )

    def charge_without_response(self) -> int:
        """Charges a Produce request with acks=0, and returns the throttle time in ms. Only the request's size is
        charged, not its processing time.
        """
        self._quotas.record_exempt(self.spent_percent)
        return self._longest_throttle_ms((self._quotas.produce, self._charge_produce()))

    def charge_before_wait(self) -> int:
        """Charges the bytes of a Produce request whose response is delayed, and returns the throttle time in ms."""
        return self._charge_produce() if self.produced_bytes and not self.is_exempt else 0

    def _charge_produce(self) -> int:
        """Charges the produced bytes once, and returns what is left of their throttle time in ms."""
        now_s = self._monotonic()
        if self._throttled_until_s is not None:
            return max(round((self._throttled_until_s - now_s) * 1000), 0)
        throttle_ms = self._quotas.produce.record(*self.client, self.produced_bytes)
        self._throttled_until_s = now_s + throttle_ms / 1000
        return throttle_ms

    def _longest_throttle_ms(self, *pauses: tuple[Quota, int]) -> int:
        """Returns the longest throttle time among `pauses`, which are (quota, time in ms) pairs.

        The throttling is recorded only in the quota with the longest time.
        """
        quota, throttle_ms = max(pauses, key=lambda pause: pause[1])
        if throttle_ms:
            quota.throttled(*self.client, throttle_ms)
        return throttle_ms


def begin_charges(context: AnyContext, body_bytes: int, begun_s: float, is_follower: bool) -> None:
    node, connection, key = context.node, context.connection, context.api_key
    context.charges = Charges(
        node.quotas,
        node.clock.monotonic,
        begun_s,
        quota_client(connection.principal, context.client_id),
        body_bytes if key == PRODUCE else 0,
        # Before authentication there is no user to charge.
        is_follower or key in _EXEMPT or connection.login.authentication is not None,
    )


class _Timed:
    def __init__(self, coroutine: Coroutine[Any, Any, Any], charges: Charges) -> None:
        self._coroutine = coroutine
        self._charges = charges

    def __await__(self) -> Generator[Any, Any, Any]:
        coroutine, charges = self._coroutine, self._charges
        step: Callable[[], Any] = partial(coroutine.send, None)
        while True:
            charges.resume()
            try:
                awaited = step()
            except StopIteration as end:
                return end.value
            charges.pause()
            try:
                step = partial(coroutine.send, (yield awaited))
            except BaseException as error:
                step = partial(coroutine.throw, error)


def apply_throttle(
    response: Message | EncodedResponse | Parts, context: AnyContext, stats: RequestStats
) -> Message | EncodedResponse | Parts:
    """Charges the client, throttles its connection if necessary, and returns the response with the throttle time."""
    charges = context.charges
    assert charges is not None
    throttle_ms = charges.charge_response(getattr(response, _FIELD, 0))
    if not throttle_ms:
        return response
    context.connection.throttle(throttle_ms)
    stats.throttle(throttle_ms / 1000)
    if isinstance(response, list):
        # Among handler-encoded responses, only Produce lacks the throttle time, which is its last field.
        (result,) = response
        assert isinstance(result, bytearray)
        end = len(result) - (response_header_version(context.api_key, context.api_version) >= 1)
        result[end - 4 : end] = throttle_ms.to_bytes(4, "big")
        return response
    if isinstance(response, EncodedResponse):
        if not _begins_with_throttle_time(context.api_key, context.api_version):
            return response
        return response._replace(body=throttle_ms.to_bytes(4, "big") + memoryview(response.body)[4:])
    if hasattr(response, _FIELD):
        setattr(response, _FIELD, throttle_ms)
    return response


@cache
def _begins_with_throttle_time(api_key: int, version: int) -> bool:
    """Whether the API's response begins with `throttle_time_ms` in this version."""
    cls: Any = response_class(api_key)
    return encode(cls(throttle_time_ms=-1), version).startswith(b"\xff" * 4)
