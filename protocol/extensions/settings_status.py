"""Defines the name of a special DescribeConfigs entry. The entry's value is a JSON object with the broker's settings. A
node that joins the cluster copies these settings.

The values of secrets are null. A broker returns the entry only if the request asks for it by name. The request needs
the Alter permission on the cluster, because the entry reveals settings that Apache Kafka hides: `super.users` and the
settings of plug-ins.
"""

from typing import Final

SETTINGS_STATUS_KEY: Final = "barnabas.settings.status"
