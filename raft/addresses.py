"""Extra addresses of quorum members. They come from outside the metadata log, and are tried before the addresses in the
voter set.

A voter announces a new address with UpdateRaftVoter, which needs an elected leader. If all voters restart with new
addresses at once, they need addresses from elsewhere to elect a leader. Apache Kafka has no counterpart.
"""

from __future__ import annotations

from collections.abc import Mapping

from raft.voters import Address, Node


class AddressBook:
    """Extra addresses of quorum members, tried before the addresses in the voter set.

    A member may then have two addresses, and either may be out of date. So after a failed request, the next request
    goes to the other address.
    """

    def __init__(self) -> None:
        self._addresses: Mapping[int, Address] = {}
        self._failed: set[int] = set()

    def replace(self, addresses: Mapping[int, Address]) -> None:
        self._failed = {each for each in self._failed if addresses.get(each) == self._addresses.get(each)}
        self._addresses = dict(addresses)

    def resolve(self, node: Node) -> Node:
        """Returns `node` with the address to try next.

        The node's extra address is preferred. If the node has no extra address, or the last request to the extra
        address failed, `node` is returned unchanged.
        """
        address = self._addresses.get(node.id)
        return node if address is None or node.id in self._failed else Node(node.id, *address)

    def on_failure(self, tried: Node) -> None:
        address = self._addresses.get(tried.id)
        if address == (tried.host, tried.port) and tried.id not in self._failed:
            self._failed.add(tried.id)
        else:
            self._failed.discard(tried.id)
