"""The state of a broker's HTTP services. The broker reports this state as a read-only entry in its own DescribeConfigs
result."""

from __future__ import annotations

from typing import Final

GATEWAY_ERROR_KEY: Final = "barnabas.gateway.status.error"
"""The DescribeConfigs key whose value says why a configured HTTP service is not running.

The entry is absent if there is no such problem.
"""
