"""The entries of the backup's status that describe the responding broker. All others are the coordinator's."""

from typing import Final

SECRET_ID_KEY: Final = "barnabas.backup.status.secret.id"
"""The id of the broker's secret, which does not reveal it. Empty without encryption."""
UPLOADED_BYTES_KEY: Final = "barnabas.backup.status.uploaded.bytes"
"""Counts since the broker's start."""
