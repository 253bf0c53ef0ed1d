"""The first `up` of each Compose file builds the image, whether it starts all services, one, or a profile.

Simultaneous builds of one name fail only with the containerd image store, so run this on such a Docker too.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial

from tests.packaging.compose.cluster import NODES, PORT_VARIABLES
from tests.packaging.compose.engine import ROOT, Check, CheckError, Project, docker, wait_for
from tests.support.manual import readme_blocks
from tests.support.ports import free_ports

FILES = {
    "cluster": ("docker-compose.yml", "node3"),
    "secure": ("docker-compose.secure.yml", "node3"),
    "tiered": ("docker-compose.tiered.yml", "node"),
}
"""Each file, and a service to start alone."""
NEW_IMAGE = f"barnabas-test-{os.getpid()}-first:up"


def checks(*, grafana: bool) -> list[Check]:
    return [Check(f"first-up/{name}", partial(_start_from_nothing, name, grafana=grafana)) for name in FILES]


@contextmanager
def _without_image(name: str, ports: dict[str, str]) -> Iterator[Project]:
    assert not docker("images", "--quiet", NEW_IMAGE)
    try:
        with Project(f"first-{name}", ROOT / FILES[name][0], {**ports, "BARNABAS_IMAGE": NEW_IMAGE}) as project:
            yield project
    finally:
        with suppress(CheckError):  # The build may have failed.
            docker("image", "rm", NEW_IMAGE)


def _start_from_nothing(name: str, *, grafana: bool) -> str:
    variables = (*PORT_VARIABLES, "NODE_PORT")
    ports = dict(zip(variables, map(str, free_ports(len(variables))), strict=True))
    service = FILES[name][1]
    with _without_image(name, ports) as project:
        if name == "cluster":
            _follow_readme(project, ports["PROMETHEUS_PORT"], grafana=grafana)
        else:
            project.compose("up", "--detach", "--wait")
        [before] = project.containers(service)
        assert (before["Image"], before["Health"]) == (NEW_IMAGE, "healthy"), before
        # An image that exists is used as it is: a build from this base would fail.
        project.run_script(f"PYTHON_IMAGE=INVALID docker compose up -d --wait {service}")
    for command, started in (("up --detach", service), ("--profile watch up --no-start", "watch")):
        with _without_image(name, ports) as project:
            project.compose(*command.split(), started)
            assert [each["Image"] for each in project.containers(started)] == [NEW_IMAGE]
    return f"the image is built for the whole file, for {service} alone, and for the watcher"


def _follow_readme(project: Project, prometheus_port: str, *, grafana: bool) -> None:
    [(start, query)] = (each.splitlines() for each in readme_blocks("sh") if "docker compose" in each)
    project.run_script(start if grafana else f"{start.partition('#')[0]} {' '.join(NODES)} prometheus")
    query = query.replace(":9090", f":{prometheus_port}")
    wait_for(lambda: all(f'"{each}:9404"' in project.run_script(f"{query} || true") for each in NODES), query)
