"""A DescribeConfigs key for the ids of the registered controllers, as JSON.

DescribeQuorum cannot provide them, because a controller that is not a voter looks like a broker there. A broker returns
the entry only if the request names this key.
"""

from typing import Final

CONTROLLERS_KEY: Final = "barnabas.controllers.status"
