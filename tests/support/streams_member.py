"""A member of a streams group that sends heartbeats when a test says so, and processes nothing."""

from __future__ import annotations

from client.client import Client
from client.errors import check
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest as Heartbeat
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatResponse
from tests.support.waiting import wait_until


class StreamsMember:
    """By default it has one subtopology, which joins the sources and has one store.

    0 `replicas` means the broker's default.
    """

    def __init__(
        self, client: Client, group: str, member_id: str, *sources: str, replicas: int = 0, subtopologies=()
    ) -> None:
        self._client = client
        joined = Heartbeat.CopartitionGroup(source_topics=list(range(len(sources))))
        subtopology = Heartbeat.Subtopology(
            subtopology_id="0",
            source_topics=list(sources),
            state_changelog_topics=[Heartbeat.TopicInfo(name=f"{group}-store-changelog", replication_factor=replicas)],
            copartition_groups=[joined],
        )
        self._request = Heartbeat(
            group_id=group,
            member_id=member_id,
            process_id=f"process-{member_id}",
            rebalance_timeout_ms=300_000,
            topology=Heartbeat.Topology(subtopologies=list(subtopologies) or [subtopology]),
            active_tasks=[],
            standby_tasks=[],
            warmup_tasks=[],
        )
        self.active: list[int] = []

    def beat(self) -> list[int]:
        """Reports the tasks of the last answer as its own, and returns the partitions of its active tasks now."""
        request = self._request

        def attempt() -> StreamsGroupHeartbeatResponse:
            address = self._client.coordinator(request.group_id, is_new=True).address
            response = self._client.ask_at(address, request, StreamsGroupHeartbeatResponse)
            check(response.error_code, response.error_message)
            return response

        response = self._client.retry(attempt)
        request.member_epoch, request.topology = response.member_epoch, None
        if response.active_tasks is not None:
            self.active = sorted(partition for each in response.active_tasks for partition in each.partitions)
            request.active_tasks = [
                Heartbeat.TaskIds(subtopology_id=each.subtopology_id, partitions=each.partitions)
                for each in response.active_tasks
            ]
        return self.active

    def take(self, count: int) -> None:
        """Sends heartbeats until it runs so many tasks."""
        wait_until(lambda: len(self.beat()) == count, f"{count} tasks")
        self.beat()

    def leave(self) -> None:
        self._request.member_epoch = -1
        self.beat()
