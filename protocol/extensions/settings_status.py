"""The DescribeConfigs key under which a broker reports its settings, as one JSON object. A node that joins the cluster
copies these settings.

The values of secrets are null. A broker returns the entry only if the request names this key. The request needs Alter
on the cluster, because the settings include `super.users` and the keys of plug-ins, which Apache Kafka hides.
"""

from typing import Final

SETTINGS_STATUS_KEY: Final = "barnabas.settings.status"
