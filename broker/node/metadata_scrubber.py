"""Checks the metadata log and its snapshots for damage while the node runs, and repairs them.

The node has all metadata in memory, so a repair needs no other node. The node writes a new snapshot, and deletes all
older files.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from broker.environment.environment import Environment
from broker.metadata.history_choice import read_choice
from broker.metadata.raft_log import KafkaMetadataLog
from protocol.errors import DecodeError
from protocol.extensions.files import HISTORY_EXPORT, LOST_METADATA_END
from raft.driver import RaftDriver

logger = logging.getLogger(__name__)

CHECK_INTERVAL_S: Final = 3600.0
POLL_S: Final = 0.5
POLLS_MAX: Final = 60
WARNING_INTERVAL_S: Final = 60.0


class MetadataScrubber:
    def __init__(
        self, environment: Environment, log: KafkaMetadataLog, raft: RaftDriver, request_snapshot: Callable[[], None]
    ) -> None:
        self._environment = environment
        self._log = log
        self._raft = raft
        self._request_snapshot = request_snapshot
        self._lock = asyncio.Lock()

    async def run(self) -> None:
        if self._raft.config.lost_end is not None:
            await self._wait_for_lost_records()
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(CHECK_INTERVAL_S):
                    await self._raft.suspects_damage.wait()
            await self.scrub()
            await asyncio.sleep(POLL_S * POLLS_MAX)
            self._raft.suspects_damage.clear()

    async def _wait_for_lost_records(self) -> None:
        path, waited_s = f"{self._raft.config.directory}/{LOST_METADATA_END}", 0.0
        while self._raft.lacks_own_records:
            if waited_s % WARNING_INTERVAL_S == 0:
                logger.warning("%s", await self._environment.executor.run(self._describe_wait, path))
            await asyncio.sleep(POLL_S)
            waited_s += POLL_S
        with suppress(OSError):
            await self._environment.executor.run(self._environment.files.remove, path)
        logger.info("This node has its metadata again")

    def _describe_wait(self, path: str) -> str:
        with suppress(OSError, DecodeError):
            choice = read_choice(self._environment.files, self._raft.config.directory)
            if choice is not None and choice.awaited_id is not None:
                return (
                    f"This node waits for node {choice.awaited_id}, whose history `barnabas keep-history` has chosen. "
                    f"If that node has no vote, one voter needs its {HISTORY_EXPORT}: see `keep-history --help`"
                )
        return (
            "This node has lost metadata, and waits for a controller that has it. If that is permanently gone, accept "
            f"the loss: delete {path}, and restart the node"
        )

    async def scrub(self) -> bool:
        """Checks the metadata log and its snapshots, and replaces damaged files with a new snapshot. Returns whether
        the files are intact afterwards.
        """
        async with self._lock:
            log = self._log
            # A truncation or a deletion during the first check looks like damage.
            for _ in range(2):
                if (problem := await self._environment.executor.run(log.begin_check())) is None:
                    return True
            logger.warning("The metadata log is damaged (%s); a new snapshot replaces it", problem)
            end_offset, old = log.roll(), log.latest_snapshot_id
            for _ in range(POLLS_MAX):
                if (latest := log.latest_snapshot_id) is not None and latest != old and latest.offset >= end_offset:
                    self._raft.delete_before(latest)
                    return True
                self._request_snapshot()
                await asyncio.sleep(POLL_S)
            return False
