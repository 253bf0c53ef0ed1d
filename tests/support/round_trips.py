"""Counts the round trips of our own client in this process."""

from contextlib import contextmanager
from unittest.mock import patch

from client.connection import Connection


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
