"""Faults that leave a host of a `Network` silent or half working. Each is a context manager, and needs root."""

import shutil
import subprocess
from collections.abc import Callable
from contextlib import ExitStack, contextmanager
from typing import NamedTuple

from tests.support.disk_images import mounted_image
from tests.support.faulty_disk import HANG, FaultyDisk
from tests.support.needs import needs_tool
from tests.support.netns import Network

CLIENTS_PORT, CONTROLLER_PORT, REPLICATION_PORT = 9092, 9093, 9094


class HostDisk:
    """Keep a node's data below `path`, and start it with `syncs.environment`."""

    def __init__(self, directory):
        self.syncs = FaultyDisk(directory)
        self.backing = directory / "backing"
        self.path = self.backing / "disk"
        self.path.mkdir(parents=True)

    @contextmanager
    def on_own_device(self):
        """The device's image lies on a second file system. While that is frozen, no write to the device completes."""
        with ExitStack() as stack:
            stack.enter_context(mounted_image(self.backing))
            stack.enter_context(mounted_image(self.path))
            yield


class Victim(NamedTuple):
    network: Network
    id: int
    disk: HostDisk
    kill: Callable[[], object]
    start: Callable[[], object]


@contextmanager
def power_off(victim):
    """The host falls silent before its process ends, so nobody is told. Its page cache survives."""
    victim.network.cut_off(victim.id)
    victim.kill()
    try:
        yield
    finally:
        victim.network.heal()
    victim.start()


@contextmanager
def hang_syncs(victim):
    victim.disk.syncs.slow_syncs(victim.disk.path, HANG)
    try:
        yield
    finally:
        victim.disk.syncs.healthy()


@contextmanager
def hang_device(victim):
    assert victim.disk.backing.is_mount(), "this would freeze the machine's own file system"
    subprocess.run(["fsfreeze", "--freeze", victim.disk.backing], check=True)
    try:
        yield
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", victim.disk.backing], check=True)


@contextmanager
def close_port(victim, port, interfaces="eth0"):
    needs_tool(shutil.which("nft") is not None, "nft")
    nft, table = [*victim.network.run_in(victim.id), "nft"], f"inet closed{port}"
    commands = (
        f"add table {table}",
        f"add chain {table} incoming {{ type filter hook input priority 0; }}",
        f"add rule {table} incoming iifname {interfaces} tcp dport {port} drop",
    )
    subprocess.run([*nft, "; ".join(commands)], check=True)
    try:
        yield
    finally:
        subprocess.run([*nft, f"delete table {table}"], check=True)


@contextmanager
def cut_off_from_nodes(victim):
    victim.network.cut_off(victim.id, victim.network.hosts[1:])
    try:
        yield
    finally:
        victim.network.heal()


FAULTS = {
    "power off": power_off,
    "syncs hang": hang_syncs,
    "the block device hangs": hang_device,
    f"port {REPLICATION_PORT} is closed": lambda victim: close_port(victim, REPLICATION_PORT),
    f"port {CLIENTS_PORT} is closed": lambda victim: close_port(victim, CLIENTS_PORT),
    "cut off from the nodes": cut_off_from_nodes,
}
