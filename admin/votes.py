"""The voters of the controller quorum, and safety checks for changing them.

A voter is a controller id with a directory id. A controller that returns with an empty disk has a new directory id. It
is therefore only an observer, and the quorum still lists its old directory id as a voter.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from admin.node_file import Controller, VoterKey
from client.addresses import Address, parse_addresses
from client.availability.admin_source import observe_liveness
from client.availability.rules import Liveness
from client.client import Client
from client.cluster import describe_quorum, observers_of
from client.errors import ClientError, RefusedError, UnreachableError, UnsupportedApiError
from client.voters import add_voter, remove_voter
from common.listing import some_of
from common.quantities import pluralize
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID


class VoterStatus(NamedTuple):
    voters: dict[int, VoterKey]
    observers: frozenset[VoterKey]
    caught_up: frozenset[VoterKey]
    """The observers that have caught up, and so can become voters."""
    liveness: Liveness
    endpoints: dict[int, dict[str, Address]]
    """The voters' controller endpoints."""

    @property
    def silent(self) -> set[int]:
        """The voters that are down or lagging, by the same criteria that the `can-stop` command uses."""
        return self.voters.keys() - self.liveness.current_voters

    @property
    def back(self) -> list[VoterKey]:
        """The controllers that are running again with a new disk, but are not voters yet.

        The quorum lists such a controller twice under one node id: as an observer with its new directory id, and as a
        voter with its old directory id. The result has each observer that shares its node id with a down or lagging
        voter.

        An observer can also share its node id with a healthy voter. Such an observer is left out, because it is only
        the stale entry of a replaced machine. The quorum keeps listing a stale entry for five minutes.
        """
        return sorted(each for each in self.observers if each.id in self.silent)

    def controller(self, seat: VoterKey) -> Controller:
        """Adds endpoints to `seat`, a pair of node id and directory id, and returns the result as a `Controller`.

        The endpoints are copied from the current voter with the same node id.
        """
        return Controller(*seat, self.endpoints.get(seat.id, {}))

    def check_can_add(self, new: VoterKey) -> None:
        """Checks that the controller `new` can become a voter now.

        Raises UnreachableError if `new` has not caught up with the quorum yet.

        After a disk replacement, the node is still a voter under its old directory id. That old voter must be removed
        before `new` is added. Raises ClientError if the removal would leave the quorum without a majority.
        """
        if new not in self.caught_up:
            raise UnreachableError(f"Controller {new.id} has not caught up with the quorum: is it running?")
        if new.id in self.voters:
            self.check_majority(without=new.id)

    def check_majority(self, without: int) -> None:
        """Checks that the quorum would keep its majority if the voter with the node id `without` were removed.

        Raises ClientError if not.
        """
        left = self.voters.keys() - {without}
        if not left:
            raise ClientError(f"Controller {without} is the only voter")
        running = left & self.liveness.reliable_voters
        if len(running) <= len(left) // 2:
            missing = sorted(left - running)
            remedy = "start" if self.liveness.certificate_expired.isdisjoint(missing) else "repair"
            raise ClientError(
                f"Without the vote of controller {without}, {len(running)} of "
                f"{pluralize(len(left), 'voter')} would run, "
                f"and more than half have to: {remedy} controller {some_of(missing)} first "
                f"({'; '.join(map(self.liveness.why_missing, missing))})"
            )


def observe_votes(client: Client, expected: Collection[int] = ()) -> VoterStatus:
    """Describes the quorum, and checks which nodes are running.

    The check covers the voters and the `expected` nodes. For a cluster in ZooKeeper mode, the result is empty.
    """
    liveness = observe_liveness(client, expected)
    if liveness is None:
        nobody: frozenset[int] = frozenset()
        return VoterStatus({}, frozenset(), frozenset(), Liveness(nobody, nobody, nobody, nobody), {})
    quorum, endpoints = describe_quorum(client, of_controllers=client.of_controllers)
    observers = {VoterKey(each.replica_id, each.replica_directory_id): each for each in observers_of(quorum)}
    return VoterStatus(
        {each.replica_id: VoterKey(each.replica_id, each.replica_directory_id) for each in quorum.current_voters},
        frozenset(observers),
        frozenset(seat for seat, each in observers.items() if each.last_caught_up_timestamp > 0),
        liveness,
        {node: dict(map(_parse_endpoint, of_node)) for node, of_node in endpoints.items()},
    )


def votes_of(client: Client) -> VoterStatus:
    """Returns the status of the quorum's voters. Raises ClientError if the cluster's voters cannot be changed."""
    votes = observe_votes(client)
    if not votes.voters:
        raise UnsupportedApiError("This cluster has no KRaft quorum")
    if all(each.directory_id == ZERO_UUID for each in votes.voters.values()):
        raise ClientError(
            "This quorum has a fixed set of voters (kraft.version 0). A controller whose disk is lost votes again once "
            "it is formatted and started"
        )
    return votes


def remove_vote(client: Client, node: int, votes: VoterStatus | None = None) -> None:
    """Removes a node from the voters. Raises ClientError if the quorum would lose its majority.

    The majority check needs the voters' current state, so this function fetches it. A caller that has just fetched the
    state can pass it as `votes`. Never pass a state that was fetched before a long wait, such as a prompt or a replica
    move.
    """
    votes = votes or observe_votes(client)
    if node in votes.voters:
        votes.check_majority(without=node)
        try:
            remove_voter(client, *votes.voters[node])
        except RefusedError as error:
            if error.code != ErrorCode.VOTER_NOT_FOUND:  # An earlier attempt has succeeded.
                raise


def give_vote(client: Client, new: Controller) -> None:
    """Waits until the controller `new` has caught up, and makes it a voter in place of any voter with its node id."""
    client.retry(lambda: _add_voter(client, new))


def _add_voter(client: Client, new: Controller) -> None:
    """Adds a voter, first removing any old voter with the same node id.

    Raises UnreachableError if a retry may succeed.
    """
    votes = votes_of(client)
    old = votes.voters.get(new.id)
    if old == new.seat:
        return
    votes.check_can_add(new.seat)
    try:
        if old is not None:
            remove_voter(client, *old)
        add_voter(client, *new)
    except RefusedError as error:
        if error.code == ErrorCode.REQUEST_TIMED_OUT:  # For example, another voter change is in progress.
            raise UnreachableError(str(error)) from error
        raise


def _parse_endpoint(endpoint: str) -> tuple[str, Address]:
    name, _, address = endpoint.partition("://")
    return name, parse_addresses(address)[0]
