"""Envelope (API key 58), version 0: a client request forwarded by a broker, which the controller handles as if it had
come directly.

Only forwardable APIs are accepted. If the inner response says that this controller is not active, the envelope itself
fails with NOT_CONTROLLER. The broker then retries at the active controller. Counterpart:
EnvelopeUtils.handleEnvelopeRequest, RequestChannel.Request.shouldReturnNotController (KIP-590).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Generator
from typing import Any, Final

from broker.api.handlers.context import ControllerContext
from broker.api.handlers.errors import error_response
from broker.cluster.channel import FORWARDABLE
from broker.cluster.envelope import ForwardedRequest, is_of_follower, response_data, unwrap
from broker.environment.deferred import all_done
from broker.environment.environment import Clock
from broker.environment.time_slicing import compute_in_slices
from broker.security.quotas.node_quotas import PERCENT
from protocol import apis
from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.messages.envelope import EnvelopeRequest, EnvelopeResponse
from protocol.schema import Message

logger = logging.getLogger(__name__)

TOKEN_APIS: Final = frozenset({apis.CREATE_DELEGATION_TOKEN, apis.RENEW_DELEGATION_TOKEN, apis.EXPIRE_DELEGATION_TOKEN})


async def handle(request: EnvelopeRequest, context: ControllerContext) -> asyncio.Future[Any]:
    clock = context.node.clock
    try:
        forwarded = await compute_in_slices(unwrap(request, context.listener_name), clock)
    except DecodeError as error:
        raise ApiError(ErrorCode.INVALID_REQUEST, str(error)) from None
    if forwarded.request.SPEC.key not in FORWARDABLE:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"{type(forwarded.request).__name__} is not forwarded")
    begun_s = clock.monotonic()
    refusal = _refusal(forwarded, context)
    completed = context.node.requests.handle(*forwarded) if refusal is None else _completed_future(refusal)
    # Charge the time to the client, although the connection is the broker's.
    spent_s = clock.monotonic() - begun_s
    throttle_ms = context.node.quotas.request.record(*forwarded.origin.client, spent_s * PERCENT)
    return asyncio.get_running_loop().create_task(_respond(forwarded, completed, throttle_ms, clock))


def _refusal(forwarded: ForwardedRequest, context: ControllerContext) -> Message | None:
    """Checks whether the sender of a forwarded delegation token request may make that request. Returns an error
    response if not, and otherwise None. The forwarding broker has already checked this, but the controller does not
    rely on it.
    """
    if forwarded.request.SPEC.key not in TOKEN_APIS:
        return None
    from broker.api.handlers import delegation_tokens  # few clusters have any

    request: Any = forwarded.request
    return delegation_tokens.refusal(request, forwarded.version, forwarded.origin, context.node.authorizer)


def _completed_future(response: Message) -> asyncio.Future[Message]:
    completed: asyncio.Future[Message] = asyncio.get_running_loop().create_future()
    completed.set_result(response)
    return completed


async def _respond(
    forwarded: ForwardedRequest, completed: asyncio.Future[Message], throttle_ms: int, clock: Clock
) -> EnvelopeResponse:
    await all_done([completed])
    return await compute_in_slices(_response(forwarded, completed, throttle_ms), clock)


def _response(
    forwarded: ForwardedRequest, done: asyncio.Future[Any], throttle_ms: int
) -> Generator[None, None, EnvelopeResponse]:
    error = done.exception()
    if error is None:
        response = done.result()
        if is_of_follower(response):
            return EnvelopeResponse(error_code=ErrorCode.NOT_CONTROLLER)
        if throttle_ms > getattr(response, "throttle_time_ms", throttle_ms):
            response.throttle_time_ms = throttle_ms
        return EnvelopeResponse(response_data=(yield from response_data(response, forwarded)))
    code, message = ErrorCode.UNKNOWN_SERVER_ERROR, None
    if isinstance(error, ApiError):
        code, message = error.code, error.message
    else:
        name = type(forwarded.request).__name__
        logger.error("%s of client %r failed", name, forwarded.origin.client_id, exc_info=error)
    if code == ErrorCode.NOT_CONTROLLER:
        return EnvelopeResponse(error_code=code)
    key = forwarded.request.SPEC.key
    assert key is not None
    refusal = error_response(key, forwarded.version, forwarded.request, code, message)
    assert refusal is not None
    return EnvelopeResponse(response_data=(yield from response_data(refusal, forwarded)))
