"""Planted bugs of consumer groups. Members use the consumer protocol in every third seed only."""

from __future__ import annotations

from contextlib import AbstractContextManager
from typing import Any, Final
from unittest.mock import patch

import broker.coordinator.groups.consumer.reconciliation
from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
from tests.faults.simulation.planting import Bug

CHANGES: Final = {"members": 3, "calm_s": 3.0, "faults": 12}


def _owners_not_awaited() -> AbstractContextManager[Any]:
    right = broker.coordinator.groups.consumer.reconciliation._next

    def wrong(member: Any, target: Any, reported: Any, subscribed: Any, owners: Any, withheld: Any) -> Any:
        return right(member, target, reported, subscribed, {}, withheld)

    return patch.object(broker.coordinator.groups.consumer.reconciliation, "_next", wrong)


def _old_members_commit() -> AbstractContextManager[Any]:
    return patch.object(ConsumerGroup, "check_commit", lambda *_: None)


def _changed_topics_ignored() -> AbstractContextManager[Any]:
    return patch("broker.coordinator.groups.classic.membership.find_outdated_assignment", lambda *_: None)


GROUP_BUGS: Final = (
    Bug(
        "changed-topics-ignored", "a static member gets the assignment for its old topics", _changed_topics_ignored,
        ("kill_coordinator", "reset"), changes={"static_members": 2, "faults": 4},
    ),
    Bug(
        "owners-not-awaited", "a member gets partitions that another one still has", _owners_not_awaited,
        ("kill_coordinator", "slow_links", "reset"), changes=CHANGES,
    ),
    Bug(
        "old-members-commit", "who has lost its partitions still commits", _old_members_commit,
        ("kill_coordinator", "slow_links", "reset"), changes=CHANGES,
    ),
)  # fmt: skip
