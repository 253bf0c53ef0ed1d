"""Each registered broker's host on the listener between brokers, as JSON. No request of Kafka's has that of a broker
that is down.

A broker returns them to a DescribeConfigs request that names this key.
"""

from typing import Final

HOSTS_KEY: Final = "barnabas.hosts.status"
