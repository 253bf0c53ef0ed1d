"""The errors of a restore. Their texts are for the operator."""

from __future__ import annotations


class RestoreError(Exception):
    """The restore cannot be done as asked, or has failed."""


class OriginalMayRunError(RestoreError):
    """The restore was refused because the cluster that wrote the backup may still be running."""


class DamagedLogError(RestoreError):
    """A log has damaged or missing batches, either in the backup or in the downloaded copy."""


class PointExpiredError(RestoreError):
    """A backup point expired while it was being read, and the running cluster deleted it."""
