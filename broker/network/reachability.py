"""Logs unreachable nodes, with their address, their id and the cause.

Every connection attempt of a `Peer` is reported here; `common/peer_errors.py` limits the logging.
"""

from __future__ import annotations

import errno
import socket
from collections.abc import Callable, Iterable
from typing import Final

from broker.metadata.image import MetadataImage
from broker.network.generations import REMEDY, OtherGenerationError
from common.peer_errors import PeerErrorLog
from raft.voters import Address, Node, VoterSet

OnAttempt = Callable[[str, int, BaseException | None], None]
"""Called with (host, port, error or None) after a connection attempt."""

_NO_ROUTE: Final = frozenset({errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EHOSTDOWN, errno.ENETDOWN})


class Reachability:
    def __init__(
        self,
        peer_errors: PeerErrorLog,
        voters: Callable[[], VoterSet],
        image: Callable[[], MetadataImage],
        bootstrap_servers: Iterable[Address],
    ) -> None:
        self._peer_errors = peer_errors
        self._voters = voters
        self._image = image
        self._bootstrap_servers = frozenset(bootstrap_servers)

    def attempted(self, host: str, port: int, error: BaseException | None) -> None:
        key = "connection", host, port
        if error is None:
            self._peer_errors.resolve(key, "is reached again")
        elif isinstance(error, OtherGenerationError):
            self._peer_errors.report(key, self.name(host, port), str(error), detail=REMEDY, log_after_s=0.0)
        else:
            self._peer_errors.report(key, self.name(host, port), f"cannot be reached: {cause_of(error)}")

    def name(self, host: str, port: int) -> str:
        address = Address(host, port)
        for voter in self._voters():
            if any(each == address for _, each in voter.listeners.items()):
                return str(Node(voter.key.id, host, port))
        for broker in self._image().cluster.brokers.values():
            if any((each.host, each.port) == address for each in broker.listeners.values()):
                return f"broker {broker.id} at {host}:{port}"
        if address in self._bootstrap_servers:
            return f"{host}:{port}, which controller.quorum.bootstrap.servers names,"
        return f"{host}:{port}"


def cause_of(error: BaseException) -> str:
    match error:
        case ConnectionRefusedError():
            return "it refuses connections, so nothing listens there, or a firewall is in between"
        case socket.gaierror():
            return f"DNS does not resolve its name ({error.strerror or error})"
        case OSError() if error.errno in _NO_ROUTE:
            return "there is no route to it"
        case _:
            return str(error) or type(error).__name__
