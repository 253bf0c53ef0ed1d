"""docker-compose.tiered.yml: records come back from its S3 server, which refuses a volume from MinIO."""

from __future__ import annotations

from tests.packaging.compose.cluster import console_page
from tests.packaging.compose.engine import ROOT, Check, CheckError, Project, wait_for
from tests.packaging.compose.usage import check_commands, check_host_names, check_watcher, run_recipe
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import producer, read_all
from tests.support.manual import blocks
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S

FILE = ROOT / "docker-compose.tiered.yml"
PORT_VARIABLES = ("NODE_PORT", "CONSOLE_PORT", "REGISTRY_PORT")


def checks() -> list[Check]:
    return [Check("tiered/records", _records), Check("tiered/minio-volume", _minio_volume)]


def _ports() -> dict[str, str]:
    return dict(zip(PORT_VARIABLES, map(str, free_ports(len(PORT_VARIABLES))), strict=True))


def _records() -> str:
    ports = _ports()
    bootstrap, values = f"localhost:{ports['NODE_PORT']}", [b"%10000d" % number for number in range(500)]
    with Project("tiered", FILE, ports) as project:
        run_recipe(project, *blocks("start/containers", "Tiered storage", "sh"))
        project.barnabas("node", "config set topic events local.retention.ms=1000")
        check_commands(project, "node")
        check_watcher(project)
        run_recipe(project, "docker run --rm --network barnabas-tiered_default barnabas doctor -b node:19092")
        registry = f"http://localhost:{ports['REGISTRY_PORT']}"
        assert "app.node" in Commands(bootstrap).text(f"schema list --schema-registry {registry}")
        check_host_names(f"{registry}/subjects", "node", *(each["Name"] for each in project.containers("node")))
        writer = producer(bootstrap)
        for value in values:
            writer.produce("events", value)
        assert writer.flush(DEADLINE_S) == 0
        listing = ("exec", "--no-TTY", "node", "ls", "/var/lib/barnabas/data/events-0")
        wait_for(lambda: f"{0:020}.log" not in project.compose(*listing).split(), "the first segment is only remote")
        assert [each.value for each in read_all(bootstrap, "events", 1)] == values
        assert "events" in console_page(f"localhost:{ports['CONSOLE_PORT']}", "topics")
    return f"{len(values)} records are read back, the first ones from the S3 server"


def _minio_volume() -> str:
    """MinIO's image cannot be pulled, so test_tiered_compose.py runs its program instead."""
    with Project("minio-volume", FILE, _ports()) as project:
        project.compose("run", "--rm", "--no-TTY", "--entrypoint", "mkdir", "s3", "/data/.minio.sys")
        try:
            project.compose("up", "--detach")
        except CheckError:
            assert "ops/compose/minio.yml" in project.compose("logs", "s3")
        else:
            raise CheckError("`up` has succeeded on MinIO's volume")
        assert project.health("node") == "created"
    return "`up` fails, the node does not start, and the log names the remedy"
