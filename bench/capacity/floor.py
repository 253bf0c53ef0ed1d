"""The floor of a row: the CPU time of a server in C that makes only the socket and file system calls (floor.c)."""

from __future__ import annotations

import struct
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from bench.capacity.brokers import Process
from bench.capacity.load import Connection, LoadGenerator, Operation, Steps
from bench.capacity.workload import CONNECTIONS, SystemCalls, Workload
from tests.support.ports import free_ports


def compile_floor(directory: Path) -> Path:
    program = directory / "floor"
    subprocess.run(["cc", "-O2", "-o", program, Path(__file__).with_name("floor.c")], check=True)
    return program


def _request(calls: SystemCalls) -> bytes:
    fields = (calls.request_bytes - 4, calls.response_bytes, calls.writes, calls.reads, calls.bytes_each)
    return struct.pack(">5I", *fields).ljust(calls.request_bytes, b"x")


def _operation(connection: Connection, requests: Sequence[bytes]) -> Operation:
    def operation() -> Steps:
        for request in requests:
            connection.send(request)
            yield connection

    return operation


def _connect(load: LoadGenerator, server: Process, port: int) -> Connection:
    while True:
        try:
            return load.connect(port)
        except ConnectionRefusedError:
            server.check_running()
            time.sleep(0.005)


@contextmanager
def running_floor(program: Path, imitated: Workload) -> Iterator[tuple[Process, LoadGenerator, Workload]]:
    """Yields a floor server, and a workload with the sizes and the pipelining of the imitated one."""
    (port,) = free_ports(1)
    server = Process(program.parent, "floor.log")
    server.spawn(command=[str(program), str(port), str(program.parent)])
    load = LoadGenerator()
    try:
        requests = [_request(calls) for calls in imitated.floor]
        operations = [_operation(_connect(load, server, port), requests) for _ in range(CONNECTIONS)]
        in_flight = max(1, len(imitated.operations) // CONNECTIONS) if len(requests) == 1 else 1
        yield server, load, Workload(operations * in_flight, requests_each=len(requests))
    finally:
        load.close()
        server.kill()
