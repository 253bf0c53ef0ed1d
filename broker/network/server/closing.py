"""The states through which a connection passes while it closes. Does no I/O.

    OPEN --- the peer closes in good order ---> PEER_CLOSED --- its last request has taken effect ---> CLOSED
    OPEN --- the node refuses or stops -------> STOPPED ------- the last response is sent -----------> CLOSED

A TCP reset, a timeout or an exceeded limit leads to CLOSED from any state. A connection never returns to an earlier
state.
"""

from __future__ import annotations

from enum import Enum
from typing import Final


class CloseState(Enum):
    OPEN = "reads and starts requests"
    PEER_CLOSED = "starts the requests that it has received, and waits for no response"
    STOPPED = "starts no request, and sends the responses of the started ones"
    CLOSED = "starts no request; the transport is closing or gone"


# Looking a member up in its class is too slow for the fast path.
OPEN: Final = CloseState.OPEN
PEER_CLOSED: Final = CloseState.PEER_CLOSED
STOPPED: Final = CloseState.STOPPED
CLOSED: Final = CloseState.CLOSED


class Closing:
    __slots__ = ("state",)

    def __init__(self) -> None:
        self.state = OPEN

    @property
    def starts_requests(self) -> bool:
        return self.state is OPEN or self.state is PEER_CLOSED

    def on_peer_closed(self) -> None:
        if self.state is OPEN:
            self.state = PEER_CLOSED

    def stop(self) -> None:
        """Moves an open connection to STOPPED, the state in which it only sends its remaining responses.

        A connection in PEER_CLOSED stays in that state, because its peer is not waiting for responses.
        """
        if self.state is OPEN:
            self.state = STOPPED

    def close(self) -> None:
        self.state = CLOSED
