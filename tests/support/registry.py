"""Runs `barnabas registry` as a process, and asks a registry over HTTP."""

from __future__ import annotations

import http.client
import json
import signal
import ssl
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from tests.support.node import ROOT
from tests.support.ports import free_ports
from tests.support.processes import end_of
from tests.support.waiting import WITH_PROCESSES_S, wait_until


class Answer(NamedTuple):
    status: int
    json: Any


def ask(
    url: str,
    method: str,
    path: str,
    body: object = None,
    headers: Mapping[str, str] | None = None,
    tls: ssl.SSLContext | None = None,
) -> Answer:
    """Raises OSError or HTTPException if the registry does not answer."""
    place = urlsplit(url).netloc
    connection = (
        http.client.HTTPConnection(place, timeout=WITH_PROCESSES_S)
        if tls is None
        else http.client.HTTPSConnection(place, timeout=WITH_PROCESSES_S, context=tls)
    )
    with closing(connection):
        data = None if body is None else json.dumps(body)
        connection.request(method, path, data, {"content-type": "application/json", **(headers or {})})
        response = connection.getresponse()
        return Answer(response.status, json.loads(response.read() or "null"))


def record_schema(name: str, *fields: str) -> dict[str, str]:
    """Returns the body with an Avro record. Its fields have defaults, so records of one name are compatible."""
    described = [{"name": field, "type": "int", "default": 0} for field in fields]
    return {"schema": json.dumps({"type": "record", "name": name, "fields": described}, separators=(",", ":"))}


class RegistryProcess:
    def __init__(
        self, directory: Path, bootstrap: str, properties: Mapping[str, str] | None = None, port: int | None = None
    ) -> None:
        self.port = port or free_ports(1)[0]
        self.url = f"http://127.0.0.1:{self.port}"
        self.log_file = directory / f"registry-{self.port}.log"
        # A busy machine must not make a request give up.
        self.properties = {"kafkastore.init.timeout.ms": str(int(WITH_PROCESSES_S * 1000)), **(properties or {})}
        self.process: subprocess.Popen[bytes] | None = None
        self._bootstrap = bootstrap

    def spawn(self) -> subprocess.Popen[bytes]:
        command = [sys.executable, "-m", "barnabas", "registry", "-b", self._bootstrap, "--port", str(self.port)]
        command += [f"--override={key}={value}" for key, value in self.properties.items()]
        with self.log_file.open("ab") as log:
            self.process = subprocess.Popen(command, cwd=ROOT, stdout=log, stderr=log)
        return self.process

    def start(self) -> RegistryProcess:
        starts = self.log_text().count("Server started")
        process = self.spawn()
        wait_until(lambda: self.log_text().count("Server started") > starts or process.poll() is not None)
        assert process.poll() is None, self.log_text()
        return self

    def log_text(self) -> str:
        return self.log_file.read_text() if self.log_file.exists() else ""

    def send(self, number: signal.Signals) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        if self.process is not None:
            self.send(number)
            end_of(self.process, WITH_PROCESSES_S)
            self.process = None

    def kill(self) -> None:
        self.stop(signal.SIGKILL)

    def ask(self, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None) -> Answer:
        return ask(self.url, method, path, body, headers)

    def register(self, subject: str, body: object) -> int:
        answer = self.ask("POST", f"/subjects/{subject}/versions", body)
        assert answer.status == 200, answer
        return int(answer.json["id"])


@contextmanager
def running_registry(
    directory: Path, bootstrap: str, properties: Mapping[str, str] | None = None, port: int | None = None
) -> Iterator[RegistryProcess]:
    registry = RegistryProcess(directory, bootstrap, properties, port)
    try:
        yield registry.start()
    finally:
        registry.kill()
    assert "Traceback" not in registry.log_text(), registry.log_text()
