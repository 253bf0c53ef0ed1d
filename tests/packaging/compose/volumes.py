"""Volumes keep the data: on the data folder, on its parent, and when the nodes of a cluster lose theirs."""

from __future__ import annotations

import json
import tempfile
from pathlib import Path

from tests.packaging.compose.cluster import NODES, PORT_VARIABLES
from tests.packaging.compose.engine import IMAGE, ROOT, Check, Project, docker, wait_for
from tests.packaging.compose.usage import run_recipe, wait_for_health
from tests.support.manual import blocks
from tests.support.ports import free_ports

PARENT = "/var/lib/barnabas"


def checks() -> list[Check]:
    return [Check("volumes/parent", _mount_parent), Check("volumes/lost", _lose_volumes)]


def _mount_parent() -> str:
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory) / "compose.json"
        with Project("parent", file, {}) as project:

            def start(folder: str, **options: object) -> None:
                service = {"image": IMAGE, "volumes": [f"data:{folder}"], **options}
                file.write_text(json.dumps({"services": {"kafka": service}, "volumes": {"data": {}}}))
                project.compose("up", "--detach", "--wait")

            # Without the image's scripts, the data goes into the anonymous volume, as it did up to 0.3.0.
            start(PARENT, entrypoint=["barnabas", "serve"])
            project.barnabas("kafka", "produce orders first")
            start(PARENT)
            project.barnabas("kafka", "produce orders second")
            for folder, options in ((PARENT, {}), (PARENT, {"command": "serve"}), (f"{PARENT}/data", {})):
                project.compose("rm", "--stop", "--force", "--volumes")
                start(folder, **options)
                found = project.barnabas("kafka", "consume orders -e")
                assert "first" in found and "second" in found, found
    return "the data moves out of the anonymous volume, and outlives its containers"


def _lose_volumes() -> str:
    ports = dict(zip(PORT_VARIABLES, map(str, free_ports(len(PORT_VARIABLES))), strict=True))
    replace_one, release_one = blocks("start/containers", "A lost volume", "sh")
    with Project("lost", ROOT / "docker-compose.yml", ports) as project:
        project.compose("up", "--detach", "--wait", *NODES)
        project.barnabas("node1", "topic create orders -p 3")
        for partition in range(3):
            project.barnabas("node1", f"produce orders kept -p {partition}")
        run_recipe(project, replace_one)
        wait_for_health(project, "node3")

        project.compose("down")
        docker("volume", "rm", f"{project.name}_node2", f"{project.name}_node3")
        project.compose("up", "--detach", "node2", "node3")
        for node in NODES[1:]:
            wait_for(lambda node=node: "waiting for the other" in project.compose("logs", node), f"{node} waits")
            assert project.compose("exec", "--no-TTY", node, "ls", f"{PARENT}/data") == ""
        run_recipe(project, release_one)
        wait_for_health(project, "node1")
        assert project.barnabas("node3", "consume orders -e").count("kept") == 3
    return "one empty node rejoins; two wait, and the manual's recipe brings all records back"
