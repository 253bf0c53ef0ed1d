"""The identity of log directories migrated from a ZooKeeper cluster.

While the migration can still be rolled back, the old Kafka broker must find its meta.properties file unchanged. So this
node keeps its own identity in a second file. That file replaces meta.properties once the migration is final.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable

from broker.environment.environment import Environment
from config.dynamic import ConfigLayers
from storage.identity import is_returnable, keep_for_good

logger = logging.getLogger("broker.node.node")


class MigratedIdentity:
    def __init__(self, environment: Environment, directories: Iterable[str]) -> None:
        self._environment = environment
        self._directories = sorted({*directories})
        self._task: asyncio.Future[None] | None = None

    def settle(self, layers: ConfigLayers) -> None:
        """Replaces the old Kafka broker's meta.properties files with this node's own identity files. This happens only
        once the dynamic configuration shows that the migration from ZooKeeper is final."""
        if layers.effective.barnabas_compatible_release is None and self._task is None:
            self._task = self._environment.executor.run(self._keep)

    def _keep(self) -> None:
        files = self._environment.files
        for directory in self._directories:
            try:
                if is_returnable(files, directory):
                    keep_for_good(files, directory)
                    logger.info("%s stays: brokers with ZooKeeper can no longer use it", directory)
            except OSError as error:
                logger.warning("%s: its old meta.properties stays for now: %s", directory, error)
