"""The ids of the registered controllers, as JSON. In DescribeQuorum, one without a vote looks like a broker.

A broker returns them to a DescribeConfigs request that names this key.
"""

from typing import Final

CONTROLLERS_KEY: Final = "barnabas.controllers.status"
