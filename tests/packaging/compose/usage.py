"""Checks that all Compose files share: commands under `docker compose exec`, the watcher, and the manual's recipes."""

from __future__ import annotations

import json
import re
import shlex
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlsplit

from tests.packaging.compose.engine import DEADLINE_S, IMAGE, PAUSE_S, CheckError, Project, wait_for
from tests.support.remedies import copy_printed, read_printed
from tests.support.waiting import poll

SCHEMA = '{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}'


def run_recipe(project: Project, block: str) -> str:
    """Runs a block of the manual, with the names of the test's project and image."""
    block = re.sub(r"export COMPOSE_FILE=.*", "", block.replace("\\\n", ""))
    block = re.sub(r"\bbarnabas(-secure|-tiered)?_", f"{project.name}_", block)
    return project.run_script(re.sub(r"(docker run .*?) barnabas ", rf"\1 {IMAGE} ", block))


def check_commands(project: Project, service: str) -> None:
    """No command gets an address or credentials."""
    topic = f"app.{service}"
    project.barnabas(service, f"topic create {topic} -p 3")
    assert topic in project.barnabas(service, "topic list")
    project.barnabas(service, f"schema register {topic}-value -", stdin=SCHEMA)
    assert f"{topic}-value" in project.barnabas(service, "schema list")
    for partition in range(3):
        project.barnabas(service, f"produce {topic} -p {partition}", stdin='{"id": 7}\n')
    assert project.barnabas(service, f"consume {topic} -e -f csv").split() == ["id", "7", "7", "7"]
    flush = json.loads(project.barnabas(service, f"config get topic {topic} flush.messages --json"))
    assert flush["value"] == "1", flush
    project.barnabas(service, "doctor")


def check_host_names(url: str, *served: str) -> None:
    """`url` is a route of the registry or the proxy."""
    for name in ("localhost", *served, "site.example"):
        with closing(HTTPConnection(urlsplit(url).netloc, timeout=DEADLINE_S)) as connection:
            connection.request("GET", urlsplit(url).path, headers={"Host": name})
            status = connection.getresponse().status
        assert status == (421 if name == "site.example" else 200), (url, name, status)


def check_watcher(project: Project) -> None:
    project.run_script("BARNABAS_WATCH_NOTIFY='cat >> /tmp/messages' docker compose --profile watch up -d --wait watch")
    read = ("exec", "--no-TTY", "watch", "sh", "-c", "cat /tmp/messages || true")
    message = wait_for(lambda: project.compose(*read), "the watcher's first message")
    assert "no problem" in message.lower(), message


def paste_remedy(project: Project, doctor: str, problem: str, choice: str = "", *, is_every_step: bool = False) -> str:
    """Waits until the command `doctor` prints `problem`, pastes the remedy, and waits until nothing is wrong.

    Returns the output with the problem.
    """

    def ask() -> str:
        return project.run_script(f"{doctor} --table 2>&1 || true")

    output = poll(ask, lambda text: problem in text, problem, 120, PAUSE_S)
    for step in read_printed(output) if is_every_step else [choice]:
        script = shlex.quote(copy_printed(output, step))
        project.run_script(f"env -u COMPOSE_FILE -u COMPOSE_PROJECT_NAME sh -ec {script}")
    poll(ask, lambda text: "Nothing is wrong" in text and problem not in text, f"the end of {output}", 120, PAUSE_S)
    return output


def wait_for_health(project: Project, service: str) -> None:
    def is_healthy() -> bool:
        try:
            return bool(project.barnabas(service, "cluster health"))
        except CheckError:
            return False

    wait_for(is_healthy, "all nodes run, and all replicas are in sync")
