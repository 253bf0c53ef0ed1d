"""A DescribeConfigs key whose value lists the hosts of all registered brokers, as JSON.

The key exists because none of Kafka's requests returns the host of a broker that is down. Each listed host is that of
the broker's inter-broker listener.

A DescribeConfigs response includes this key only if the request asks for it by name.
"""

from typing import Final

HOSTS_KEY: Final = "barnabas.hosts.status"
