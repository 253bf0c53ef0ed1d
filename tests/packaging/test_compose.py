"""docker-compose.yml and the Dockerfile, as far as they go without Docker; `make compose-test` does the rest."""

from __future__ import annotations

import fnmatch
import json
import re
import runpy
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread
from typing import Any

import pytest
import yaml

from commands.kafka.names import TOOL_NAMES
from config.properties import load_node_config
from tests.support.manual import PAGES
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.extended

ROOT = Path(__file__).resolve().parents[2]
COMPOSE_FILE = ROOT / "docker-compose.yml"
NODES = ("node1", "node2", "node3")
DOCKERFILE = (ROOT / "Dockerfile").read_text()


def compose(**variables: str) -> dict[str, Any]:
    """The file as Compose reads it: `${NAME:-default}` stands for a variable."""

    def value(match: re.Match[str]) -> str:
        return variables.get(match[1]) or match[2]

    return dict(yaml.safe_load(re.sub(r"\$\{(\w+):?-([^}]*)\}", value, COMPOSE_FILE.read_text())))


def image_environment() -> dict[str, str]:
    lines = re.findall(r"^ENV (.*)$", DOCKERFILE, re.MULTILINE)
    return dict(setting.split("=", 1) for line in lines for setting in line.split())


def environ_of(node: str, **variables: str) -> dict[str, str]:
    settings = compose(**variables)["services"][node]["environment"]
    return {**image_environment(), **{name: str(value) for name, value in settings.items()}}


def test_the_variables_of_each_node_are_a_valid_configuration() -> None:
    loaded = [load_node_config(None, environ_of(node)) for node in NODES]
    assert [each.warnings for each in loaded] == [[], [], []]
    configs = [each.config for each in loaded]
    assert [config.node_id for config in configs] == [1, 2, 3]
    assert all(config.is_broker and config.is_controller for config in configs)
    for node, config in zip(NODES, configs, strict=True):
        voters = {voter.id: (voter.host, voter.port) for voter in config.controller_quorum_voters}
        assert voters[config.node_id] == (node, config.controller_listeners[0].port)
        internal = next(each for each in config.advertised_listeners if each.listener_name == "INTERNAL")
        assert internal.host == node
        assert internal.address in environ_of(node)["BARNABAS_BOOTSTRAP_SERVER"].split(",")
        assert config.inter_broker_listener_name == "INTERNAL"
        assert config.metrics_host == "0.0.0.0"
        assert config.log_flush_interval_messages == 1 and config.gateway_allowed_hosts
    assert len({environ_of(node)["CLUSTER_ID"] for node in NODES}) == 1


@pytest.mark.parametrize("variables", [{}, {"NODE1_PORT": "1001", "NODE2_PORT": "1002", "NODE3_PORT": "1003"}])
def test_advertised_host_ports_are_published(variables: dict[str, str]) -> None:
    services = compose(**variables)["services"]
    published = []
    for node in NODES:
        config = load_node_config(None, environ_of(node, **variables)).config
        external = next(each for each in config.advertised_listeners if each.listener_name == "EXTERNAL")
        opened = next(each for each in config.listeners if each.listener_name == "EXTERNAL")
        own = [f"127.0.0.1:{external.port}:{opened.port}"]
        ports = (config.gateway_registry_port, config.gateway_rest_port, config.console_port)
        of_gateway = [f"127.0.0.1:{port}:{port}" for port in ports]
        assert services[node]["ports"] == (own + of_gateway if node == "node1" else own)
        published.append(external.port)
    assert len(set(published)) == 3
    assert not variables or published == [1001, 1002, 1003]


def test_every_port_is_open_on_this_host_only() -> None:
    ports = [port for service in compose()["services"].values() for port in service.get("ports", ())]
    assert len(ports) == 8
    assert all(port.startswith("127.0.0.1:") for port in ports)


def test_each_node_has_a_data_volume() -> None:
    declared = set(compose()["volumes"])
    volumes = [compose()["services"][node]["volumes"] for node in NODES]
    assert volumes == [[f"{node}:/var/lib/barnabas/data", "known-nodes:/var/lib/barnabas-nodes"] for node in NODES]
    assert set(NODES) < declared
    for node in NODES:
        # The image's working directory is the parent folder, and a node without a file stores its data in data/.
        assert re.search(r"^WORKDIR /var/lib/barnabas$", DOCKERFILE, re.MULTILINE)
        assert load_node_config(None, environ_of(node)).config.original["log.dirs"] == "data"


def test_every_mounted_file_and_the_files_it_names_exist() -> None:
    services = compose()["services"]
    mounted: dict[str, str] = {}
    for name in ("prometheus", "grafana"):
        for volume in services[name]["volumes"]:
            source, target, *_ = volume.split(":")
            if source.startswith("./"):
                assert (ROOT / source).exists(), source
                mounted[target] = source
    for source in mounted.values():
        if source.endswith(".yml"):
            assert yaml.safe_load((ROOT / source).read_text())
    provider = yaml.safe_load((ROOT / mounted["/etc/grafana/provisioning/dashboards/barnabas.yml"]).read_text())
    dashboards = ROOT / mounted[provider["providers"][0]["options"]["path"]]
    home = services["grafana"]["environment"]["GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH"]
    assert json.loads((dashboards / Path(home).name).read_text())["uid"] == "barnabas"


def test_prometheus_asks_every_node_and_grafana_asks_prometheus() -> None:
    prometheus = yaml.safe_load((ROOT / "ops/compose/prometheus.yml").read_text())
    [job] = prometheus["scrape_configs"]
    configs = {node: load_node_config(None, environ_of(node)).config for node in NODES}
    assert job["static_configs"][0]["targets"] == [f"{node}:{config.metrics_port}" for node, config in configs.items()]
    assert job["job_name"] == "barnabas"  # the label that the alerts query
    assert prometheus["rule_files"] == ["alerts.yml"]
    [source] = yaml.safe_load((ROOT / "ops/compose/datasource.yml").read_text())["datasources"]
    assert source["url"] == "http://prometheus:9090"
    assert "prometheus" in compose()["services"]


def test_files_that_the_dockerfile_copies_are_in_the_build_context() -> None:
    sources = [
        source
        for arguments in re.findall(r"^COPY (?!--from)(.*)$", DOCKERFILE, re.MULTILINE)
        for source in arguments.split()[:-1]
    ]
    assert "." in sources
    sent = [line[1:] for line in (ROOT / ".dockerignore").read_text().splitlines() if line.startswith("!")]
    for source in sources:
        assert (ROOT / source).exists(), source
        assert source == "." or any(Path(source).is_relative_to(each) for each in sent)
    for path in sent:
        assert (ROOT / path).exists(), path


def test_the_wheel_can_be_built_from_the_build_context() -> None:
    pyproject = (ROOT / "pyproject.toml").read_text()
    sent = [line[1:] for line in (ROOT / ".dockerignore").read_text().splitlines() if line.startswith("!")]
    for source in ("barnabas", *re.findall(r'^"(.+)" = "barnabas/_app/.+"$', pyproject, re.MULTILINE)):
        assert source in sent
    for name in ("pyproject.toml", "README.md", "LICENSE", "NOTICE", "hatch_build.py", "ops/build_native.py"):
        assert any(fnmatch.fnmatch(name, pattern) for pattern in sent), name


def test_the_image_installs_only_what_the_lock_file_names() -> None:
    installs = re.findall(r"pip .* install (.*)", DOCKERFILE)
    assert [("--require-hashes" in line, "--no-deps" in line) for line in installs] == [(True, False), (False, True)]


@pytest.mark.parametrize("file", sorted(ROOT.glob("docker-compose*.yml")), ids=lambda each: each.name)
def test_one_service_builds_the_image_for_all_and_no_registry_is_asked(file) -> None:
    services = yaml.safe_load(file.read_text())["services"]
    [builder] = [name for name, each in services.items() if "build" in each]

    def starts_builder(name):
        return name == builder or any(map(starts_builder, services[name].get("depends_on", ())))

    users = [name for name, each in services.items() if "BARNABAS_IMAGE" in each["image"]]
    assert builder in users and len(users) > 1
    assert [name for name in users if not starts_builder(name) or services[name]["pull_policy"] != "never"] == []


@pytest.mark.parametrize("file", sorted(ROOT.glob("docker-compose*.yml")), ids=lambda each: each.name)
def test_the_log_of_every_service_is_rotated(file) -> None:
    rotated = {"driver": "json-file", "options": {"max-size": "20m", "max-file": "5"}}
    services = yaml.safe_load(file.read_text())["services"]
    assert [name for name, each in services.items() if each.get("logging") != rotated] == []


def test_no_recipe_of_the_manual_builds_an_image_twice() -> None:
    texts = [each for page in PAGES.values() for each in re.findall(r"```yaml\n(.*?)```", page.read_text(), re.DOTALL)]
    recipes = [yaml.safe_load(each)["services"] for each in texts if re.search("^services:$", each, re.MULTILINE)]
    assert recipes
    for services in recipes:
        built = [each.get("image", name) for name, each in services.items() if "build" in each]
        assert len(built) == len(set(built)), services


def test_the_image_runs_without_privileges() -> None:
    final = DOCKERFILE.rpartition("\nFROM ")[2]
    assert re.search(r"^USER barnabas$", final, re.MULTILINE)
    assert final.index("USER barnabas") < final.index("ENTRYPOINT")
    assert "# syntax=" not in DOCKERFILE
    for node in NODES:
        service = compose()["services"][node]
        assert service["cap_drop"] == ["ALL"]
        assert service["read_only"] is True


def test_every_command_of_kafka_is_there_under_its_name() -> None:
    script = (ROOT / "ops/docker/files/opt/barnabas/docker/link-commands.sh").read_text()
    [linked] = re.findall("^commands='([^']*)'$", script, re.MULTILINE)
    assert set(TOOL_NAMES) <= set(linked.split())


def entrypoint(*arguments: str, **environ: str) -> str:
    """Returns the value that the entry point gives its one variable before it runs the command."""
    program = f'barnabas() {{ echo "$* ${{KAFKA_ADVERTISED_LISTENERS-unset}}"; }}\nset -- {" ".join(arguments)}\n'
    script = (ROOT / "ops/docker/entrypoint.sh").read_text()
    program += re.sub(r'exec (barnabas|bash .*) "\$@"', 'barnabas "$@"; exit', script)
    done = subprocess.run(
        ["sh", "-c", program], env=environ, capture_output=True, text=True, check=True, timeout=DEADLINE_S
    )
    return done.stdout.strip()


def test_an_unconfigured_container_advertises_localhost() -> None:
    assert entrypoint("serve") == "serve PLAINTEXT://localhost:9092"
    assert entrypoint("serve", KAFKA_LISTENERS="PLAINTEXT://:1") == "serve unset"
    assert entrypoint("serve", KAFKA_ADVERTISED_LISTENERS="A://b:1") == "serve A://b:1"
    assert entrypoint("serve", KAFKA_PROCESS_ROLES="controller") == "serve unset"
    assert entrypoint("serve", "file") == "serve file unset"
    assert entrypoint("version") == "version unset"
    assert entrypoint("fsck") == "fsck unset"
    assert entrypoint("topic", "list") == "topic list unset"
    assert entrypoint("echo", "another", "program") == "another program"
    config = load_node_config(None, {"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:9092"}).config
    assert [str(endpoint) for endpoint in config.broker_listeners] == ["PLAINTEXT://0.0.0.0:9092"]
    assert config.is_controller


@contextmanager
def answering(status: int, path: str = "/readyz") -> Iterator[int]:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(status if self.path == path else 404)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    server = HTTPServer(("127.0.0.1", 0), Handler)
    thread = Thread(target=server.serve_forever)
    thread.start()
    try:
        yield server.server_port
    finally:
        server.shutdown()
        thread.join()
        server.server_close()


def health(port: int, **environ: str) -> int:
    program = [sys.executable, str(ROOT / "ops/docker/ready.py")]
    environ = {"KAFKA_METRICS_PORT": str(port), **environ}
    return subprocess.run(program, env=environ, capture_output=True, timeout=DEADLINE_S).returncode


def test_the_health_check_follows_readyz() -> None:
    with answering(200) as port:
        assert health(port) == 0
    assert health(port) == 1  # nobody listens any more
    with answering(503) as port:
        assert health(port) == 1


@pytest.mark.parametrize(("status", "is_ready"), [(200, True), (401, True), (503, False)])
def test_the_health_check_of_a_registry_asks_the_registry(status: int, is_ready: bool) -> None:
    why_no_service = runpy.run_path(str(ROOT / "ops/docker/ready.py"))["why_no_service"]
    words = ["python", "/bin/barnabas", "registry"]
    with answering(status, "/subjects?limit=1") as port:
        assert (why_no_service([*words, "--port", str(port)], {}) is None) == is_ready
        environ = {"SCHEMA_REGISTRY_LISTENERS": f"http://0.0.0.0:{port}, https://:1"}
        assert (why_no_service(words, environ) is None) == is_ready
    assert f"port {port}" in why_no_service(words, environ)


def test_without_metrics_the_health_check_asks_as_a_client_does() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        listeners = f"CONTROLLER://:0,PLAINTEXT://:{server.getsockname()[1]}"
        asked: list[bytes] = []

        def answer() -> None:
            connection, _ = server.accept()
            with connection:
                asked.append(connection.recv(100))
                connection.sendall(bytes(4))

        thread = Thread(target=answer)
        thread.start()
        assert health(-1, KAFKA_CFG_LISTENERS=listeners) == 0
        thread.join()
    assert asked[0][4:8] == bytes([0, 18, 0, 0])  # ApiVersions, version 0
    assert health(-1, KAFKA_LISTENERS=listeners) == 1  # nobody listens any more
