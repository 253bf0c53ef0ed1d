"""The keys of the backup status that describe the responding broker itself.

The status's other keys describe the broker that coordinates the backup.
"""

from typing import Final

SECRET_ID_KEY: Final = "barnabas.backup.status.secret.id"
"""The DescribeConfigs key for the id of the broker's backup secret.

The id does not reveal the secret, and is empty if the backup is not encrypted.
"""
UPLOADED_BYTES_KEY: Final = "barnabas.backup.status.uploaded.bytes"
"""The DescribeConfigs key for the bytes that the broker has uploaded to the backup since it started."""
