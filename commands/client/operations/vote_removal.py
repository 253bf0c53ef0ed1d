"""Removes controllers from the quorum's voters during a decommission."""

from __future__ import annotations

from collections.abc import Collection
from functools import partial

from admin.balance.executor import retry
from admin.balance.layout import Layout
from admin.vote_advice import VOTERS_FOR_ONE_FAILURE, choose_new_voter, describe_new_vote, find_critical_machines
from admin.votes import observe_votes, remove_vote
from client.advice import command
from client.client import Client
from client.errors import ClientError
from commands.client.operations.monitor import say
from commands.client.operations.votes import is_generated, joins_automatically, watch_for_rejoining
from commands.terminal.rows import warn
from common.listing import some_of
from common.machines import find_machines
from common.quantities import pluralize
from protocol.ids import ZERO_UUID


class VoteRemoval:
    def __init__(self, client: Client, nodes: Collection[int], *, keeps_votes: bool) -> None:
        """Plans the removal of `nodes` from the quorum's voters.

        Raises ClientError if the remaining voters would have no working majority, or if the set of voters is static.
        """
        self._client = client
        status = observe_votes(client)
        self._voters = set(status.voters)
        self._nodes = nodes
        self.known_nodes = status.voters.keys() | {each.id for each in status.observers}
        self.running_nodes = self.known_nodes - (status.voters.keys() - status.liveness.running)
        voting = status.voters.keys() & nodes
        self.kept = voting if keeps_votes else set()
        leaving = voting - self.kept
        if any(status.voters[node].directory_id == ZERO_UUID for node in leaving):
            raise ClientError(
                f"Node {some_of(sorted(leaving))} votes in a quorum with a fixed set of voters (kraft.version 0). Add "
                f"--keep-vote to move only its replicas, or run `{command('cluster', 'upgrade', 'kraft.version=1')}`"
            )
        # A voter that is down goes first, which never costs the majority.
        self._order = sorted(leaving, key=lambda node: (node not in status.silent, node))
        for node in self._order:
            try:
                status.check_majority(without=node)
            except ClientError as error:
                raise ClientError(f"{error}. Add a controller first, or --keep-vote to move only replicas") from None
            status = status._replace(voters={each: key for each, key in status.voters.items() if each != node})
        rejoins = {node: joins_automatically(client, node) for node in leaving & self.running_nodes}
        self._watched = {node for node, each in rejoins.items() if each is None}
        self.rejoining = {node for node, each in rejoins.items() if each}
        """The ids of the running nodes that have controller.quorum.auto.join.enable set.

        If such a node were removed from the voters, it would add itself again at once. It must be stopped first.
        """
        self.removed = leaving - self.rejoining

    def explain(self, layout: Layout) -> None:
        if not self._order:
            return
        left = self._voters.difference(self._order)
        text = f"Without node {some_of(sorted(self._order))}, the quorum has {pluralize(len(left), 'voter')}."
        machines = find_machines(layout.hosts)
        if find_critical_machines(machines, left) and len(self._voters) >= VOTERS_FOR_ONE_FAILURE:
            staying = (
                node for node, each in layout.brokers.items() if each.accepts_replicas and node not in self._nodes
            )
            successor = choose_new_voter(machines, left, staying)
            advice = describe_new_vote(successor, layout.hosts, is_generated=is_generated(self._client))
            warn(
                f"{text} It then tolerates no failure. To keep that tolerance, first {advice}. See 'Replacing a "
                "machine' in run/operate.md of the manual."
            )
        else:
            say(text)

    def remove(self) -> None:
        for node in self._order:
            if node in self.removed:
                retry(self._client, partial(remove_vote, self._client, node))
        self.note_voters(watch_for_rejoining(self._client, self._watched))

    def note_voters(self, voters: Collection[int]) -> None:
        """Records that some nodes have rejoined the voters during their decommission, and so no longer count as
        removed.

        `voters` holds the ids of those nodes. Ids in `kept` are ignored, because these nodes were meant to stay voters.
        """
        self.rejoining |= set(voters) - self.kept
        self.removed -= self.rejoining
