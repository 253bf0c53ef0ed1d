"""Adds and removes voters of the quorum. Counterparts: `Admin.addRaftVoter`, `Admin.removeRaftVoter` (KIP-853).

This module does not send UpdateRaftVoter, because a controller sends that request itself when its address changes.
"""

from __future__ import annotations

from collections.abc import Mapping

from client.addresses import Address
from client.client import ANYONE, CONTROLLER, Client
from client.errors import check
from protocol.ids import Uuid
from protocol.messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse
from protocol.messages.remove_raft_voter import RemoveRaftVoterRequest, RemoveRaftVoterResponse


def add_voter(client: Client, node_id: int, directory_id: Uuid, endpoints: Mapping[str, Address]) -> None:
    """Makes a controller a voter. `endpoints` are its addresses by listener name."""
    request = AddRaftVoterRequest(
        cluster_id=None,
        timeout_ms=client.request_timeout_ms,
        voter_id=node_id,
        voter_directory_id=directory_id,
        listeners=[
            AddRaftVoterRequest.Listener(name=name, host=address.host, port=address.port)
            for name, address in endpoints.items()
        ],
    )

    def attempt() -> None:
        response = client.ask(request, AddRaftVoterResponse, _to(client))
        check(response.error_code, response.error_message or None)

    client.retry(attempt)


def remove_voter(client: Client, node_id: int, directory_id: Uuid) -> None:
    """Removes the voter with this node id and directory id."""
    request = RemoveRaftVoterRequest(cluster_id=None, voter_id=node_id, voter_directory_id=directory_id)

    def attempt() -> None:
        response = client.ask(request, RemoveRaftVoterResponse, _to(client))
        check(response.error_code, response.error_message or None)

    client.retry(attempt)


def _to(client: Client) -> int:
    """Returns the node to ask in order to add or remove a voter.

    A client that is connected to controllers must use the active controller. Other clients may use any broker, which
    forwards the request.
    """
    return CONTROLLER if client.of_controllers else ANYONE
