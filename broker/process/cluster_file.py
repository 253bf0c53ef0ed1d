"""Applies the file of `barnabas.apply.file` when a broker starts.

A child process does the work (`commands/cluster_file/for_node.py`), so the node never loads the YAML and schema
libraries. Every broker applies the file, because any may be the first to start.

A broker without records reports ready only afterwards. One with records never waits, so that a bad file cannot keep
data offline. A formatted directory is not data: a restart must not make a new cluster ready without its file.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from broker.environment.child_process import ChildProcess, start_child_process
from broker.environment.environment import Environment
from broker.environment.errors import StartupError
from common.backoff import Backoff
from common.listing import some_of
from config.apply_messages import ApplyReport, ApplyRequest
from config.node_config import NodeConfig
from protocol.ids import METADATA_TOPIC_NAME
from protocol.internal_topics import INTERNAL_TOPICS

if TYPE_CHECKING:
    from broker.node.node import Node

logger = logging.getLogger(__name__)

COMMAND: Final = "apply-for-node"
DELAYS_READINESS: Final = "BARNABAS_DELAYS_READINESS"
"""Marks the child process for the image's health check, which has no /readyz to ask if metrics are off."""
RETRY_S: Final = 0.25
RETRY_NEW_MAX_S: Final = 2.0
RETRY_MAX_S: Final = 60.0
_NO_RECORDS: Final = frozenset({*INTERNAL_TOPICS, METADATA_TOPIC_NAME})


class ClusterFile:
    def __init__(self, config: NodeConfig, environment: Environment, node: Node, *, reads_environment: bool) -> None:
        """Create it before the node starts."""
        assert config.barnabas_apply_file
        self._file = config.barnabas_apply_file
        self._node_id = config.node_id
        self._environment = environment
        self._node = node
        self._reads_environment = reads_environment
        self._child: ChildProcess | None = None
        self._task: asyncio.Task[None] | None = None
        self._logged: list[str] = []
        if not _has_records(config, environment):
            node.pending_startup = f"{self._file} is not applied yet"

    async def prepare(self) -> None:
        """Starts the child process, which loads its code while the node starts."""
        if self._child is None:
            marks = {DELAYS_READINESS: "1"} if self._node.pending_startup else {}
            self._child = await start_child_process(self._environment.executor, COMMAND, defaults=marks)

    async def start(
        self, registry_url: str | None, *, keeps_process: bool = False, expects_brokers: bool = True
    ) -> None:
        """Returns once the started node may report ready. Raises StartupError if a new cluster cannot have its file."""
        is_new = _NO_RECORDS.issuperset(self._node.quorum.cache.image.topics.by_name)
        self._request = ApplyRequest(
            self._node_id, self._file, registry_url, self._reads_environment, is_new, expects_brokers
        )
        if self._node.pending_startup:
            # An empty broker that joins a cluster with topics waits for one attempt only.
            report = await self._apply_until(lambda report: not (is_new and report.is_temporary), RETRY_NEW_MAX_S)
            if report.problems and is_new:
                raise StartupError(f"the file cannot be applied: {some_of(report.problems)}")
            self._node.pending_startup = None
            if not keeps_process:
                await self._end_process()
            if not report.is_temporary:
                return
        self._task = asyncio.create_task(self._apply_in_background())

    async def apply_again(self) -> None:
        """For a test node after a reset. Raises StartupError."""
        await self._cancel()
        if problems := (await self._attempt()).problems:
            raise StartupError(f"the file cannot be applied: {some_of(problems)}")

    async def close(self) -> None:
        await self._cancel()
        await self._end_process()

    async def _cancel(self) -> None:
        if self._task is not None and self._task.cancel():
            await asyncio.wait([self._task])
            await self._end_process()  # Its report would be taken for the next one.

    async def _apply_in_background(self) -> None:
        await self._apply_until(lambda report: not report.is_temporary, RETRY_MAX_S)
        await self._end_process()

    async def _apply_until(self, is_final: Callable[[ApplyReport], bool], pause_max_s: float) -> ApplyReport:
        backoff = Backoff(RETRY_S, pause_max_s)
        while not is_final(report := await self._attempt()):
            await asyncio.sleep(backoff.next_delay())
        return report

    async def _attempt(self) -> ApplyReport:
        try:
            await self.prepare()
            report = await self._ask()
        except OSError as error:
            await self._end_process()
            report = ApplyReport(problems=[f"the process that applies it has failed: {error}"], is_temporary=True)
        for change in report.changes:
            logger.info("applied: %s", change)
        lines = report.warnings + report.problems
        if lines != self._logged:
            for warning in report.warnings:
                logger.warning("%s: %s", self._file, warning)
            for problem in report.problems:
                level, when = (logging.WARNING, " yet") if report.is_temporary else (logging.ERROR, "")
                logger.log(level, "%s is not applied%s: %s", self._file, when, problem)
        self._logged = lines
        if not report.problems:
            logger.info("%s is applied", self._file)
        elif self._node.pending_startup:
            self._node.pending_startup = f"{self._file} is not applied yet: {report.problems[0]}"
        return report

    async def _ask(self) -> ApplyReport:
        assert self._child is not None
        ours, theirs = socket.socketpair()
        with theirs:
            await self._node.broker.server.serve_own(ours)
            self._child.send(self._request, [theirs])
        report: ApplyReport = await self._child.receive()
        return report

    async def _end_process(self) -> None:
        child, self._child = self._child, None
        if child is not None:
            await child.kill()


def _has_records(config: NodeConfig, environment: Environment) -> bool:
    """Whether a log directory has a partition of a user's topic."""
    for directory in config.log_dirs:
        with suppress(OSError):  # The node reports it.
            for name in environment.files.list_dir(directory):
                topic, _, partition = name.rpartition("-")
                if partition.isdigit() and topic not in _NO_RECORDS:
                    return True
    return False
