"""Uses `controller.quorum.bootstrap.servers` to find voters whose addresses have changed.

Voters contact each other at the addresses in the metadata log, and only a leader can update those addresses. If most
voters move at once, they cannot reach each other to elect that leader.

So when a voter cannot deliver a Vote request, it sends a *probe* to each bootstrap server. A probe is a Vote request
without partitions, with the sender's replica key and address in a tagged field. The response has the receiver's key and
address. Both voters learn each other's address, so it is enough if one of them lists the other as a bootstrap server.

A wrong address cannot make one node's vote count twice. A real Vote request still names the cluster, node and directory
that it is meant for, and any other receiver rejects it. Apache Kafka has no counterpart, and responds to a probe with
INVALID_REQUEST.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

from protocol.errors import DecodeError, ErrorCode
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.messages.vote import VoteRequest, VoteResponse
from protocol.schema import Message
from raft import rpc
from raft.events import QuorumConfig
from raft.voters import Address, Membership, Node, ReplicaKey

logger = logging.getLogger(__name__)

PROBE_INTERVAL_S: Final = 1.0
_PORTS: Final = range(1, 65536)


def is_undelivered_vote(request: Message, response: Message | None) -> bool:
    """Whether `request` is a Vote that did not reach the intended voter: there was no response, or another node
    responded.
    """
    if not isinstance(request, VoteRequest):
        return False
    if not isinstance(response, VoteResponse) or not rpc.names_metadata_partition(response):
        return True
    return response.topics[0].partitions[0].error_code == ErrorCode.INVALID_VOTER_KEY


class VoterDiscovery:
    """Learns and remembers the new addresses of voters that have moved. `driver.py` sends the probe requests."""

    def __init__(self, config: QuorumConfig, membership: Callable[[], Membership]) -> None:
        self._config = config
        self._membership = membership
        self._own_address = config.endpoints.address(config.listener_name)
        self._moves: dict[ReplicaKey, tuple[Node, Node]] = {}
        """For each voter that has been found at a new address: (its old address from the metadata log, its new
        address).

        An entry applies only as long as the metadata log still has that old address for the voter.
        """
        self._in_flight: set[Address] = set()
        self._next_probe_s = float("-inf")

    def resolve(self, node: Node) -> Node:
        """Returns `node` with the new address that a probe has found for it, or unchanged if no new address is
        known.
        """
        voter = self._membership().voters.get(node.id)
        if voter is None or voter.key not in self._moves:
            return node
        stored, moved = self._moves[voter.key]
        return moved if node == stored else node

    def on_failure(self, tried: Node) -> None:
        """Forgets a voter's newly discovered address after a request to that address has failed. The voter may have
        moved back to its old address.
        """
        self._moves = {key: (stored, moved) for key, (stored, moved) in self._moves.items() if moved != tried}

    def start_probes(self, now_s: float) -> list[Address]:
        """Returns the bootstrap servers that should be probed now.

        A probe is a request that asks for the receiver's current address.

        The result is empty in a quorum with static voters, whose addresses are in the configuration.
        """
        if now_s < self._next_probe_s or not self._membership().is_reconfiguration_supported:
            return []
        self._next_probe_s = now_s + PROBE_INTERVAL_S
        servers = sorted(set(self._config.bootstrap_servers) - self._in_flight - {self._own_address})
        self._in_flight.update(servers)
        return servers

    def build_probe(self) -> Message:
        return self._add_own_address(VoteRequest(cluster_id=self._config.cluster_id))

    def finish_probe(self, server: Address, response: Message | None) -> None:
        self._in_flight.discard(server)
        if response is not None:
            self._learn_address(response)

    def respond_to_probe(self, request: Message) -> Message | None:
        """Responds to a probe, in which another voter of this cluster asks for this node's address. Returns None if
        `request` is not such a probe.
        """
        if not isinstance(request, VoteRequest) or request.topics or request.cluster_id != self._config.cluster_id:
            return None
        return self._add_own_address(VoteResponse()) if self._learn_address(request) else None

    def _add_own_address(self, message: Message) -> Message:
        encode_tag(
            message, Tag.VOTER_ADDRESS, (self._config.replica_key, self._config.listener_name, self._own_address)
        )
        return message

    def _learn_address(self, message: Message) -> bool:
        """Remembers the sender's address from a probe (a request for a voter's address), or from the response to a
        probe.

        Returns whether the message contained its sender's address.
        """
        try:
            sender = decode_tag(message, Tag.VOTER_ADDRESS, tuple[ReplicaKey, str, Address])
        except DecodeError:
            return False  # A malformed message must not stop Raft.
        if sender is None:
            return False
        key, listener, address = sender
        voters = self._membership().voters
        stored = voters.node(key.id, listener)
        if (
            stored is not None
            and key in voters.keys
            and listener == self._config.listener_name
            and address.port in _PORTS
        ):
            moved = Node(key.id, *address)
            if moved != self.resolve(stored):
                logger.info("%s is now at %s:%d", stored, *address)
            self._moves[key] = stored, moved
        return True
