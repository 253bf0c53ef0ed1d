"""Checks that all Compose files share: commands under `docker compose exec`, the watcher, and the manual's recipes."""

from __future__ import annotations

import re

from tests.packaging.compose.engine import IMAGE, CheckError, Project, wait_for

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
    project.barnabas(service, "doctor")


def check_watcher(project: Project) -> None:
    project.run_script("BARNABAS_WATCH_NOTIFY='cat >> /tmp/messages' docker compose --profile watch up -d --wait watch")
    read = ("exec", "--no-TTY", "watch", "sh", "-c", "cat /tmp/messages || true")
    message = wait_for(lambda: project.compose(*read), "the watcher's first message")
    assert "no problem" in message.lower(), message


def wait_for_health(project: Project, service: str) -> None:
    def is_healthy() -> bool:
        try:
            return bool(project.barnabas(service, "cluster health"))
        except CheckError:
            return False

    wait_for(is_healthy, "all nodes run, and all replicas are in sync")
