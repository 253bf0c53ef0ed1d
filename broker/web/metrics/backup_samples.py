"""Metrics of the backup. Only a broker with `barnabas.backup.url` has them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from broker.web.metrics.page import Samples

if TYPE_CHECKING:
    from broker.backup.service import BackupService


def backup_samples(backup: BackupService, samples: Samples) -> None:
    status = backup.status
    samples.add("barnabas_backup_age_seconds", backup.age_s)
    samples.add("barnabas_backup_proven_age_seconds", status.unproven_ms / 1000)
    samples.add("barnabas_backup_on_data_disk", backup.shared_disk.directory is not None)
    samples.add("barnabas_backup_point", status.point)
    samples.add("barnabas_backup_uploaded_bytes_total", backup.uploaded_bytes)
    for state in type(status.state):
        samples.add("barnabas_backup_state", int(state is status.state), state.value)
