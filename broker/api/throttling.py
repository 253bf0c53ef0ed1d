"""How long a client has to pause for what its request has used, as its answer tells it.

The answer leaves at once, and the connection starts no further request until the pause is over. Of bytes and time, the
longer pause counts; of a forwarded request, also what the controller says. What nodes ask each other is exempt.

A request's time is the work until its answer is there, on the event loop: 100 % is all that one loop can do. Waiting
and sending do not count. Reading the request counts, unless it has more than `LONG_REQUEST_BYTES` and no records.

`Dispatcher` calls this for every response while quotas are set, and never else. Counterpart: RequestHandlerHelper, and
what KafkaApis does after a Produce and a Fetch.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Coroutine, Generator
from functools import cache, partial
from typing import Any, Final, TypeVar

from broker.api.api import TABLE
from broker.api.handlers.context import AnyContext
from broker.environment.counters import RequestStats
from broker.metadata.encoded import EncodedResponse
from broker.network.server.outcome import Parts
from broker.security.quotas.client_quotas import Quota
from broker.security.quotas.node_quotas import PERCENT, NodeQuotas
from protocol.apis import WRITE_TXN_MARKERS, response_class, response_header_version
from protocol.schema import Message, encode

T = TypeVar("T")

_EXEMPT: Final = {WRITE_TXN_MARKERS, *(api.key for api in TABLE if api.served.broker is None)}
_FIELD: Final = "throttle_time_ms"


class Charges:
    """What is known of a request for which its client is to be charged."""

    __slots__ = ("_begun_s", "_monotonic", "_quotas", "_spent_s", "body_bytes", "client", "is_charged", "is_exempt")

    def __init__(
        self,
        quotas: NodeQuotas,
        context: AnyContext,
        body_bytes: int,
        begun_s: float,
        *,
        is_exempt: bool,
    ) -> None:
        self._quotas = quotas
        self._monotonic: Callable[[], float] = context.node.clock.monotonic
        self._begun_s: float | None = begun_s
        """Since when the event loop has worked on the request; None while it waits."""
        self._spent_s = 0.0
        self.client = context.origin.client
        self.body_bytes = body_bytes
        # Before a client has logged in, nobody knows whose time it is.
        self.is_exempt = is_exempt or context.api_key in _EXEMPT or context.connection.authentication is not None
        self.is_charged = False

    @property
    def spent_percent(self) -> float:
        """For how long the event loop has worked on the request, in hundredths of a second."""
        working_s = 0.0 if self._begun_s is None else self._monotonic() - self._begun_s
        return (self._spent_s + working_s) * PERCENT

    def pause(self) -> None:
        """Says that the request waits from now on. That time is nobody's."""
        if self._begun_s is not None:
            self._spent_s += self._monotonic() - self._begun_s
            self._begun_s = None

    def resume(self) -> None:
        self._begun_s = self._monotonic()

    async def time(self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Runs the coroutine, and counts the time in which the event loop works on it."""
        result: T = await _Timed(coroutine, self)
        return result

    @property
    def fetch_max_bytes(self) -> float:
        """How much a consumer may get at once. After more it would always have to pause, and never get anything."""
        return math.inf if self.is_exempt else self._quotas.fetch.most_at_once(*self.client)

    def fetched(self, response_size: Callable[[], int]) -> int:
        """Charges a consumer for the bytes of its answer, unless it has to pause. Then it gets none now. Returns for
        how many milliseconds it has to."""
        quotas, self.is_charged = self._quotas, True
        size = response_size() if quotas.fetch.is_active else 0  # Telling it takes as long as encoding the answer.
        request_ms = quotas.request.record(*self.client, self.spent_percent)
        bytes_ms = quotas.fetch.record(*self.client, size)
        if request_ms or bytes_ms:
            quotas.fetch.add(*self.client, -size)
        return self._longest_throttle_ms((quotas.fetch, bytes_ms), (quotas.request, request_ms))

    def delivered(self, size: int) -> int:
        """Charges a member of a share group for records that it gets in any case. Returns for how many milliseconds it
        has to pause afterwards."""
        quotas, self.is_charged = self._quotas, True
        request_ms = quotas.request.record(*self.client, self.spent_percent)
        return self._longest_throttle_ms(
            (quotas.fetch, quotas.fetch.record(*self.client, size)), (quotas.request, request_ms)
        )

    def answered(self, reported_ms: int) -> int:
        """Charges the client, unless that is done. Returns for how many milliseconds it has to pause. `told_ms` is what
        the response says already."""
        quotas = self._quotas
        if self.is_exempt:
            quotas.record_exempt(self.spent_percent)
            return reported_ms
        if self.is_charged:
            return reported_ms
        request_ms = quotas.request.record(*self.client, self.spent_percent)
        if self.body_bytes:
            return self._longest_throttle_ms((quotas.produce, self._charge_produce()), (quotas.request, request_ms))
        return self._longest_throttle_ms((quotas.mutations, reported_ms), (quotas.request, request_ms))

    def unanswered(self) -> int:
        """Does what `answered` does for a Produce without an answer. Its time is exempt, and its bytes are not."""
        self._quotas.record_exempt(self.spent_percent)
        return self._longest_throttle_ms((self._quotas.produce, self._charge_produce()))

    def _charge_produce(self) -> int:
        return self._quotas.produce.record(*self.client, self.body_bytes)

    def _longest_throttle_ms(self, *pauses: tuple[Quota, int]) -> int:
        """Returns the longest pause, and counts it for the quota that it is due to."""
        quota, throttle_ms = max(pauses, key=lambda pause: pause[1])
        if throttle_ms:
            quota.throttled(*self.client, throttle_ms)
        return throttle_ms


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
    """Charges the client for its request, and has its connection pause if it has to. Returns the response that says
    so."""
    charges = context.charges
    assert charges is not None
    throttle_ms = charges.answered(getattr(response, _FIELD, 0))
    if not throttle_ms:
        return response
    context.connection.throttle(throttle_ms)
    stats.throttle(throttle_ms / 1000)
    if isinstance(response, list):
        # Of the answers that handlers write themselves, only that to a Produce lacks it. There it is the last field.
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
    """Whether responses of this version have the field. Where some are encoded ahead, it is the first one."""
    cls: Any = response_class(api_key)
    return encode(cls(throttle_time_ms=-1), version).startswith(b"\xff" * 4)
