"""GetTelemetrySubscriptions (API key 71), version 0: tells a client which metrics to push, and how (KIP-714).

This broker requests cumulative counters, which Prometheus expects; Apache Kafka requests deltas.

The response normally assigns a client instance id. librdkafka writes a log line when it gets an id. Users of Apache
Kafka rarely see that line, because Kafka assigns ids only if it has a metrics plug-in. Nearly every Barnabas node
accepts metrics, so nearly every user would see the line. To avoid that, librdkafka gets an id only when a subscription
asks for its metrics. A client without an id still repeats the request periodically, so it learns of subscriptions that
are created later.

Counterpart: ClientMetricsManager.processGetTelemetrySubscriptionRequest.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from broker.api.handlers.context import RequestContext
from broker.telemetry.pushed_metrics import Telemetry
from protocol.errors import ApiError, ErrorCode
from protocol.ids import ZERO_UUID
from protocol.messages.get_telemetry_subscriptions import (
    GetTelemetrySubscriptionsRequest,
    GetTelemetrySubscriptionsResponse,
)
from protocol.records.compression import CompressionType

_ACCEPTED: Final = (CompressionType.ZSTD, CompressionType.LZ4, CompressionType.GZIP, CompressionType.SNAPPY)
"""The compression types that clients may use for their metrics, in order of preference."""


def handle(request: GetTelemetrySubscriptionsRequest, context: RequestContext) -> GetTelemetrySubscriptionsResponse:
    subscriptions, attributes = telemetry_of(context).subscriptions, attributes_of(context)
    instance_id, wanted = subscriptions.ask(request.client_instance_id, attributes)
    if not wanted.metrics and request.client_instance_id == ZERO_UUID and _is_librdkafka(attributes):
        subscriptions.forget(instance_id)
        instance_id = ZERO_UUID
    return GetTelemetrySubscriptionsResponse(
        client_instance_id=instance_id,
        subscription_id=wanted.subscription_id,
        accepted_compression_types=[int(each) for each in _ACCEPTED],
        push_interval_ms=wanted.interval_ms,
        telemetry_max_bytes=subscriptions.max_bytes,
        delta_temporality=False,
        requested_metrics=list(wanted.metrics),
    )


def _is_librdkafka(attributes: Mapping[str, str]) -> bool:
    """Whether the client is librdkafka or a wrapper around it.

    A wrapper sends its own software name, but mentions librdkafka in its software version.
    """
    return any("rdkafka" in attributes[f"client_software_{part}"] for part in ("name", "version"))


def telemetry_of(context: RequestContext) -> Telemetry:
    """Returns the node's state for client metrics (KIP-714). Raises ApiError if the node exposes no metrics."""
    if context.node.telemetry is None:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, "This broker has no metrics endpoint (metrics.port).")
    return context.node.telemetry


def attributes_of(context: RequestContext) -> dict[str, str]:
    """Returns the sender's attributes, such as its client id, which client metrics subscriptions can match."""
    connection = context.connection
    return {
        "client_id": context.client_id or "",
        "client_software_name": connection.client_software_name,
        "client_software_version": connection.client_software_version,
        "client_source_address": connection.client_host,
        "client_source_port": str(connection.client_port),
    }
