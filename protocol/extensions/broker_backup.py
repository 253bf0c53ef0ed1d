"""The DescribeConfigs keys for a broker's own backup activity, such as the bytes that it has uploaded.

Every broker reports these keys about itself. The other DescribeConfigs keys for the backup describe the backup
coordinator.
"""

from typing import Final

SECRET_ID_KEY: Final = "barnabas.backup.status.secret.id"
"""The DescribeConfigs key for the id of the broker's backup secret.

The id does not reveal the secret. The id is empty if the backup is not encrypted.
"""
UPLOADED_BYTES_KEY: Final = "barnabas.backup.status.uploaded.bytes"
"""The DescribeConfigs key for the bytes that the broker has uploaded to the backup since it started."""
