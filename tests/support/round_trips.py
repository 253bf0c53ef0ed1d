"""Counts the round trips of our own client in this process."""

import threading
from contextlib import contextmanager
from unittest.mock import patch

from client.connection import Connection
from client.schemas.transport import Transport


@contextmanager
def counting_round_trips():
    """Yields a list that gets an API key whenever a connection turns from sending to waiting."""
    trips, sending = [], set()
    write, receive = Connection._write, Connection.receive

    def writing(connection, *more):
        sending.add(connection)
        return write(connection, *more)

    def receiving(connection, sent, until):
        if connection in sending:
            sending.remove(connection)
            trips.append(sent.key)
        return receive(connection, sent, until)

    with patch.multiple(Connection, _write=writing, receive=receiving):
        yield trips


@contextmanager
def counting_registry_round_trips():
    """Yields a list that gets each request of this thread to a registry. Those of other threads overlap."""
    trips, thread, ask = [], threading.current_thread(), Transport.ask

    def asking(transport, method, path, *arguments):
        if threading.current_thread() is thread:
            trips.append(f"{method} {path}")
        return ask(transport, method, path, *arguments)

    with patch.object(Transport, "ask", asking):
        yield trips
