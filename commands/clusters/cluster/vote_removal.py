"""Removes the votes of controllers that are being decommissioned."""

from __future__ import annotations

import time
from collections.abc import Collection
from contextlib import suppress
from typing import Final

from admin.quantities import pluralize
from client.advice import command
from client.client import Client
from client.cluster import describe_quorum
from client.errors import ClientError, RefusedError, UnsupportedApiError
from client.listing import some_of
from client.voters import remove_voter
from commands.clusters.cluster.monitor import POLL_S, retry, say
from commands.clusters.cluster.votes import VoterStatus, as_votes, joins_automatically, with_liveness
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID

REJOIN_S: Final = 8.0
"""A controller with auto-join asks for its vote within a fetch timeout, which is 2 seconds by default."""


class VoteRemoval:
    def __init__(self, client: Client, nodes: Collection[int], *, keeps_votes: bool) -> None:
        """Raises ClientError if the quorum cannot do without the nodes."""
        self._client = client
        status = VoterStatus({}, frozenset(), frozenset(), frozenset(), {})
        with suppress(UnsupportedApiError):  # A cluster with ZooKeeper has no quorum.
            status = self._status()
        if not keeps_votes and status.voters.keys() & nodes:
            status = with_liveness(client, status)
        self._voter_count = len(status.voters)
        self.known_nodes = status.voters.keys() | {each.id for each in status.observers}
        self.running_nodes = self.known_nodes - status.silent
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
        self.rejoining = {node for node in leaving if joins_automatically(client, node)}
        """The running nodes whose votes can be removed only after they have stopped."""
        self.removed = leaving - self.rejoining

    def explain(self) -> None:
        if self._order:
            left = self._voter_count - len(self._order)
            text = f"Without node {some_of(sorted(self._order))}, the quorum has {pluralize(left, 'voter')}."
            if left < 3 <= self._voter_count:
                text = f"WARN {text} It then tolerates no failure. `cluster add-controller` adds a replacement."
            say(text)

    def remove(self) -> None:
        for node in self._order:
            if node in self.removed:
                retry(self._client, lambda node=node: self._remove(node))  # type: ignore[misc]
        self._watch_for_rejoining()

    def _watch_for_rejoining(self) -> None:
        """The settings of a dedicated controller cannot be read through a broker."""
        watched = self.removed & self.running_nodes - self._client.retry(self._client.view).nodes.keys()
        deadline_s = time.monotonic() + REJOIN_S
        while watched - self.rejoining and time.monotonic() < deadline_s:
            time.sleep(POLL_S)
            self.rejoining |= watched & self._status().voters.keys()
        self.removed -= self.rejoining

    def _remove(self, node: int) -> None:
        """Checks the majority again, because moving the replicas may have taken hours."""
        status = self._status()
        if node in status.voters:
            with_liveness(self._client, status).check_majority(without=node)
            try:
                remove_voter(self._client, *status.voters[node])
            except RefusedError as error:
                if error.code != ErrorCode.VOTER_NOT_FOUND:  # An earlier attempt has succeeded.
                    raise

    def _status(self) -> VoterStatus:
        return as_votes(*describe_quorum(self._client, of_controllers=False))
