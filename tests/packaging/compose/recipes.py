"""The recipes of docs/start/containers.md from the page's own text.

Only the names of images, containers and volumes, and the host's ports, are replaced.
"""

from __future__ import annotations

import re
import shlex
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import yaml

from client.schemas.registry import Definition, Registry
from tests.packaging.compose.cluster import console_page
from tests.packaging.compose.engine import IMAGE, Check, Project, docker, wait_for
from tests.packaging.compose.records import through_host
from tests.packaging.compose.usage import run_recipe
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import read_all
from tests.support.manual import blocks
from tests.support.ports import free_ports


def checks() -> list[Check]:
    return [
        Check("recipes/run", _run),
        Check("recipes/listeners", _listeners),
        Check("recipes/port", _other_port),
    ]


@contextmanager
def _container(block: str) -> Iterator[str]:
    options = re.sub(r"(127\.0\.0\.1):(9092|9480):", r"\1::", block.partition("docker run")[2].replace("\\\n", ""))
    options = re.sub(r"--name kafka|--rm|kafka-data:", "", options)
    name = docker("run", "--detach", *shlex.split(options)[:-1], IMAGE).strip()
    try:
        wait_for(lambda: docker("inspect", "-f", "{{.State.Health.Status}}", name).strip() == "healthy", "its health")
        yield name
    finally:
        docker("rm", "--force", "--volumes", name)


def _run() -> str:
    start, use = blocks("start/containers", "", "sh")
    with _container(start) as name:
        outputs = [docker(*line.replace("kafka", name).split()[1:]) for line in use.splitlines()]
        assert "one" in outputs[-1]
        _check_orphans_are_reaped(name)
    with _container(*blocks("start/containers", "The console", "sh")) as name:
        docker("exec", name, "barnabas", "produce", "orders", "one")
        log = subprocess.run(["docker", "logs", name], capture_output=True, text=True, check=True).stderr
        ((port, query),) = re.findall(r"the console is at http://127.0.0.1:(\d+)/(\S+)", log)
        assert "orders" in console_page(docker("port", name, port).strip(), f"topics{query}")
    return "both containers are healthy, and the console opens with the key from the log"


def _check_orphans_are_reaped(container: str) -> None:
    orphan = docker("exec", container, "sh", "-c", "sleep 1 > /dev/null 2>&1 & echo $!").strip()
    wait_for(lambda: orphan not in docker("exec", container, "ls", "/proc").split(), "the orphan is reaped", 60)


def _other_port() -> str:
    port, closed_port = free_ports(2)
    host = Commands(f"localhost:{port}")
    (recipe,) = blocks("start/containers", "Another published port", "sh")
    with _container(recipe.replace("19092", str(port))) as name:
        docker("exec", name, "barnabas", "produce", "orders", "one")
        assert "one" in host.text("consume orders -e")
    # Like `-p 19092:9092`, but doctor must not contact whatever has port 9092 on this machine.
    start = f"docker run -p 127.0.0.1:{port}:{closed_port}"
    with _container(f"{start} -e KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:{closed_port} barnabas"):
        advice = re.findall(r"KAFKA_\w+=\S+", host.run("doctor --table").out)
    with _container(f"{start} -e {' -e '.join(advice)} barnabas"):
        through_host(f"localhost:{port}")
        host.text("doctor")
    return f"the recipe works, and so does the advice of doctor: {' '.join(advice)}"


def _listeners() -> str:
    port, registry_port = free_ports(2)
    (text,) = blocks("start/containers", "For the host and for other containers", "yaml")
    text = re.sub(r"(127\.0\.0\.1|localhost):9092", rf"\1:{port}", text).replace("image: barnabas", f"image: {IMAGE}")
    content = yaml.safe_load(text)
    kafka = content["services"]["kafka"]
    kafka["environment"] |= {"KAFKA_GATEWAY_HOST": "0.0.0.0", "KAFKA_GATEWAY_REGISTRY_PORT": 8081}
    kafka["ports"].append(f"127.0.0.1:{registry_port}:8081")
    with tempfile.TemporaryDirectory() as directory:
        (file := Path(directory) / "compose.yml").write_text(yaml.safe_dump(content))
        with Project("listeners", file, {}) as project, Registry(f"http://127.0.0.1:{registry_port}") as registry:
            assert "one" in run_recipe(
                project, *blocks("start/containers", "For the host and for other containers", "sh")
            )
            assert [each.value for each in read_all(f"localhost:{port}", "orders", 1)] == [b"one"]
            assert registry.register("orders-value", Definition('"int"')) == 1
    return "a container writes, the host reads, and the registry works behind other published ports"
