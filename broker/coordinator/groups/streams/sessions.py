"""The sessions of the members of streams groups."""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from broker.coordinator.groups.modern.sessions import MemberSessions
from broker.coordinator.groups.streams.members import StreamsMember
from broker.coordinator.groups.streams.records import RECORDS, epoch_record
from broker.coordinator.groups.streams.streams_group import StreamsGroup
from protocol.coordinator.serde import CoordinatorRecord


class StreamsSessions(MemberSessions[StreamsGroup, StreamsMember]):
    kind = "streams"
    records = RECORDS
    assigned_name = "tasks"

    def _session_timeout_ms(self, group_id: str, member: StreamsMember) -> int:
        return self._settings.streams(group_id).timings.session_timeout_ms

    def _next_epoch_records(self, group: StreamsGroup, leaving: Collection[StreamsMember]) -> list[CoordinatorRecord]:
        if any(member.endpoint is not None for member in leaving):
            group.endpoints.change()
        return [epoch_record(group.group_id, replace(group.metadata, epoch=group.epoch + 1))]
