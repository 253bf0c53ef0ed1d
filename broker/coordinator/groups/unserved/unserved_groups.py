"""The groups of a shard that this coordinator does not serve: what the log says of them, and the end of their
members."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from typing import Any

from broker.coordinator.groups.group import GroupKind
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.groups.unserved.unserved_group import (
    KIND_OF_RECORD,
    RECORD_TYPES,
    RECORDS_WITH_STATE,
    UnservedGroup,
)
from broker.coordinator.runtime.shard import NOTHING, Outcome, ShardTimers
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.schema import Message

logger = logging.getLogger(__name__)


class UnservedGroups:
    record_types = frozenset(KIND_OF_RECORD)
    decoded_record_types = RECORDS_WITH_STATE

    def __init__(self, topic_partition: TopicPartition, settings: GroupSettings, timers: ShardTimers) -> None:
        self.groups: dict[str, UnservedGroup] = {}
        self._topic_partition = topic_partition
        self._settings = settings
        self._timers = timers

    # ---- the log

    def replay(self, key: Any, value: Message | None, timestamp_ms: int) -> None:
        kind = KIND_OF_RECORD[key.SPEC.key]
        group = self.groups.get(key.group_id)
        if value is None and key.SPEC.key == RECORD_TYPES[kind].group:
            self.groups.pop(key.group_id, None)
        elif group is None and value is not None:
            group = self.groups[key.group_id] = UnservedGroup(key.group_id, kind)
            group.replay(key, value, timestamp_ms)
        elif group is not None and group.kind is kind:
            group.replay(key, value, timestamp_ms)

    def forget(self, group_id: str) -> None:
        self.groups.pop(group_id, None)

    def hard_state(self) -> dict[str, object]:
        return {group.group_id: group.hard_state() for group in self.groups.values()}

    # ---- after a load

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        for group in self.groups.values():
            self._open(group)
            yield

    def _open(self, group: UnservedGroup) -> None:
        if group.kind is GroupKind.SHARE:
            logger.warning(
                "%s holds the share group %s: it is kept, but not served", self._topic_partition, group.group_id
            )
        if group.is_empty:
            return
        timeout_ms = self._settings.share_session_timeout_ms
        logger.warning(
            "group %s has %d members of the %s protocol, which is not served: they are removed in %d s",
            group.group_id,
            len(group.members),
            group.kind.value,
            timeout_ms // 1000,
        )
        self._end_sessions(group, timeout_ms)

    def _end_sessions(self, group: UnservedGroup, timeout_ms: int) -> None:
        """Removes all members `timeout_ms` from now. If that cannot be recorded, their sessions begin anew."""

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if error:
                self._end_sessions(group, timeout_ms)
            else:
                logger.info("group %s: the sessions of its members have ended", group.group_id)

        def remove(now_ms: int) -> Outcome[None]:
            return NOTHING if group.is_empty else Outcome(None, group.without_members(), on_done=on_done)

        self._timers.schedule(("unserved-sessions", group.group_id), timeout_ms, remove)
