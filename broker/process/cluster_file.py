"""Applies the cluster file when a broker starts. That file is named by `barnabas.apply.file`, and declares topics,
users, ACLs and other settings.

A child process does the work (`commands/cluster_file/for_node.py`), so the node never loads the YAML and schema
libraries. Every broker applies the file, because any broker may be the first to start. A new cluster gets its users and
ACLs before the schemas are checked, because the schema registry may need them.

While the file is being applied, a broker may wait before it reports that it is ready:

- If the cluster has no user topics, it counts as new, and the broker waits until the file is applied. The cluster
  counts as new even if its directories are already formatted. A failed first start may have formatted them, and the
  next start must still wait for the file.
- If the cluster has user topics but this broker hosts none of them, the broker waits for only one attempt to apply the
  file, whether or not that attempt succeeds.
- If this broker hosts user topics, it never waits, so that a bad file cannot keep data offline.

With `--processes`, only the first node applies the file. While that node waits, no node's "ready" line is printed. The
`/readyz` endpoints of the other nodes are not affected.

Once the file has been applied, the broker makes no further changes to the cluster. It only reports whether the cluster
still matches the file. The broker checks that whenever the file is edited. While there is a mismatch, it also checks
after metadata changes, because someone may have run `barnabas apply`.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from broker.environment.child_process import ChildProcess, start_child_process
from broker.environment.environment import Environment
from broker.environment.errors import StartupError
from common.backoff import Backoff
from common.listing import some_of
from config.apply_messages import HISTORY_KEY, Action, ApplyReport, ApplyRequest, FileContent, PeerRequest
from config.node_config import NodeConfig
from protocol.errors import ApiError, DecodeError
from protocol.extensions.apply_status import ApplyState, ApplyStatus
from protocol.ids import METADATA_TOPIC_NAME
from protocol.internal_topics import INTERNAL_TOPICS, SCHEMAS_TOPIC
from protocol.schema import Message

if TYPE_CHECKING:
    from broker.node.node import Node

logger = logging.getLogger(__name__)

COMMAND: Final = "apply-for-node"
DELAYS_READINESS: Final = "BARNABAS_DELAYS_READINESS"
"""An environment variable that marks the child process which applies the cluster file. It is set if the node must not
count as ready until the file has been applied.

The container image's health check cannot ask /readyz when metrics are off. So it looks for a process with this
variable. If there is such a process, the node is not ready yet.
"""
RETRY_S: Final = 0.25
RETRY_NEW_MAX_S: Final = 2.0
RETRY_MAX_S: Final = 60.0
WATCH_S: Final = 1.0
COMPARE_PAUSE_FACTOR: Final = 5
"""How long to pause after comparing the cluster file with the cluster, as a multiple of the time that the comparison
took. Without a pause, metadata that keeps changing would cause constant comparisons.
"""
PEER_TIMEOUT_S: Final = 5.0
_NO_RECORDS: Final = frozenset({*INTERNAL_TOPICS, METADATA_TOPIC_NAME})


class ClusterFile:
    def __init__(self, config: NodeConfig, environment: Environment, node: Node, *, reads_environment: bool) -> None:
        """Prepares to apply the cluster file. Must be called before the node starts."""
        assert config.barnabas_apply_file
        self._file = config.barnabas_apply_file
        self._node_id = config.node_id
        self._environment = environment
        self._node = node
        self._reads_environment = reads_environment
        self._child: ChildProcess | None = None
        self._task: asyncio.Task[None] | None = None
        self._logged: list[str] = []
        self._is_enabled = config.barnabas_apply_enable
        self._state = node.cluster_file
        self._state.defers_auto_creation = True
        self._modified: dict[str, int | None] = {self._file: None}
        """Maps file paths to modification times, for the cluster file and each schema file that it names. The times
        were read during the last attempt to apply the cluster file or to compare it with the cluster.
        """
        self._compared: object = None
        """The cluster's metadata at the time when the cluster file was last applied, or last compared with the cluster.
        This includes only the metadata that a cluster file can declare, such as topics and ACLs. If the current
        metadata differs from this, another comparison may be due.
        """
        self._is_new = self._is_enabled and not _has_records(config, environment)
        """Whether the cluster is new and the cluster file has not been applied to it yet.

        Until `start` has checked the metadata, a broker without user topics assumes that the cluster is new.
        """
        if self._is_new:
            node.pending_startup = f"{self._file} is not applied yet"
        self._publish(ApplyReport(problems=["the broker is starting"], is_temporary=True))

    async def prepare(self) -> None:
        """Starts the child process that will apply the cluster file.

        The child is started early, so that it can import its code while the node is starting.
        """
        if self._child is None:
            marks = {DELAYS_READINESS: "1"} if self._node.pending_startup else {}
            self._child = await start_child_process(self._environment.executor, COMMAND, defaults=marks)

    async def start(
        self, registry_url: str | None, *, keeps_process: bool = False, expects_brokers: bool = True
    ) -> None:
        """Starts applying the cluster file, and returns once the node may report that it is ready. Raises StartupError
        if the file cannot be applied to a new cluster.
        """
        is_new = _NO_RECORDS.issuperset(self._node.quorum.cache.image.topics.by_name)
        self._request = ApplyRequest(
            self._node_id, self._file, registry_url, self._reads_environment, is_new, expects_brokers
        )
        self._is_new &= is_new
        report = None
        if self._node.pending_startup:
            # An empty broker that joins a cluster with topics waits for one attempt only.
            report = await self._apply_until(lambda report: not (is_new and report.is_temporary), RETRY_NEW_MAX_S)
            if report.problems and is_new:
                raise StartupError(f"the file cannot be applied: {some_of(report.problems)}")
            self._node.pending_startup = None
            if not keeps_process:
                await self._end_process()
            elif not report.is_temporary:
                return
        self._task = asyncio.create_task(self._continue(report))

    async def apply_after(self, reset: Callable[[], Awaitable[None]]) -> None:
        """Empties a test node by calling `reset`, and then applies the cluster file again. Raises StartupError."""
        await self._cancel()
        self._is_new = self._state.defers_auto_creation = True
        try:
            await reset()
            report = await self._attempt(Action.APPLY, uses_history=False)
        finally:
            self._is_new = self._state.defers_auto_creation = False
        if report.problems:
            raise StartupError(f"the file cannot be applied: {some_of(report.problems)}")

    async def close(self) -> None:
        await self._cancel()
        await self._end_process()

    async def _cancel(self) -> None:
        if self._task is not None and self._task.cancel():
            await asyncio.wait([self._task])
            await self._end_process()  # Its report would be taken for the next one.

    async def _continue(self, report: ApplyReport | None) -> None:
        if report is None or report.is_temporary:
            report = await self._apply_until(lambda report: not report.is_temporary, RETRY_MAX_S)
        clock, pause_s = self._environment.clock, 0.0
        while True:
            await self._end_process()
            await asyncio.sleep(pause_s)
            await self._until_outdated(report)
            begun_s = clock.monotonic()
            was_applied = _state_of(report) is ApplyState.APPLIED
            report = await self._attempt(Action.COMPARE)
            pause_s = min(COMPARE_PAUSE_FACTOR * (clock.monotonic() - begun_s), RETRY_MAX_S)
            if was_applied and _state_of(report) is not ApplyState.APPLIED:
                pause_s = 0.0  # Someone has edited the file, and probably applies it next.

    async def _until_outdated(self, report: ApplyReport) -> None:
        """Waits until the cluster file must be compared with the cluster again.

        An edit of the file always ends the wait. If the cluster does not match the file, the wait also ends when the
        metadata changes, or after `RETRY_MAX_S`.

        The timeout is needed because this broker cannot watch for schema changes. Schemas are stored in the schema
        registry's topic, and this broker may have no replica of that topic.
        """
        clock = self._environment.clock
        differs, expiry_s = _state_of(report) is not ApplyState.APPLIED, clock.monotonic() + RETRY_MAX_S
        while await self._modification_times(list(self._modified)) == self._modified:
            if differs and (clock.monotonic() > expiry_s or self._declarable_metadata() != self._compared):
                return
            await asyncio.sleep(WATCH_S)

    def _declarable_metadata(self) -> object:
        image = self._node.quorum.cache.image
        replicas = {
            name: sum(len(each.replicas) for each in topic.partitions.values())
            for name, topic in image.topics.by_name.items()
        }
        schemas = self._node.broker.replicas.find(SCHEMAS_TOPIC, 0)
        schemas_end = None if schemas is None else schemas.log.high_watermark
        return image.cluster, image.configs, image.acls, image.scram, image.client_quotas, replicas, schemas_end

    async def _modification_times(self, paths: list[str]) -> dict[str, int | None]:
        def read() -> dict[str, int | None]:
            times: dict[str, int | None] = dict.fromkeys(paths)
            for path in paths:
                with suppress(OSError):  # The next attempt reports it.
                    times[path] = self._environment.files.modified_ms(path)
            return times

        return await self._environment.executor.run(read)

    async def _apply_until(self, is_final: Callable[[ApplyReport], bool], pause_max_s: float) -> ApplyReport:
        backoff = Backoff(RETRY_S, pause_max_s)
        while not is_final(report := await self._attempt(Action.APPLY)):
            await asyncio.sleep(backoff.next_delay())
        return report

    async def _attempt(self, action: Action, *, uses_history: bool = True) -> ApplyReport:
        self._modified = await self._modification_times(list(self._modified))
        self._compared = self._declarable_metadata()
        cache = self._node.quorum.cache
        brokers, configs = cache.image.cluster.brokers, cache.image.configs
        request = replace(
            self._request,
            action=action if self._is_enabled else Action.READ,
            running_brokers=[each for each in brokers if each == self._node_id or cache.is_alive(each)],
            histories={each: configs.of_broker(each).get(HISTORY_KEY, "") for each in brokers if uses_history},
        )
        try:
            await self.prepare()
            report = await self._ask(request)
        except OSError as error:
            await self._end_process()
            report = ApplyReport(problems=[f"the process that applies it has failed: {error}"], is_temporary=True)
        self._is_new &= bool(report.problems)
        self._state.defers_auto_creation = self._is_new
        self._state.unknown_topics = set(report.possible_topics) - self._state.topics.keys() - INTERNAL_TOPICS.keys()
        self._publish(report)
        if self._is_enabled:
            self._log(report, is_repeated=action is Action.COMPARE)
        if report.problems and self._node.pending_startup:
            self._node.pending_startup = f"{self._file} is not applied yet: {report.problems[0]}"
        return report

    def _publish(self, report: ApplyReport) -> None:
        if self._is_enabled:
            status = ApplyStatus(
                broker=self._node_id,
                state=_state_of(report),
                is_new_cluster=self._is_new,
                file=self._file,
                reason=some_of(report.problems + report.withheld or report.skipped),
            )
            self._state.update(status)

    def _log(self, report: ApplyReport, *, is_repeated: bool) -> None:
        for change in report.changes:
            logger.info("applied: %s", change)
        warnings = report.warnings + [f"{each}; `barnabas apply` makes it" for each in report.withheld]
        lines = warnings + report.problems
        has_changed, self._logged = lines != self._logged, lines
        if has_changed:
            for warning in warnings:
                logger.warning("%s: %s", self._file, warning)
            for problem in report.problems:
                level, when = (logging.WARNING, " yet") if report.is_temporary else (logging.ERROR, "")
                logger.log(level, "%s is not applied%s: %s", self._file, when, problem)
        if not report.problems and (has_changed or not is_repeated):
            logger.info("%s is applied%s", self._file, " only in part" if report.withheld else "")

    async def _ask(self, request: ApplyRequest) -> ApplyReport:
        child = self._child
        assert child is not None
        ours, theirs = socket.socketpair()
        with theirs:
            await self._node.broker.server.serve_own(ours)
            child.send(request, [theirs])
        while not isinstance(message := await child.receive(), ApplyReport):
            if isinstance(message, FileContent):
                await self._take_content(message)
            else:
                child.send(await self._ask_peer(message))
        return message

    async def _take_content(self, content: FileContent) -> None:
        self._state.topics = {topic.name: topic for topic in content.topics}
        self._state.defers_auto_creation = self._is_new
        now = await self._modification_times([self._file, *content.schema_files])
        self._modified = {path: self._modified.get(path, time) for path, time in now.items()}

    async def _ask_peer(self, wanted: PeerRequest) -> Message | str:
        try:
            with closing(self._node.broker.cluster_file_connections()) as connections:
                return await connections.to(wanted.broker).send(wanted.request, timeout_s=PEER_TIMEOUT_S)
        except (OSError, ApiError, DecodeError) as error:
            return str(error)

    async def _end_process(self) -> None:
        child, self._child = self._child, None
        if child is not None:
            await child.kill()


def _state_of(report: ApplyReport) -> ApplyState:
    if report.problems:
        return ApplyState.PENDING if report.is_temporary else ApplyState.FAILED
    return ApplyState.WITHHELD if report.withheld else ApplyState.APPLIED


def _has_records(config: NodeConfig, environment: Environment) -> bool:
    """Whether any of the node's log directories holds a partition of a user topic."""
    for directory in config.log_dirs:
        with suppress(OSError):  # The node reports it.
            for name in environment.files.list_dir(directory):
                topic, _, partition = name.rpartition("-")
                if partition.isdigit() and topic not in _NO_RECORDS:
                    return True
    return False
