import socket
import sys

import pytest

from storage.remote.idle_connections import _connections


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has the counters")
def test_a_connection_is_watched_only_if_the_kernel_counts_its_bytes(monkeypatch):
    def is_watched(connection):
        return any(each.getsockname() == connection.getsockname() for each, _ in _connections())

    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        assert is_watched(client)
        monkeypatch.setattr(socket.socket, "getsockopt", lambda *arguments: bytes(arguments[-1]))  # As in gVisor.
        assert not is_watched(client)
