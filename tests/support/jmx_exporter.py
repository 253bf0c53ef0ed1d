"""The JMX exporter: an agent in Apache Kafka's process that shows its metrics to Prometheus."""

from __future__ import annotations

from functools import cache
from pathlib import Path

from tests.support.maven import jar


@cache
def jmx_exporter() -> Path:
    """Returns its jar; skips the test if it is unavailable."""
    return jar("io.prometheus.jmx:jmx_prometheus_javaagent:0.20.0")
