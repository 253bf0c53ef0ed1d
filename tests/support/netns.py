"""Hosts on a private network: each is a network namespace, joined by a bridge in another one.

This process's own namespace is not changed. `run_in` gives the prefix that starts a command on a host. `inside`
temporarily moves the calling thread there, with the threads and processes that it starts, so clients in this process
can be on a host too. `cut` silently drops packets between two hosts in both directions, like a broken cable, by sending
them to an unused hardware address. Needs root and `ip`.
"""

from __future__ import annotations

import ctypes
import itertools
import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from tests.support.needs import needs_linux, needs_tool

CLONE_NEWNET = 0x40000000
NAMESPACES = Path("/run/netns")
NOBODY = "02:00:00:00:00:00"
_numbers = itertools.count()


def namespaces_available() -> bool:
    return os.geteuid() == 0 and shutil.which("ip") is not None


def _set_namespace(descriptor: int) -> None:
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.setns(descriptor, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


@contextmanager
def inside_namespace(path: Path | str) -> Iterator[None]:
    own = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
    there = os.open(path, os.O_RDONLY)
    try:
        _set_namespace(there)
        yield
    finally:
        _set_namespace(own)
        os.close(own)
        os.close(there)


class Network:
    """Hosts 1 to `count`, and one more, number 0, for clients."""

    def __init__(self, count: int) -> None:
        needs_linux("only Linux has network namespaces")
        needs_tool(namespaces_available(), "network namespaces: root, and ip")
        self.hosts = range(count + 1)
        self._name = f"bt{os.getpid() % 100_000}-{next(_numbers)}"

    def address(self, host: int) -> str:
        return f"10.99.0.{host + 1}"

    def namespace(self, host: int) -> str:
        return f"{self._name}-{host}"

    @property
    def _switch(self) -> str:
        return f"{self._name}-sw"

    def start(self) -> None:
        switch = self._switch
        _ip("netns", "add", switch)
        _ip("-n", switch, "link", "add", "br0", "type", "bridge")
        _ip("-n", switch, "link", "set", "br0", "up")
        for host in self.hosts:
            namespace, port = self.namespace(host), f"port{host}"
            _ip("netns", "add", namespace)
            peer = ("peer", "name", "eth0", "netns", namespace)
            _ip("link", "add", port, "netns", switch, "type", "veth", *peer)
            _ip("-n", switch, "link", "set", port, "master", "br0", "up")
            _ip("-n", namespace, "addr", "add", f"{self.address(host)}/24", "dev", "eth0")
            _ip("-n", namespace, "link", "set", "eth0", "up")
            _ip("-n", namespace, "link", "set", "lo", "up")

    def stop(self) -> None:
        for namespace in (*(self.namespace(host) for host in self.hosts), self._switch):
            if (NAMESPACES / namespace).exists():
                _ip("netns", "delete", namespace)

    def run_in(self, host: int) -> list[str]:
        """Returns the prefix for a command that runs on the host."""
        return ["ip", "netns", "exec", self.namespace(host)]

    def inside(self, host: int = 0) -> AbstractContextManager[None]:
        return inside_namespace(NAMESPACES / self.namespace(host))

    def cut(self, one: int, other: int) -> None:
        for here, there in ((one, other), (other, one)):
            place = (self.address(there), "dev", "eth0")
            _ip("-n", self.namespace(here), "neigh", "replace", *place, "lladdr", NOBODY, "nud", "permanent")

    def cut_off(self, host: int, others: Sequence[int] | None = None) -> None:
        """Cuts the host off from the given hosts, or from all if none are given."""
        for other in self.hosts if others is None else others:
            if other != host:
                self.cut(host, other)

    def heal(self) -> None:
        for host in self.hosts:
            _ip("-n", self.namespace(host), "neigh", "flush", "dev", "eth0", "nud", "permanent")

    def remove(self, host: int) -> None:
        """Takes the host off the network, as a machine that is switched off: its address answers nobody any more."""
        _ip("-n", self._switch, "link", "set", f"port{host}", "down")

    def put_back(self, host: int) -> None:
        _ip("-n", self._switch, "link", "set", f"port{host}", "up")


def _ip(*words: str) -> None:
    done = subprocess.run(["ip", *words], capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"ip {' '.join(words)}: {done.stderr}"


@contextmanager
def network(count: int) -> Iterator[Network]:
    made = Network(count)
    try:
        made.start()
        yield made
    finally:
        made.stop()
