"""Pushed metrics from the client to the metrics page, with compressed and decompressed size limits."""

from __future__ import annotations

import gzip
import tracemalloc
from pathlib import Path

import pytest

from broker.metadata.image import ConfigResourceType
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID
from protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from protocol.messages.get_telemetry_subscriptions import (
    GetTelemetrySubscriptionsRequest,
    GetTelemetrySubscriptionsResponse,
)
from protocol.messages.push_telemetry import PushTelemetryRequest, PushTelemetryResponse
from protocol.metadata.configs import ConfigRecord
from protocol.records.compression import CompressionType, compress
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import connected, mini_node
from tests.unit.broker.telemetry.messages import gauge, metrics_data, point

MEGABYTE = 1 << 20
BOMB_BYTES = 16 * MEGABYTE


@pytest.mark.parametrize(
    ("name", "version", "has_id"),
    [("apache-kafka-java", "4.3.1", True), ("librdkafka", "2.15", False), ("some-client", "1.0-rdkafka-2.15", False)],
)
async def test_librdkafka_gets_an_id_with_the_first_subscription(
    tmp_path: Path, name: str, version: str, has_id: bool
) -> None:
    """librdkafka notifies its user of each id that it gets."""
    async with mini_node(tmp_path) as node, connected(node) as client:
        hello = ApiVersionsRequest(client_software_name=name, client_software_version=version)
        await client.ask(hello, 3, ApiVersionsResponse)
        asked = GetTelemetrySubscriptionsRequest(client_instance_id=ZERO_UUID)
        answer = await client.ask(asked, 0, GetTelemetrySubscriptionsResponse)
        assert (answer.client_instance_id != ZERO_UUID) == has_id == bool(len(node.telemetry.subscriptions))
        kind = ConfigResourceType.CLIENT_METRICS
        await node.publish(ConfigRecord(resource_type=kind, resource_name="all", name="metrics", value="*"))
        answer = await client.ask(asked, 0, GetTelemetrySubscriptionsResponse)
        assert answer.client_instance_id != ZERO_UUID and answer.requested_metrics == ["*"]


async def push(client: WireClient, codec: int, metrics: bytes) -> ErrorCode:
    """As a new client."""
    asked = GetTelemetrySubscriptionsRequest(client_instance_id=ZERO_UUID)
    wanted = await client.ask(asked, 0, GetTelemetrySubscriptionsResponse)
    request = PushTelemetryRequest(
        client_instance_id=wanted.client_instance_id,
        subscription_id=wanted.subscription_id,
        compression_type=codec,
        metrics=metrics,
    )
    return ErrorCode((await client.ask(request, 0, PushTelemetryResponse)).error_code)


@pytest.mark.parametrize("codec", CompressionType)
async def test_metrics_are_no_larger_unpacked_than_packed(tmp_path: Path, codec: CompressionType) -> None:
    """CVE-2026-111073: `telemetry.max.bytes` limits the decompressed size of a client's metrics, and their memory."""
    zeros = bytes(BOMB_BYTES)
    bomb = gzip.compress(zeros, 1) if codec == CompressionType.GZIP else compress(codec, zeros)
    assert len(bomb) < MEGABYTE or codec == CompressionType.NONE
    metrics = metrics_data(gauge("org.apache.kafka.producer.x", point(1.0)))
    async with mini_node(tmp_path, {"telemetry.max.bytes": str(MEGABYTE)}) as node, connected(node) as client:
        assert await push(client, codec, compress(codec, metrics)) == ErrorCode.NONE
        tracemalloc.start()
        try:
            assert await push(client, codec, bomb) == ErrorCode.TELEMETRY_TOO_LARGE
            if codec != CompressionType.NONE:
                assert tracemalloc.get_traced_memory()[1] < 8 * MEGABYTE
        finally:
            tracemalloc.stop()
        assert len(list(node.telemetry.metrics)) == 1
