"""Only a voter of this cluster, with its directory id, changes the address that its requests go to."""

import pytest

from protocol.extensions.tags import Tag, set_tag
from raft.events import QuorumConfig
from raft.voter_discovery import VoterDiscovery
from raft.voters import Address, Endpoints, Membership, Node, VoterSet

STORED = Node(2, "old", 9093)
MOVED = Node(2, "new", 9093)


def config(node_id, host, directory=b"d" * 16, cluster_id="cluster", port=9093):
    endpoints = Endpoints({"CONTROLLER": Address(host, port)})
    return QuorumConfig(node_id, directory, cluster_id, endpoints=endpoints)


def discovery(own):
    membership = Membership()
    membership.add_voters(0, VoterSet([config(1, "first").voter_node, config(2, "old").voter_node]))
    return VoterDiscovery(own, lambda: membership)


@pytest.mark.parametrize("difference", [{}, {"directory": b"x" * 16}, {"cluster_id": "other"}, {"port": 70000}])
def test_a_probe_counts_only_if_it_is_from_the_voter(difference):
    first = discovery(config(1, "first"))
    first.respond_to_probe(discovery(config(2, "new", **difference)).build_probe())
    assert first.resolve(STORED) == (STORED if difference else MOVED)
    first.on_failure(MOVED)
    assert first.resolve(STORED) == STORED


def test_a_malformed_probe_is_left_to_the_handler_of_votes():
    probe = discovery(config(2, "new")).build_probe()
    set_tag(probe, Tag.VOTER_ADDRESS, b"\xc1")
    assert discovery(config(1, "first")).respond_to_probe(probe) is None
