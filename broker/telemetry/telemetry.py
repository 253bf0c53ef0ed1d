"""A broker's state for client telemetry."""

from __future__ import annotations

from typing import NamedTuple

from broker.telemetry.pushed_metrics import PushedMetrics
from broker.telemetry.subscriptions import Subscriptions


class Telemetry(NamedTuple):
    subscriptions: Subscriptions
    metrics: PushedMetrics
