"""A DescribeConfigs key whose value lists the ids of the registered controllers, as JSON.

DescribeQuorum cannot provide these ids, because its response does not distinguish a non-voting controller from a
broker. A broker returns this key only if the request names it.
"""

from typing import Final

CONTROLLERS_KEY: Final = "barnabas.controllers.status"
