"""A name server for the node's resolver, so that no test asks a real one."""

import socket
import threading
from contextlib import contextmanager

from broker.environment import dns


class FakeDns:
    def __init__(self):
        self.addresses = {"localhost": ["127.0.0.1"]}
        self.silent = set()
        self.error = socket.EAI_NONAME
        self.queries = []
        self._responding = threading.Event()

    def respond(self):
        """Ends the silence, also for the lookups that are waiting."""
        self._responding.set()

    def getaddrinfo(self, name):
        self.queries.append(name)
        if name in self.silent:
            self._responding.wait()
        if name not in self.addresses:
            raise socket.gaierror(self.error, "no address")
        return self.addresses[name]


@contextmanager
def fake_dns(monkeypatch):
    server = FakeDns()
    for name, value in vars(dns.Resolver(server.getaddrinfo)).items():
        monkeypatch.setattr(dns.resolver, name, value)
    try:
        yield server
    finally:
        server.respond()
