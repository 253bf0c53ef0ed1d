"""A DescribeConfigs key for the ids of the registered controllers, as JSON.

DescribeQuorum cannot provide these ids, because its response does not distinguish a non-voting controller from a
broker. A broker returns the entry only if the request names this key.
"""

from typing import Final

CONTROLLERS_KEY: Final = "barnabas.controllers.status"
