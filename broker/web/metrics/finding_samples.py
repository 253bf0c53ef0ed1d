"""Metrics for problems that `barnabas doctor` reports. Apache Kafka has no metrics for these problems."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from broker.web.metrics.page import Samples
from config.retention_hold import is_held
from config.safest_values import DURABILITY_KEYS, RETENTION_KEYS, read_value

if TYPE_CHECKING:
    from broker.node.node import Node


def finding_samples(node: Node, samples: Samples) -> None:
    for resource, saturation in msgspec.structs.asdict(node.saturation.status(with_users=False)).items():
        samples.add("barnabas_saturated", saturation is not None, resource)
    report = node.security.inspect_client_listener()
    samples.add("barnabas_listener_certificate_invalid", report is not None and report.is_certificate_invalid)
    registry = node.describe_registry()
    samples.add("barnabas_registry_failing", registry is not None and registry.is_failing)
    settings = node.dynamic_config.config.original
    samples.add("barnabas_retention_held", is_held(settings))
    for key in (*RETENTION_KEYS, *DURABILITY_KEYS, "min.insync.replicas"):
        samples.add("barnabas_setting_info", 1, key, read_value(key, settings))
