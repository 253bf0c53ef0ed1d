"""The voters of the controller quorum, and safety checks for changing them.

A voter is a controller id with a directory id. A controller that returns with an empty disk has a new directory id, so
it is an observer while its lost directory still counts as a voter.
"""

from __future__ import annotations

import argparse
import time
from collections.abc import Collection, Set
from typing import Final, NamedTuple

from admin.ineffective_settings import TIMEOUT_S
from admin.node_file import Controller, VoterKey
from client.addresses import Address, parse_addresses
from client.availability.admin_source import observe_liveness
from client.availability.rules import Liveness
from client.client import Client
from client.cluster import describe_quorum, observers_of
from client.configs import BROKER, Resource, describe_configs
from client.errors import ClientError, RefusedError, UnsupportedApiError
from client.settings import Settings
from client.voters import remove_voter
from commands.clusters.arguments import CONTACT_TIMEOUT_S, client_of, target_of
from commands.connecting.connection import node_file, open_client
from commands.terminal.rows import Column, Row
from common.listing import some_of
from common.quantities import pluralize
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID, uuid_to_string

AUTO_JOIN: Final = "controller.quorum.auto.join.enable"
REJOIN_S: Final = 8.0
"""A controller with auto-join asks for its vote within a fetch timeout, which is 2 seconds by default."""
POLL_S: Final = 0.5
COLUMNS: Final = (
    Column("controller", is_number=True),
    Column("directory"),
    Column("vote"),
    Column("endpoints"),
)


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
        """The voters that are down or lag, by the test of `can-stop`."""
        return self.voters.keys() - self.liveness.current_voters

    @property
    def back(self) -> list[VoterKey]:
        """The controllers whose current directory is not their voter directory. The quorum lists a stopped
        observer for five minutes, so a replaced machine may be among the observers while its replacement votes."""
        return sorted(each for each in self.observers if each.id in self.silent)

    def controller(self, seat: VoterKey) -> Controller:
        """Returns a controller, with the endpoints of the voter that has its id."""
        return Controller(*seat, self.endpoints.get(seat.id, {}))

    def check_majority(self, without: int) -> None:
        """Raises ClientError if the quorum would lose its majority without this voter."""
        left = self.voters.keys() - {without}
        if not left:
            raise ClientError(f"Controller {without} is the only one that votes")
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


def row(controller: Controller, vote: str) -> Row:
    return {
        "controller": controller.id,
        "directory": uuid_to_string(controller.directory_id),
        "vote": vote,
        "endpoints": [f"{name}://{address}" for name, address in controller.endpoints.items()],
    }


def client_of_quorum(options: argparse.Namespace) -> Client:
    """Returns a client of the brokers; if only a server.properties is given, of the controllers that it names."""
    if target_of(options).servers is None and options.command_config is not None:
        node = node_file(options.command_config)
        if node is not None:
            settings = Settings(contact_timeout_s=CONTACT_TIMEOUT_S)
            return open_client(node.controllers(), options.command_config, settings, of_controllers=True)
    return client_of(options)


def observe_votes(client: Client, expected: Collection[int] = ()) -> VoterStatus:
    """Describes the quorum, and finds out which of its voters and of the `expected` nodes run. A cluster with ZooKeeper
    has no voters."""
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
    """Like `observe_votes`, but raises ClientError unless the voters can be changed."""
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
    """Checks the majority immediately before the removal, because a question or a move may have taken hours. `votes`
    must have been observed just now."""
    votes = votes or observe_votes(client)
    if node in votes.voters:
        votes.check_majority(without=node)
        try:
            remove_voter(client, *votes.voters[node])
        except RefusedError as error:
            if error.code != ErrorCode.VOTER_NOT_FOUND:  # An earlier attempt has succeeded.
                raise


def watch_for_rejoining(client: Client, nodes: Set[int]) -> set[int]:
    """Returns the nodes that take their removed vote back. Their settings cannot tell: a broker does not report those
    of a dedicated controller."""
    rejoined: set[int] = set()
    deadline_s = time.monotonic() + REJOIN_S
    while nodes - rejoined and time.monotonic() < deadline_s:
        time.sleep(POLL_S)
        quorum, _ = describe_quorum(client, of_controllers=client.of_controllers)
        rejoined |= nodes & {each.replica_id for each in quorum.current_voters}
    return rejoined


def joins_automatically(client: Client, node: int) -> bool | None:
    """Returns None if the node cannot be asked. It then has to be watched."""
    resource = Resource(BROKER, str(node))

    def attempt() -> bool | None:
        if node not in client.view().nodes:
            return None
        return any(each.value == "true" for each in describe_configs(client, [resource], keys=[AUTO_JOIN])[resource])

    try:
        with client.timeout(TIMEOUT_S):
            return client.retry(attempt)
    except ClientError:  # Removing a voter needs no permission to read settings.
        return None


def _parse_endpoint(endpoint: str) -> tuple[str, Address]:
    name, _, address = endpoint.partition("://")
    return name, parse_addresses(address)[0]
