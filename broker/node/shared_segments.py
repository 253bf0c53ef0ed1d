"""Remembers that this cluster shares its remote segments (in tiered storage) with another cluster.

If another cluster takes over this cluster's backup, both clusters read the same remote segments. This cluster must then
not delete any of these segments. The takeover is recorded only in the backup, so this cluster would forget about it if
the backup URL were changed or removed. Each broker therefore keeps a marker file that holds the URL of that backup.

The file is removed automatically when this cluster owns that backup again. Otherwise the operator removes it once the
other cluster is gone.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from protocol.extensions.files import SHARED_REMOTE_SEGMENTS
from protocol.extensions.safeguards import Reason

if TYPE_CHECKING:
    from broker.backup.service import BackupService
    from broker.environment.environment import Environment
    from broker.replication.replica_manager import ReplicaManager
    from config.node_config import NodeConfig

CHECK_INTERVAL_S: Final = 1.0
_DETAIL: Final = "the cluster that has taken over this one's backup reads the same remote segments, so none is deleted"


class SharedSegments:
    def __init__(
        self, config: NodeConfig, environment: Environment, replicas: ReplicaManager, backup: BackupService | None
    ) -> None:
        self._files, self._executor = environment.files, environment.executor
        self._safeguards = replicas.safeguards
        self._backup = backup
        self._url = (config.barnabas_backup_url or "").encode(errors="surrogateescape")
        self._path = f"{config.metadata_log_dir}/{SHARED_REMOTE_SEGMENTS}"
        self._noted_url = self._read()

    @property
    def are_shared(self) -> bool:
        return self._noted_url is not None

    def _read(self) -> bytes | None:
        return self._files.read_bytes(self._path) if self._files.exists(self._path) else None

    async def update(self) -> None:
        status = None if self._backup is None else self._backup.status
        if status is not None and status.shares_segments:
            if not self.are_shared:
                await self._executor.run(self._files.write_atomically, self._path, self._url)
                self._noted_url = self._url
        elif self.are_shared:
            self._noted_url = await self._executor.run(self._read)
            if status is not None and status.is_owner and self._noted_url == self._url:
                await self._executor.run(self._files.remove, self._path)
                self._noted_url = None
        self._safeguards.update(Reason.REMOTE_SEGMENTS_SHARED, self._path, _DETAIL if self.are_shared else None)
