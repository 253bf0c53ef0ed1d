"""The commands that `doctor` prints end the problem when they are pasted on the host, outside the project's folder."""

from __future__ import annotations

import re

from tests.packaging.compose.cluster import NODES, PORT_VARIABLES
from tests.packaging.compose.engine import ROOT, Check, Project, wait_for
from tests.packaging.compose.usage import paste_remedy, run_recipe
from tests.support.librdkafka import producer
from tests.support.manual import blocks
from tests.support.ports import free_ports
from tests.support.remedies import read_printed
from tests.support.waiting import DEADLINE_S

IN_TOOLS = "docker compose exec tools barnabas doctor"
WEAKEN = "config set cluster min.insync.replicas=1"


def checks() -> list[Check]:
    return [Check("remedies/cluster", _cluster), Check("remedies/secure", _secure), Check("remedies/tiered", _tiered)]


def _ports() -> dict[str, str]:
    names = (*PORT_VARIABLES, "NODE_PORT")
    return dict(zip(names, map(str, free_ports(len(names))), strict=True))


def _end_common_incidents(project: Project, *askers: str) -> None:
    project.barnabas("tools", "topic create orders -p 3")
    project.barnabas("tools", WEAKEN)
    paste_remedy(project, IN_TOOLS, "min.insync.replicas is 1")
    for asker in askers:
        project.compose("kill", "node2")
        assert "on localhost" not in paste_remedy(project, asker, "Node 2 (node2) is down")
    project.compose("stop", "node2", "node3")
    output = paste_remedy(project, IN_TOOLS, "Nodes 2 and 3 are down")
    assert len(read_printed(output)) == 1 and "127.0.0.1" not in output, output
    project.compose("stop", *NODES)
    paste_remedy(project, IN_TOOLS, "Cannot connect", is_every_step=True)


def _cluster() -> str:
    ports = _ports()
    with Project("remedies", ROOT / "docker-compose.yml", ports) as project:
        project.compose("up", "--detach", "--wait", *NODES)
        _end_common_incidents(project, IN_TOOLS, f"barnabas doctor -b localhost:{ports['NODE1_PORT']}")
        project.barnabas("tools", WEAKEN)
        in_shell = ("exec", "--no-TTY", "tools", "sh", "-c", "barnabas doctor --table; true")
        wait_for(
            lambda: "  barnabas config set" in project.compose(*in_shell), "a command for a shell in the container"
        )
    return "a setting, and one, two and three stopped nodes, asked in a container and on the host"


def _secure() -> str:
    with Project("remedies-secure", ROOT / "docker-compose.secure.yml", _ports()) as project:
        project.compose("up", "--detach", "--wait")
        _end_common_incidents(project, IN_TOOLS)
    return "a setting, and one, two and three stopped nodes"


def _tiered() -> str:
    ports = _ports()
    in_node = "docker compose exec node barnabas doctor"
    with Project("remedies-tiered", ROOT / "docker-compose.tiered.yml", ports) as project:
        run_recipe(project, *blocks("start/containers", "Tiered storage", "sh"))
        project.barnabas("node", "config set topic events local.retention.ms=3600000")
        writer = producer(f"localhost:{ports['NODE_PORT']}", {"log_level": 0})
        for number in range(300):
            writer.produce("events", b"%10000d" % number)
        assert writer.flush(DEADLINE_S) == 0
        listing = ("exec", "--no-TTY", "s3", "ls", "-R", "/data/tiered")
        wait_for(lambda: ".log" in project.compose(*listing), "a segment is copied")
        project.compose("stop", "s3")
        project.barnabas("node", "config set topic events local.retention.ms=1000")
        output = paste_remedy(project, in_node, "their copy cannot be read")
        assert len(re.findall("^(critical|warning)", output, re.MULTILINE)) == 1 and "replicas" not in output, output

        project.run_script("BARNABAS_WATCH_NOTIFY=true docker compose --profile watch up -d --wait watch")
        project.compose("stop", "node")
        paste_remedy(project, "docker compose exec watch barnabas doctor", "Cannot connect")
    return "a stopped S3 server is one problem, and the commands start it and a stopped node"
