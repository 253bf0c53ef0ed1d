"""One interface for the two measured servers: start, address, and CPU time and memory of the process tree.

Each knows its port before it starts, so that the wait after `spawn` is the same for both.
"""

from __future__ import annotations

import socket
import struct
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Protocol

import psutil

from tests.support.apache_kafka import MEASURED, ApacheKafka
from tests.support.certificates import Authority
from tests.support.key_stores import key_store, properties_of, trust_store
from tests.support.node import BarnabasNode

# For a fair comparison: internal topics get the same number of partitions, and all else has its default.
INTERNAL_TOPICS = {"offsets.topic.num.partitions": "3", "group.initial.rebalance.delay.ms": "0"}
UNSYNCED_TRANSACTIONS = {"barnabas.transaction.sync.enable": "false"}
"""Gives a single node the guarantees of Apache Kafka, which does not sync a transaction."""
LASTING_COMPILERS = "-XX:-UseDynamicNumberOfCompilerThreads"
"""The compiler threads of a JVM must not exit, or their CPU time could not be told from the rest."""


class Server(Protocol):
    name: str

    @property
    def bootstrap(self) -> str: ...
    @property
    def replicas(self) -> int:
        """Of each topic."""
        ...

    @property
    def data(self) -> Path:
        """The log directory, of the first node."""
        ...

    @property
    def pids(self) -> Sequence[int]: ...
    def spawn(self) -> None: ...
    def start(self) -> object: ...
    def stop(self) -> object: ...
    def kill(self) -> object: ...


class Stores:
    """Keys and certificates for TLS: files that both servers and their clients take as they are."""

    def __init__(self, directory: Path) -> None:
        authority = Authority()
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "key.p12").write_bytes(key_store(authority.issue()))
        (directory / "trust.p12").write_bytes(trust_store(authority.certificate))
        self.of_clients = {"security.protocol": "SSL", **properties_of(directory, None, "trust.p12")}
        self._of_servers = properties_of(directory, "key.p12", "trust.p12")

    def of_server(self, address: str, controller: str) -> dict[str, str]:
        return {
            **self._of_servers,
            "listeners": f"SSL://{address},CONTROLLER://{controller}",
            "advertised.listeners": f"SSL://{address}",
            "inter.broker.listener.name": "SSL",
            "listener.security.protocol.map": "SSL:SSL,CONTROLLER:PLAINTEXT",
        }


class Barnabas(BarnabasNode):
    name = "barnabas"
    replicas = 1

    def __init__(self, directory: Path, stores: Stores | None = None, properties: Mapping[str, str] = {}) -> None:
        super().__init__(directory, {**INTERNAL_TOPICS, **UNSYNCED_TRANSACTIONS, **properties})
        if stores is not None:
            self.properties |= stores.of_server(self.bootstrap, "127.0.0.1:0")

    @property
    def pids(self) -> list[int]:
        return [self.pid]


class Kafka(ApacheKafka):
    name = "kafka"
    replicas = 1

    def __init__(self, directory: Path, stores: Stores | None = None, properties: Mapping[str, str] = {}) -> None:
        super().__init__(
            directory, properties={**INTERNAL_TOPICS, **properties}, heap="1g", jvm=(*MEASURED, LASTING_COMPILERS)
        )
        if stores is not None:
            self.properties |= stores.of_server(self.bootstrap, f"127.0.0.1:{self.controller_port}")
        self.format()

    @property
    def pids(self) -> list[int]:
        return [self.pid]


def cpu_seconds(server: Server) -> float:
    return tree_cpu_s(server.pids)


def tree_cpu_s(pids: Sequence[int]) -> float:
    """User and system time of these processes and their children. For those that live, it is exact to the nanosecond,
    where /proc has ticks of 10 ms."""
    total_s = 0.0
    for each in _processes(pids):
        times = each.cpu_times()
        total_s += cpu_clock_s(each.pid) + times.children_user + times.children_system
    return total_s


def working_cpu_s(server: Server) -> float:
    """Like `cpu_seconds`, without a JVM's compilers."""
    return cpu_seconds(server) - sum(map(compiler_cpu_s, server.pids))


def cpu_clock_s(pid: int) -> float:
    # Uses the clock that clock_getcpuclockid(3) returns for a pid: the whole process, including exited threads.
    return time.clock_gettime(~pid << 3 | 2)


def threads_of(pid: int) -> list[Path]:
    return list(Path(f"/proc/{pid}/task").iterdir())


def is_compiler(thread: Path) -> bool:
    return "CompilerThre" in (thread / "comm").read_text()


def find_compilers(pid: int) -> list[Path]:
    """Returns the threads of a JVM's just-in-time compilers. The JVM needs LASTING_COMPILERS."""
    found = []
    for thread in threads_of(pid):
        with suppress(FileNotFoundError, ProcessLookupError):
            if is_compiler(thread):
                found.append(thread)
    return found


def thread_cpu_s(thread: Path) -> float:
    return int((thread / "schedstat").read_text().split()[0]) / 1e9


def compiler_cpu_s(pid: int) -> float:
    return sum(map(thread_cpu_s, find_compilers(pid)))


def resident_megabytes(server: Server) -> float:
    return sum(each.memory_info().rss for each in _processes(server.pids)) / 1e6


def proportional_megabytes(server: Server) -> float:
    """Counts the pages that processes share only once (PSS)."""
    return float(sum(each.memory_full_info().pss for each in _processes(server.pids))) / 1e6


def _processes(pids: Sequence[int]) -> list[psutil.Process]:
    own = [psutil.Process(pid) for pid in pids]
    return [*own, *(child for each in own for child in each.children(recursive=True))]


def answers(bootstrap: str) -> bool:
    """Whether the server answers Metadata (v0, all topics): the first request of a client that knows nothing."""
    host, port = bootstrap.rsplit(":", 1)
    header = struct.pack(">hhih", 3, 0, 1, -1)
    request = header + struct.pack(">i", 0)
    try:
        with socket.create_connection((host, int(port)), timeout=5) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            size = connection.recv(4, socket.MSG_WAITALL)
            if len(size) < 4:
                return False
            body = connection.recv(struct.unpack(">i", size)[0], socket.MSG_WAITALL)
            brokers: int = struct.unpack_from(">i", body, 4)[0]
            return brokers > 0
    except OSError:
        return False


def wait_until_answering(bootstrap: str, deadline_s: float = 120) -> None:
    deadline = time.monotonic() + deadline_s
    while not answers(bootstrap):
        if time.monotonic() > deadline:
            raise TimeoutError(f"no answer from {bootstrap}")
        time.sleep(0.002)
