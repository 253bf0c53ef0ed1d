"""A thread of a Streams application as the coordinator knows it: it sends heartbeats, and follows the answers."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from broker.coordinator.groups.group import ClientInfo
from broker.coordinator.groups.settings import StreamsSettings
from broker.coordinator.groups.streams.heartbeats import HeartbeatResult
from broker.coordinator.groups.streams.statuses import StatusCode
from broker.coordinator.groups.streams.tasks import NO_TASKS, Tasks
from broker.coordinator.runtime.results import ResultOrFuture
from protocol.errors import ErrorCode
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest as Request
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatResponse as Response
from tests.unit.broker.coordinator.groups.bench import GROUP, HOST, REBALANCE_MS, Bench, now

GONE = (ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND)
"""On these errors a member gives up its whole assignment and rejoins."""


def subtopology(
    name: str,
    *sources: str,
    reads: dict[str, int] | None = None,
    writes: Sequence[str] = (),
    logs: Sequence[str] = (),
    is_join: bool = False,
) -> Request.Subtopology:
    """`reads` has the repartition topics with their fixed numbers of partitions, or 0. A join has all inputs in one
    copartition group."""
    read = [Request.TopicInfo(name=topic, partitions=count) for topic, count in (reads or {}).items()]
    joined = Request.CopartitionGroup(
        source_topics=list(range(len(sources))), repartition_source_topics=list(range(len(read)))
    )
    compacted = [Request.KeyValue(key="cleanup.policy", value="compact")]
    return Request.Subtopology(
        subtopology_id=name,
        source_topics=list(sources),
        repartition_source_topics=read,
        repartition_sink_topics=list(writes),
        state_changelog_topics=[Request.TopicInfo(name=topic, topic_configs=compacted) for topic in logs],
        copartition_groups=[joined] if is_join else [],
    )


def topology(*subtopologies: Request.Subtopology, epoch: int = 0) -> Request.Topology:
    return Request.Topology(epoch=epoch, subtopologies=list(subtopologies))


STATEFUL = topology(subtopology("0", "t", logs=["t0"]))
"""Three stateful tasks. Their topics exist."""


def heartbeat(
    bench: Bench, member_id: str, epoch: int, *, version: int = 1, **fields: Any
) -> ResultOrFuture[HeartbeatResult]:
    """Sends a heartbeat with only the given fields."""
    request = Request(**{"group_id": GROUP, "member_id": member_id, "member_epoch": epoch, **fields})
    return bench.coordinator.streams.heartbeat(ClientInfo("client", HOST, version), request)


def described(bench: Bench, group_id: str = GROUP) -> Any:
    (group,) = now(bench.coordinator.streams.describe([group_id]))
    return group


async def started(*, size_max: int = 100, **settings: Any) -> Bench:
    """Starts a coordinator whose streams groups have these settings. They have no initial delay unless one is given."""
    of_groups = StreamsSettings(**{"initial_rebalance_delay_ms": 0, **settings})
    bench = Bench(streams=lambda _: of_groups, streams_group_size_max=size_max)
    await bench.start()
    return bench


class Member:
    def __init__(self, bench: Bench, member_id: str, topology: Request.Topology = STATEFUL, **joining: Any) -> None:
        """`joining` has further fields of the first request."""
        self.bench = bench
        self.member_id = member_id
        self.always: dict[str, Any] = {
            name: joining.pop(name) for name in ("instance_id", "group_id") if name in joining
        }
        self.joining = {"topology": topology, "rebalance_timeout_ms": REBALANCE_MS, "process_id": member_id, **joining}
        self.epoch = 0
        self.held = self.assigned = NO_TASKS
        self.reported: Tasks | None = None
        """The tasks in the last request that has had a good answer. Like Java's client, it repeats them only after a
        failure."""
        self.heard = HeartbeatResult(Response())
        self.endpoints_epoch = -1
        self.endpoints: dict[int, list[int]] = {}
        """The active partitions by port."""
        self._sent: Tasks | None = None

    def ask(self, *, epoch: int | None = None, **fields: Any) -> ResultOrFuture[HeartbeatResult]:
        said: dict[str, Any] = {"endpoint_information_epoch": self.endpoints_epoch, **self.always}
        if self.epoch == 0 and epoch is None:
            said |= self.joining
        if self.held != self.reported:
            roles = "active_tasks", "standby_tasks", "warmup_tasks"
            said.update(zip(roles, self.held.listed(Request.TaskIds), strict=True))
        self.reported, self._sent = None, self.held
        return heartbeat(self.bench, self.member_id, self.epoch if epoch is None else epoch, **said | fields)

    def take(self, heard: HeartbeatResult, *, is_slow: bool = False) -> ErrorCode:
        """Follows an answer. A member that `is_slow` keeps its old tasks for now."""
        self.heard, response = heard, heard.response
        error = ErrorCode(response.error_code)
        if error in GONE:
            self.forget()
        if error:
            return error
        self.epoch, self.reported = response.member_epoch, self._sent
        self.endpoints_epoch = response.endpoint_information_epoch
        if response.partitions_by_user_endpoint is not None:
            self.endpoints = {
                each.user_endpoint.port: [number for topic in each.active_partitions for number in topic.partitions]
                for each in response.partitions_by_user_endpoint
            }
        if response.active_tasks is not None:
            self.assigned = Tasks.of(response.active_tasks, response.standby_tasks or (), response.warmup_tasks or ())
        if not is_slow:
            self.held = self.assigned
        return error

    def forget(self) -> None:
        self.epoch, self.held, self.assigned, self.reported = 0, NO_TASKS, NO_TASKS, None

    def heartbeat(self, *, is_slow: bool = False, **fields: Any) -> ErrorCode:
        return self.take(now(self.ask(**fields)), is_slow=is_slow)

    def leave(self, *, for_good: bool = True, **fields: Any) -> ErrorCode:
        error = ErrorCode(now(self.ask(epoch=-1 if for_good else -2, **fields)).response.error_code)
        self.forget()
        return error

    @property
    def statuses(self) -> dict[StatusCode, str]:
        return {StatusCode(each.status_code): each.status_detail for each in self.heard.response.status or ()}


def settle(bench: Bench, members: Iterable[Member], rounds: int = 6) -> None:
    """Lets all members send heartbeats until everything is assigned."""
    for _ in range(rounds):
        for member in members:
            assert member.heartbeat() == ErrorCode.NONE
        bench.time.pass_ms(1_000)
    assert described(bench).group_state == "Stable"
