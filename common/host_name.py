"""The name of this host."""

import socket
import sys


def own_host_name() -> str:
    """Returns the default host name of a node, as Kafka determines it."""
    if sys.platform == "darwin":
        # A Mac's host name is already fully qualified, and a reverse lookup can take seconds for a useless result.
        return socket.gethostname()
    return socket.getfqdn()
