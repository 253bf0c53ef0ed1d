"""Compares a cluster file with a cluster, and applies the differences.

The cluster validates all changes before any of them is made. Nothing is ever removed, and each step can be repeated. So
if a run is interrupted, the next run completes the work.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from admin.dead_letters.topics import PlannedSettings, check_topic
from client.client import Client
from client.errors import ClientError, RefusedError
from client.schemas.registry import Registry
from commands.cluster_file.access import plan_acls, plan_quotas, plan_users
from commands.cluster_file.changes import Plan
from commands.cluster_file.declarations import Declarations
from commands.cluster_file.protection import plan_protection
from commands.cluster_file.subjects import SubjectPlanner
from commands.cluster_file.topics import TopicPlanner
from common.backoff import Backoff
from common.listing import some_of
from config.dead_letters import TOPIC_NAME

VISIBLE_S: Final = 15.0
"""The maximum time to wait for the changes from a cluster file to appear in the broker's responses."""
PAUSE_S: Final = 0.02


class Applier(NamedTuple):
    client: Client
    registry: Registry | None
    """The schema registry client. Only a file with schemas needs one."""
    wanted: Declarations
    withholds: bool = False
    running_brokers: Sequence[int] | None = None
    """The ids of the running brokers. Set this if `client` cannot list the brokers."""
    existed: frozenset[str] = frozenset()

    def plan(self, *, updates_passwords: bool = False) -> Plan:
        """Compares the file with the cluster, and returns the changes without making them. Raises ClientError."""
        plan = self._plan_steps(updates_passwords=updates_passwords)
        plan_protection(self.client, self.wanted, plan, self.running_brokers)
        return plan

    def _plan_steps(self, *, updates_passwords: bool = False) -> Plan:
        plan = Plan(self.withholds, self.existed, warnings=list(self.wanted.warnings))
        TopicPlanner(self.client, self.wanted, plan, running_brokers=self.running_brokers).plan()
        # A registry creates its topic at its first request, with no more replicas than there are brokers.
        if self.registry is not None and not plan.lacks_brokers:
            SubjectPlanner(self.registry, plan).plan(self.wanted.subjects)
        plan_users(self.client, self.wanted.users, plan, updates_passwords=updates_passwords)
        plan_quotas(self.client, self.wanted.quotas, plan)
        plan_acls(self.client, self.wanted.acls, self.wanted.users, plan, self.running_brokers)
        plan.warnings.extend(self._check_dead_letter_topics())
        return plan

    def _check_dead_letter_topics(self) -> Iterator[str]:
        def check(group: str) -> list[str]:
            declared = self.wanted.topics.get(names[group])
            planned = PlannedSettings(self.wanted.cluster.values, None if declared is None else declared.config)
            return check_topic(self.client, names[group], planned).warnings

        groups = self.wanted.groups
        names = {group: name for group, each in groups.items() if (name := each.values.get(TOPIC_NAME, "").strip())}
        for group, warnings in self.client.map_by_key(check, names).items():
            yield from (f"{groups[group].place}: group {group}: {each}" for each in warnings)

    def apply(self, plan: Plan) -> None:
        """Runs the plan's steps, and waits until the cluster shows the changes. Raises ClientError at the first
        failure.
        """
        assert not plan.problems
        for step in plan.steps:
            step()
        deadline_s, backoff = time.monotonic() + VISIBLE_S, Backoff(PAUSE_S, 1.0)
        while left := self._differences(plan):
            if time.monotonic() > deadline_s:
                raise UnsettledError(f"The cluster still differs, perhaps by somebody else's change: {some_of(left)}")
            time.sleep(backoff.next_delay())
        for step in plan.last_steps:
            step()

    def _differences(self, applied: Plan) -> list[str]:
        try:
            now = self._plan_steps()
        except RefusedError as error:
            if error.missing_permission is None:
                raise
            # Creating a topic with settings takes fewer permissions than reading them.
            cause = ", because of the new ACLs" if any(each.kind == "acl" for each in applied.changes) else ""
            applied.warnings.append(f"the result is not verified{cause}: {error}")
            return []
        applied.missing = now.missing
        return [*map(str, now.changes), *now.problems]


class UnsettledError(ClientError):
    """Raised when all steps of a plan have succeeded, but the cluster still does not match the cluster file."""
