"""A planted bug is a patch of the running program, and a plan that reveals it quickly."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any, Final, NamedTuple

from tests.faults.simulation.plan import Plan

POWER: Final = ("power_cut_all", "power_cut", "power_cut_leader")
CUTS: Final = ("isolate_leader", "kill_leader", "isolate", "roll")


class Bug(NamedTuple):
    name: str
    breaks: str
    plant: Callable[[], AbstractContextManager[Any]]
    kinds: tuple[str, ...]
    is_synced: bool = False
    changes: dict[str, Any] = {}  # noqa: RUF012

    def plan(self, plan: Plan) -> Plan:
        """Returns the seed's plan, adapted to the bug."""
        fields = {
            **plan.__dict__,
            "kinds": self.kinds,
            "is_synced": self.is_synced,
            "think_s": 0.1,
            "floor": {},
            "transactors": 0,
            "copiers": 0,
            "committers": 0,
            "members": 0,
            "static_members": 0,
            "records_age_ms": 0,
            "recreators": 0,
            "tables": 0,
            "directories": 1,
            "left_out": 0,
            "properties": {},
            "is_dynamic": False,
            **self.changes,
        }
        configs = {key: value for key, value in plan.topic_configs.items() if key != "flush.messages"}
        fields["topic_configs"] = {**configs, "flush.messages": "1"} if self.is_synced else configs
        fields.update(
            controllers=self.changes.get("controllers", (1, 2, 3)), brokers=self.changes.get("brokers", (1, 2, 3)),
            replication_factor=3,
            min_insync=self.changes.get("min_insync", 2), faults=self.changes.get("faults", 8),
        )  # fmt: skip
        return Plan(**fields)
