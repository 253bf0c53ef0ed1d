"""PushTelemetry (API key 72), version 0: the metrics of a client, for this broker's metrics endpoint (KIP-714).

The metrics are decompressed and parsed on a thread. `telemetry.max.bytes` limits their compressed and their
decompressed size. Counterpart: ClientMetricsManager.processPushTelemetryRequest.
"""

from __future__ import annotations

from typing import Final

from broker.api.handlers.context import RequestContext
from broker.api.handlers.get_telemetry_subscriptions import attributes_of, telemetry_of
from broker.telemetry.otlp import Point, read_points
from broker.telemetry.pushed_metrics import POINTS_MAX
from broker.telemetry.subscriptions import PushRequest
from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.messages.push_telemetry import PushTelemetryRequest, PushTelemetryResponse
from protocol.records.compression import DecompressionLimitError, decompress

LANE: Final = "telemetry"
"""The name of the executor queue in which client metrics are parsed. The parsing has its own queue, so that it cannot
delay other work.
"""
_LABELS: Final = ("client_id", "client_instance_id", "client_software_name", "client_software_version")


async def handle(request: PushTelemetryRequest, context: RequestContext) -> PushTelemetryResponse:
    subscriptions, metrics = telemetry_of(context)
    push = PushRequest(request.subscription_id, request.compression_type, len(request.metrics), request.terminating)
    instance = subscriptions.push(request.client_instance_id, push, attributes_of(context))
    if request.metrics:
        lane = context.node.executor.lane(LANE)
        try:
            points = await lane.run(_read, push.compression_type, request.metrics, subscriptions.max_bytes)
        except DecompressionLimitError as error:
            instance.last_error = ErrorCode.TELEMETRY_TOO_LARGE
            raise ApiError(ErrorCode.TELEMETRY_TOO_LARGE, str(error)) from None
        except DecodeError as error:
            instance.last_error = ErrorCode.INVALID_RECORD
            raise ApiError(ErrorCode.INVALID_RECORD, str(error)) from None
        labels = {name: instance.attributes[name] for name in _LABELS}
        metrics.take(request.client_instance_id, labels, points, instance.lifetime_ms)
    return PushTelemetryResponse()


def _read(compression_type: int, data: bytes, max_bytes: int) -> list[Point]:
    return read_points(decompress(compression_type, data, max_bytes), POINTS_MAX)
