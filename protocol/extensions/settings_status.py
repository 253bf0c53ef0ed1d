"""A DescribeConfigs key for the broker settings that a joining node copies from its cluster, as a JSON object.

The values of secrets are null. A broker returns the entry only if the request names this key. The request needs Alter
on the cluster, because the settings include `super.users` and the keys of plug-ins, which Apache Kafka hides.
"""

from typing import Final

SETTINGS_STATUS_KEY: Final = "barnabas.settings.status"
