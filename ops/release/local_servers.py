"""A package index and a container registry on loopback, for a rehearsal. Both accept any user."""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from ops.release import ReleaseError

HOST = "127.0.0.1"
START_TIMEOUT_S = 120


@contextmanager
def package_index(folder: Path) -> Iterator[str]:
    """Yields the URL. For a project that was not uploaded, the index redirects to PyPI, or to PIP_INDEX_URL."""
    packages = folder / "packages"
    packages.mkdir(parents=True)
    port = _free_port()
    command = [sys.executable, "-m", "pypiserver", "run", f"--interface={HOST}", f"--port={port}"]
    command += ["--authenticate=.", "--passwords=."]
    if mirror := os.environ.get("PIP_INDEX_URL"):
        command.append(f"--fallback-url={mirror}")
    with _serving([*command, str(packages)], port, folder / "log"):
        yield f"http://{HOST}:{port}"


@contextmanager
def container_registry(folder: Path) -> Iterator[str]:
    """Yields the host and the port."""
    program = shutil.which("docker-registry") or shutil.which("registry")
    if program is None:
        raise ReleaseError("the rehearsal needs a container registry; on Debian: apt install docker-registry")
    folder.mkdir(parents=True)
    port = _free_port()
    address = f"{HOST}:{port}"
    storage = {"filesystem": {"rootdirectory": str(folder / "data")}}
    config = folder / "config.yml"
    config.write_text(json.dumps({"version": "0.1", "storage": storage, "http": {"addr": address}}))
    # It would take our REGISTRY_USER and REGISTRY_PASSWORD for its own settings.
    with _serving(["env", "--ignore-environment", program, "serve", str(config)], port, folder / "log"):
        yield address


@contextmanager
def _serving(command: list[str], port: int, log: Path) -> Iterator[None]:
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=subprocess.STDOUT) as server:
        try:
            deadline_s = time.monotonic() + START_TIMEOUT_S
            while not _is_listening(port):
                if server.poll() is not None or time.monotonic() > deadline_s:
                    raise ReleaseError(f"`{' '.join(command)}` does not start:\n{log.read_text()}")
                time.sleep(0.1)
            yield
        finally:
            server.kill()


def _free_port() -> int:
    with socket.create_server((HOST, 0)) as listener:
        return int(listener.getsockname()[1])


def _is_listening(port: int) -> bool:
    with socket.socket() as connection:
        return connection.connect_ex((HOST, port)) == 0
