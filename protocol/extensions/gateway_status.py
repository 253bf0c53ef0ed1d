"""The state of a broker's HTTP services. The broker reports this state as a read-only entry in its own DescribeConfigs
result."""

from __future__ import annotations

from typing import Final

GATEWAY_ERROR_KEY: Final = "barnabas.gateway.status.error"
"""The DescribeConfigs key whose value says why a configured HTTP service is not running.

The entry is absent if there is no such problem.
"""
NORMALIZED_KEYS_KEY: Final = "barnabas.rest.keys.normalized"
"""The cluster-wide setting that a new cluster stores, so that its REST proxies normalize JSON keys. Any client may read
it, as the only key of a DescribeConfigs request. The entry is absent if the cluster has not stored it.
"""
