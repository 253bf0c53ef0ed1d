"""`barnabas cluster decommission`: moves all replicas off brokers or off one log directory, and removes controllers
from the quorum's voters.

The directories are cordoned first (KIP-1066), so that no new replicas are placed on them. At the end, the command runs
the same check as `barnabas cluster can-stop`. A node is reported as safe to stop only if it has no replicas and is not
a voter.
"""

from __future__ import annotations

import argparse
import posixpath
import time
from collections.abc import Collection
from typing import Final

from admin.balance.executor import POLL_S, PROPAGATION_S, ROUNDS_MAX, missing_brokers, retry
from admin.balance.layout import Layout, Moves, PlanError, is_on_full_disk
from admin.balance.observe import Observation
from admin.balance.planner import is_in, plan_decommission
from client.advice import command
from client.availability.admin_source import observe_for_stop
from client.client import Client
from client.configs import BROKER, Resource, alter_configs, describe_configs
from client.errors import ClientError, RefusedError
from client.name_matching import unknown_name_error
from client.reassignments import reassign
from commands.arguments import client_of, output_format, usage_error
from commands.client.attempts import Attempts
from commands.client.operations.monitor import new_executor, say
from commands.client.operations.plan_output import describe_moves, show_plan
from commands.client.operations.vote_removal import VoteRemoval
from commands.terminal.questions import confirm
from commands.terminal.rows import OutputMode, note, show, warn
from common.exits import OK
from common.listing import some_of
from common.process_layout import NODE_IDS_APART
from common.quantities import pluralize
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

CORDONED: Final = "cordoned.log.dirs"


def run(options: argparse.Namespace) -> int:
    if options.directory is not None and len(options.nodes) > 1:
        usage_error(options, "--dir needs exactly one broker")
    with client_of(options) as client:
        try:
            return _Decommission(client, options).run()
        except PlanError as error:
            raise ClientError(str(error)) from None


class _Decommission:
    def __init__(self, client: Client, options: argparse.Namespace) -> None:
        self._client, self._options = client, options
        self._nodes: list[int] = sorted(set(options.nodes))
        self._directory = None if options.directory is None else posixpath.normpath(options.directory)
        self._attempts = Attempts()
        self._executor = new_executor(client, options, self._attempts)
        nodes = f"node {some_of(self._nodes)}"
        self._subject = nodes if self._directory is None else f"{self._directory} on {nodes}"

    def run(self) -> int:
        client, options, executor = self._client, self._options, self._executor
        if not options.dry_run:
            executor.remove_throttles()
        found = self._observe()
        votes = VoteRemoval(client, self._nodes, keeps_votes=options.keep_vote or self._directory is not None)
        self._check(found.layout, votes.known_nodes)
        moves = self._plan(found)
        votes.explain(found.layout)
        doomed = self._doomed_moves(found)
        if doomed:
            say(f"The running moves of {some_of(doomed)} will be cancelled, because their target is down or full.")
        if options.dry_run:
            say(f"This would move {describe_moves(moves, options)}.")
            return OK
        confirm(f"Decommission {self._subject}, and move {describe_moves(moves, options)}?", options.yes)
        self._cordon(found.layout)
        for _ in range(ROUNDS_MAX):
            self._cancel(self._doomed_moves(found))
            executor.run(found.layout, moves)
            found = self._observe()
            if self._attempts.code or not self._can_progress(found):
                break
            moves = self._plan(found)
        self._check_empty(found)
        executor.remove_throttles()
        votes.remove()
        companions = self._verify(votes) if self._directory is None else []
        for node in self._nodes:
            self._report(node, found.layout, votes, [each for each in companions if not (node - each) % NODE_IDS_APART])
        return self._attempts.code

    def _verify(self, votes: VoteRemoval) -> list[int]:
        """Checks once more that the decommissioned nodes have no replicas, and raises ClientError if they do.

        Returns the ids of the other nodes that would stop too, because they share a system service with a
        decommissioned node.
        """
        nodes = set(self._nodes)
        state = retry(self._client, lambda: observe_for_stop(self._client, nodes))
        if remaining := [f"{each.topic}-{each.partition}" for each in state.partitions if nodes & set(each.replicas)]:
            raise ClientError(f"Do not remove {self._subject}: it has been given {some_of(remaining)}. Run this again")
        if state.liveness is not None:
            votes.note_voters(nodes & state.liveness.voters)
        return sorted(state.stopping - nodes)

    def _observe(self) -> Observation:
        """Returns the cluster's current replica layout.

        Raises ClientError if the user lacks the permission to describe some topics, because their replicas would be
        left behind.
        """
        until = time.monotonic() + PROPAGATION_S
        while (found := self._executor.observe()).hidden_topics:
            if time.monotonic() > until:
                topics = pluralize(len(found.hidden_topics), "topic")
                raise ClientError(f"The brokers store {topics} that this user may not describe, and so cannot move")
            time.sleep(POLL_S)
        return found

    def _check(self, layout: Layout, quorum: Collection[int]) -> None:
        known = {*quorum, *layout.brokers}.union(*(each.replicas for each in layout.partitions.values()))
        for node in self._nodes:
            if node not in known:
                raise unknown_name_error(str(node), map(str, sorted(known)), "node")
        if self._directory is None:
            if not any(each.is_alive for broker, each in layout.brokers.items() if broker not in self._nodes):
                raise ClientError("No running broker would remain. Add one first")
            return
        broker = layout.brokers.get(self._nodes[0])
        if broker is None or not broker.is_alive:
            raise ClientError(f"Node {self._nodes[0]} is not a running broker: start it, or leave out --dir")
        if self._directory not in broker.directories:
            paths = ", ".join(broker.directories)
            raise ClientError(f"Broker {self._nodes[0]} has no log directory {self._directory}: it has {paths}")

    def _plan(self, found: Observation) -> Moves:
        layout = found.layout
        moves = plan_decommission(layout, self._nodes, self._directory)
        show_plan(self._client, layout, moves, self._options)
        topology = layout.build_topology()
        for unit, count in (("machine", topology.count_machines), ("rack", topology.count_racks)):
            if fewer := [
                name for name, move in moves.items() if count(move.after) < count(layout.brokers.keys() & move.before)
            ]:
                warn(f"No other {unit} is left for {some_of(fewer)}, so two replicas will share one.")
        staying = {each for move in moves.values() for each in move.after}
        unknown = sorted(each for each, host in layout.hosts.items() if not host and each in staying - found.alive)
        if unknown:
            say(
                f"Broker {some_of(unknown)} is down, and its machine is unknown. If it shares one, run "
                f"`{command('cluster', 'rebalance')}` once it is back."
            )
        if found.running:
            say(f"{some_of(sorted(found.running))} will be planned once the running moves have ended.")
        if offline := [name for name in self._remaining(found) if layout.partitions[name].leader is None]:
            warn(f"{some_of(offline)} cannot be moved without a leader.")
        return moves

    def _remaining(self, found: Observation) -> list[TopicPartition]:
        """Returns the partitions that still have a replica on the nodes or log directory being decommissioned."""
        layout = found.layout
        return [
            name
            for name, each in sorted(layout.partitions.items())
            if any(
                broker in self._nodes and is_in(layout, broker, each.directories, self._directory)
                for broker in (*each.replicas, *(found.running[name].before if name in found.running else ()))
            )
        ]

    def _can_progress(self, found: Observation) -> bool:
        return bool(self._doomed_moves(found)) or any(
            found.layout.partitions[name].leader is not None
            and not (name in found.running and missing_brokers(found.running[name], found.alive))
            for name in self._remaining(found)
        )

    def _doomed_moves(self, found: Observation) -> list[TopicPartition]:
        """Returns the partitions whose reassignment can never finish.

        These partitions are moving to one of the brokers being decommissioned, and that broker is down or has a full
        disk.
        """
        layout = found.layout
        return sorted(
            name
            for name, move in found.running.items()
            if any(
                node not in found.alive or is_on_full_disk(layout, node, layout.partitions[name].directories)
                for node in self._nodes
                if node in move.added and name in layout.partitions
            )
        )

    def _cancel(self, partitions: Collection[TopicPartition]) -> None:
        if partitions:
            for name, error in retry(self._client, lambda: reassign(self._client, dict.fromkeys(partitions))).items():
                if error.code != ErrorCode.NO_REASSIGNMENT_IN_PROGRESS:
                    self._attempts.fail(str(name), error)

    def _cordon(self, layout: Layout) -> None:
        for node in self._nodes:
            broker = layout.brokers.get(node)
            if broker is None or broker.is_cordoned:
                continue
            if not broker.is_alive:  # Only the broker itself accepts this setting.
                warn(
                    f"Broker {node} is down, so it cannot be cordoned. If it returns, it gets new partitions: run "
                    "this again then."
                )
                continue
            paths = [path for path, each in broker.directories.items() if each.is_cordoned or path == self._directory]
            try:
                value = "*" if self._directory is None else ",".join(paths)
                alter_configs(self._client, Resource(BROKER, str(node)), {CORDONED: value})
            except RefusedError as error:
                warn(f"Broker {node} cannot be cordoned, so new topics may still be placed on it: {error}")

    def _check_empty(self, found: Observation) -> None:
        remaining = self._remaining(found)
        if not remaining:
            return
        text = f"Do not remove {self._subject}: it still has {some_of(remaining)}."
        if any(found.layout.partitions[name].leader is None for name in remaining):
            text += (
                " A partition without a leader cannot be copied. Start a broker that has its records, and run this "
                f"again. If they are lost, delete the topic, or see `{command('doctor')}`"
            )
        elif any(name in found.running for name in remaining):
            text += f" Their moves wait for a broker that is down: see `{command('cluster', 'reassign')}`"
        raise ClientError(text)

    def _report(self, node: int, layout: Layout, votes: VoteRemoval, companions: list[int]) -> None:
        broker = layout.brokers.get(node)
        is_running = node in votes.running_nodes if broker is None else broker.is_alive
        uncordon = command("config", "unset", "broker", str(node), CORDONED)
        unregister = [command("cluster", "unregister", str(node))] if broker else []
        unregister += [command("cluster", "unregister", str(node), "--controller")] if node in votes.removed else []
        if self._directory is not None:
            text = (
                f"{self._directory} on broker {node} is empty. To remove it, take it out of log.dirs, restart the "
                f"broker, and then run `{uncordon}`."
            )
            if self._directory == self._metadata_directory(node):
                text += " It still has the metadata log: move __cluster_metadata-0 while the broker is stopped."
        elif node in votes.rejoining:
            text = (
                f"Node {node} has no replicas. It would rejoin the quorum (controller.quorum.auto.join.enable), so "
                "restart it without that setting, or "
                f"stop it once `{command('cluster', 'can-stop', str(node))}` agrees, and then run "
                f"`{command('cluster', 'decommission', str(node))}` again."
            )
        elif node in votes.kept:
            text = f"Node {node} has no replicas, but is still a voter. Restart it with process.roles=controller."
            text += f" Then run `{unregister[0]}`." if unregister else ""
        elif companions:
            text = (
                f"Node {node} has no replicas and no vote, but node {some_of(companions)} runs in the same service "
                "(--processes), and would stop with it. Decommission that too, or restart the service with fewer "
                f"processes once `{command('cluster', 'can-stop', str(node))}` agrees."
            )
            text += f" Then run `{unregister[0]}`." if unregister else ""
        else:
            text = f"Node {node} has no replicas and no vote."
            text += " It can be stopped." if is_running else ""
            commands = " and ".join(f"`{each}`" for each in unregister)
            text += f" {'Then' if is_running else 'Now'} run {commands}." if unregister else ""
        form = output_format(self._options)
        if form is not OutputMode.TABLE:
            can_stop = self._directory is None and node not in votes.kept | votes.rejoining and not companions
            show([{"kind": "result", "node": node, "directory": self._directory, "can_stop": can_stop}], (), form)
        note(text, form)

    def _metadata_directory(self, node: int) -> str:
        resource = Resource(BROKER, str(node))
        keys = ["metadata.log.dir", "log.dirs", "log.dir"]
        values = {each.name: each.value for each in describe_configs(self._client, [resource], keys=keys)[resource]}
        return posixpath.normpath(next(filter(None, map(values.get, keys)), "").split(",")[0].strip())
