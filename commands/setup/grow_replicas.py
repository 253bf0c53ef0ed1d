"""The steps of `barnabas cluster grow` that add replicas and raise min.insync.replicas.

A topic can have one replica and min.insync.replicas=2, for example after a restore. Such a topic still accepts writes,
because a partition never needs more in-sync replicas than it has replicas. But as soon as replicas are added, a
partition needs two in sync. It would then reject writes until a new replica has copied the log. So the command lowers
the topic's min.insync.replicas during the copy. The original value is saved in a file, so that the next run can restore
it after an interruption.
"""

from __future__ import annotations

import argparse
import json
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final
from urllib.parse import quote

from admin.balance import reassignment, throttle
from admin.balance.executor import retry
from admin.balance.layout import Move, Moves
from admin.balance.observe import largest_sizes, running_moves
from client.availability.admin_source import MIN_ISR
from client.client import Client
from client.configs import BROKER, TOPIC, Resource, alter_configs, describe_configs
from client.log_dirs import Directory, describe_log_dirs
from client.reassignments import reassign, reassignments
from client.topics import all_topics, topic_names
from commands.setup.installation import PRIVATE, make_folder, write_file
from commands.setup.members import Membership
from commands.setup.node_settings import MIN_IN_SYNC, REPLICAS
from commands.setup.plan import Plan, SetupError, wait_until_clear
from commands.setup.rules.growing import Minimum, check_minimums, check_same_retention, check_space, find_held_up
from common.listing import some_of
from common.machines import Topology
from common.paths import exists
from common.quantities import pluralize, size_text
from config.durability_keys import MIN_REPLICAS
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS

_OF_TOPIC: Final = 1
BATCH_PARTITIONS: Final = 1000
"""The maximum number of partitions in one reassignment request. A controller accepts at most 10,000."""


class ReplicaGrowth:
    def __init__(
        self,
        client: Client,
        cluster: Membership,
        options: argparse.Namespace,
        state_folder: Path,
        cluster_id: str,
        wait_for_moves: Callable[[Moves], None],
    ) -> None:
        self._wait_for_moves = wait_for_moves
        self._client = client
        self._cluster = cluster
        self._racks = {each.id: each.settings.get("broker.rack") or None for each in cluster.serving}
        self._default_minimum = min(int(each.settings.get(MIN_ISR) or 1) for each in cluster.serving)
        # Apache Kafka does not report this key, and has no use for it.
        reported = [each.settings[MIN_REPLICAS] for each in cluster.serving if each.settings.get(MIN_REPLICAS)]
        self._lacks_min_replicas = any(int(each) < REPLICAS for each in reported)
        self._rate = None if options.no_throttle else throttle.marked_rate(options.throttle)
        self._lowered_file = state_folder / f".grow-{quote(cluster_id, safe='')}.json"

    def plan_copies(self, plan: Plan) -> None:
        minimums = self._read_minimums()
        factors = {
            topic.name: min(len(each.replicas) for each in topic.partitions) for topic in all_topics(self._client)
        }
        check_minimums(minimums, factors)
        moves = self._plan_moves()
        check_space(moves, self._read_directories())
        details = [f"topics: {some_of(sorted({each.topic for each in moves}))}"] if moves else []
        if held_up := find_held_up(moves, minimums):
            details.append(f"{MIN_ISR} is lowered during the copy, so that writes continue: {some_of(sorted(held_up))}")
        if moves:
            check_same_retention(self._cluster)
            size = size_text(sum(each.copied_bytes for each in moves.values()))
            plan.add(
                f"Give {pluralize(len(moves), 'partition')} three replicas, and copy {size}", self.replicate, details
            )
        elif reassignments(self._client) or exists(self._lowered_file):
            plan.add("Finish the copies that have begun", self.replicate)

    def plan_minimums(self, plan: Plan) -> None:
        if self._default_minimum < MIN_IN_SYNC or INTERNAL_TOPICS.keys() & self.find_low_minimums():
            detail = f"{MIN_ISR}={MIN_IN_SYNC}, for the cluster and its internal topics"
            plan.add("Require two replicas for each write", self._raise_minimums, [detail])
        if self._lacks_min_replicas:
            plan.add(
                "Give new topics three replicas, even if an application asks for fewer",
                lambda: alter_configs(self._client, Resource(BROKER, ""), {MIN_REPLICAS: str(REPLICAS)}),
                [f"{MIN_REPLICAS}={REPLICAS}, for the cluster"],
            )

    def replicate(self) -> None:
        client = self._client
        if moving := reassignments(client):
            retry(client, lambda: throttle.change_rate(client, self._rate))
            self._wait_for_moves(running_moves(moving, self._read_directories()))
        while moves := self._plan_moves():
            self._copy(dict(list(moves.items())[:BATCH_PARTITIONS]))
        retry(client, lambda: throttle.end(client, reassignments(client), {}))
        self._set_minimums(self._read_lowered())
        self._lowered_file.unlink(missing_ok=True)

    def find_low_minimums(self) -> list[str]:
        return sorted(name for name, each in self._read_minimums().items() if each.is_own and each.value < MIN_IN_SYNC)

    def _plan_moves(self) -> Moves:
        present = {
            TopicPartition(topic.name, each.number): each.replicas
            for topic in all_topics(self._client)
            for each in topic.partitions
            if len(each.replicas) < REPLICAS
        }
        sizes = largest_sizes(self._read_directories()) if present else {}
        planned = reassignment.plan(present, self._racks.keys(), Topology(self._racks, self._cluster.hosts), REPLICAS)
        return {name: Move(present[name], after, sizes.get(name, 0)) for name, after in planned.items()}

    def _read_directories(self) -> list[Directory]:
        self._client.retry(self._client.fresh_view)
        return describe_log_dirs(self._client, self._racks)[0]

    def _copy(self, moves: Moves) -> None:
        client = self._client
        minimums = self._read_minimums()
        if held_up := find_held_up(moves, minimums):
            old = {name: minimums[name].value if minimums[name].is_own else None for name in held_up}
            make_folder(self._lowered_file.parent, 0o700)
            write_file(self._lowered_file, json.dumps(old | self._read_lowered()).encode(), PRIVATE)
            self._set_minimums(held_up)
        if (rate := self._rate) is not None:
            retry(client, lambda: throttle.add(client, moves, rate))
        refused = retry(client, lambda: reassign(client, {name: each.after for name, each in moves.items()}))
        for name, error in refused.items():
            if error.code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise SetupError(f"{name} cannot get three replicas: {error}")
        self._wait_for_moves(moves)

    def _raise_minimums(self) -> None:
        if self._default_minimum < MIN_IN_SYNC:
            alter_configs(self._client, Resource(BROKER, ""), {MIN_ISR: str(MIN_IN_SYNC)})
        self._set_minimums({name: MIN_IN_SYNC for name in self.find_low_minimums() if name in INTERNAL_TOPICS})

    def _read_lowered(self) -> dict[str, int | None]:
        """Returns the original min.insync.replicas of each topic whose value `grow` has temporarily lowered.

        None means that the topic had no value of its own.
        """
        return dict(json.loads(self._lowered_file.read_bytes())) if exists(self._lowered_file) else {}

    def _read_minimums(self) -> dict[str, Minimum]:
        client = self._client
        found = retry(
            client,
            lambda: describe_configs(client, [Resource(TOPIC, each) for each in topic_names(client)], keys=[MIN_ISR]),
        )
        return {
            topic.name: Minimum(int(entries[0].value or 1), entries[0].config_source == _OF_TOPIC)
            for topic, entries in found.items()
        }

    def _set_minimums(self, wanted: Mapping[str, int | None]) -> None:
        """Sets min.insync.replicas for each topic in `wanted`, and waits until the broker reports the new values.

        None removes the topic's own value.
        """
        client = self._client

        def find_pending() -> list[str]:
            own = {name: each.value if each.is_own else None for name, each in self._read_minimums().items()}
            return [name for name, value in wanted.items() if own.get(name, value) != value]

        def change(name: str) -> None:
            changes = {} if wanted[name] is None else {MIN_ISR: str(wanted[name])}
            alter_configs(client, Resource(TOPIC, name), changes, {MIN_ISR} - changes.keys())

        if wanted:
            retry(client, lambda: client.map_by_key(change, find_pending()))
            wait_until_clear(lambda: f"the new {MIN_ISR} is not in effect yet" if find_pending() else None)
