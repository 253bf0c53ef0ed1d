"""The state of a broker's HTTP services, as a read-only entry of DescribeConfigs for itself."""

from __future__ import annotations

from typing import Final

GATEWAY_ERROR_KEY: Final = "barnabas.gateway.status.error"
"""Why a service whose port is set is not served. Otherwise there is no such entry."""
