"""A DescribeConfigs key that lists the hosts of all registered brokers, as JSON.

Each host is the one on the broker's inter-broker listener.

None of Kafka's requests returns the host of a broker that is down. A broker returns the entry only if the request names
this key.
"""

from typing import Final

HOSTS_KEY: Final = "barnabas.hosts.status"
