"""A DescribeConfigs key for each registered broker's host on the inter-broker listener, as JSON.

None of Kafka's requests returns the host of a broker that is down. A broker returns the entry only if the request names
this key.
"""

from typing import Final

HOSTS_KEY: Final = "barnabas.hosts.status"
