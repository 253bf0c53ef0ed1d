"""A DescribeConfigs key whose value lists the hosts of all registered brokers, as JSON.

The key exists because none of Kafka's requests returns the host of a broker that is down. For each broker, the list has
the host of the inter-broker listener.

A DescribeConfigs response includes this key only if the request asks for it by name.
"""

from typing import Final

HOSTS_KEY: Final = "barnabas.hosts.status"
