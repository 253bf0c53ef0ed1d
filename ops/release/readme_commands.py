"""Follows the README as a new user does, in containers without a compiler.

Only the installation has the host's network. The node has none, so its default ports need not be free on the host.
"""

from __future__ import annotations

import os
import re
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from ops.release import ReleaseError
from ops.release.build import FIXTURE_TEST, START_TIMEOUT_S, check_version
from ops.release.commands import run

DEFAULT_IMAGE = "python:3.14-slim-trixie"
READY = "Kafka Server started"
_PATH = "/root/.local/bin:/root/tools/bin:/usr/local/bin:/usr/bin:/bin"


@dataclass(frozen=True)
class QuickStart:
    installations: tuple[str, ...]
    """Alternatives."""
    serve: str
    commands: tuple[str, ...]
    value: str
    """The last word of the output: the record's value. The rest differs with the time, and without a terminal."""


def parse_quick_start(page: str) -> QuickStart:
    start = re.search(r"^```sh\n(.+?) +# or: (.+)\n(.+)\n```", page, re.MULTILINE)
    session = re.search(r"^```\n(\$ .+?)^```", page, re.MULTILINE | re.DOTALL)
    if start is None or session is None:
        raise ReleaseError("the README's first commands have another form; update ops/release/readme_commands.py")
    commands = re.findall(r"^\$ (.+)$", session[1], re.MULTILINE)
    return QuickStart((start[1], start[2]), start[3], tuple(commands), session[1].split()[-1])


def follow_readme(page: str, index_url: str, version: str, manual_url: str) -> None:
    quick_start = parse_quick_start(page)
    for installation in quick_start.installations:
        print(f"trying `{installation}`", flush=True)
        with _home_volume() as home:
            _install(installation, index_url, home)
            with _running_node(quick_start.serve, home) as container:
                _try_commands(container, quick_start)
                check_version(installation, _execute(container, "barnabas version --json"), version)
                if manual_url not in _execute(container, "barnabas --help"):
                    raise ReleaseError(f"`barnabas --help` does not name {manual_url}")
                _execute(container, "cat > test_fixture.py && pytest test_fixture.py", stdin=FIXTURE_TEST)


def _install(installation: str, index_url: str, home: str) -> None:
    installer = installation.split()[0]
    script = f"python3 -m venv tools && tools/bin/pip install {installer} pytest-barnabas && {installation}"
    indexes = (f"--env={name}={index_url}/simple/" for name in ("PIP_INDEX_URL", "UV_DEFAULT_INDEX"))
    _run_container(script, home, "--rm", "--network=host", "--env=UV_PYTHON_DOWNLOADS=never", *indexes)


def _try_commands(container: str, quick_start: QuickStart) -> None:
    output = [_execute(container, each) for each in quick_start.commands][-1]
    if quick_start.value not in output:
        raise ReleaseError(f"`{quick_start.commands[-1]}` should print {quick_start.value}, but says:\n{output}")


@contextmanager
def _home_volume() -> Iterator[str]:
    volume = run("docker", "volume", "create", f"barnabas-rehearsal-{uuid.uuid4().hex}").strip()
    try:
        yield volume
    finally:
        run("docker", "volume", "rm", volume)


@contextmanager
def _running_node(serve: str, home: str) -> Iterator[str]:
    container = _run_container(f"{serve} 2>&1", home, "--detach", "--network=none").strip()
    try:
        deadline_s = time.monotonic() + START_TIMEOUT_S
        while READY not in (log := run("docker", "logs", container)):
            if time.monotonic() > deadline_s:
                raise ReleaseError(f"`{serve}` does not print `{READY}`:\n{log}")
            time.sleep(0.5)
        yield container
    finally:
        run("docker", "rm", "--force", container)


def _run_container(script: str, home: str, *options: str) -> str:
    image = os.environ.get("PYTHON_IMAGE") or DEFAULT_IMAGE
    common = (f"--volume={home}:/root", "--workdir=/root", f"--env=PATH={_PATH}")
    return run("docker", "run", *common, *options, image, "sh", "-c", script)


def _execute(container: str, script: str, stdin: str = "") -> str:
    return run("docker", "exec", "--interactive", container, "sh", "-c", script, stdin=stdin)
