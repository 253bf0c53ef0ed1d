"""The errors of a restore. Their texts are for the operator."""

from __future__ import annotations


class RestoreError(Exception):
    """The restore cannot be done as asked, or has failed."""


class OriginalMayRunError(RestoreError):
    """Nothing shows that the cluster of the backup is gone."""


class DamagedLogError(RestoreError):
    """Batches of a log are damaged or missing, in the backup or after their download."""


class PointExpiredError(RestoreError):
    """The cluster has given up a point while it was read."""
