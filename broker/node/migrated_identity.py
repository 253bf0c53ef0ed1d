"""The identity of log directories that came from a cluster with ZooKeeper.

As long as the cluster may go back there, an old broker has to find meta.properties as it left it, and the node's own
stands beside it. Once the migration is final, the node's takes its place.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable

from broker.environment.environment import Environment
from config.dynamic import ConfigLayers
from storage.identity import is_returnable, keep_for_good

_logger = logging.getLogger("broker.node.node")


class MigratedIdentity:
    def __init__(self, environment: Environment, directories: Iterable[str]) -> None:
        self._environment = environment
        self._directories = sorted({*directories})
        self._task: asyncio.Future[None] | None = None

    def settle(self, layers: ConfigLayers) -> None:
        """Looks whether the migration is final, given the configuration as the metadata has it."""
        if layers.effective.barnabas_compatible_release is None and self._task is None:
            self._task = self._environment.executor.run(self._keep)

    def _keep(self) -> None:
        files = self._environment.files
        for directory in self._directories:
            try:
                if is_returnable(files, directory):
                    keep_for_good(files, directory)
                    _logger.info("%s stays: brokers with ZooKeeper can no longer use it", directory)
            except OSError as error:
                _logger.warning("%s: its old meta.properties stays for now: %s", directory, error)
