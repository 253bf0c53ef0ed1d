"""Real installations, with libraries from the package index, as the manual describes them."""

import json
import os
import re
import shutil
import sys
import urllib.request
from contextlib import ExitStack

import pytest

from common.version import __version__
from tests.features.cluster.documented_site import CLUSTER_ID, Site
from tests.packaging.programs import ROOT, commit_all, run
from tests.packaging.service_machine import ServiceMachine
from tests.support.manual import blocks, section
from tests.support.node import BarnabasNode
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("installations")]

APPLICATION = ("fastapi==0.115.6", "protobuf==4.*", "cryptography==43.*", "kafka-python", "pytest")
APPLICATION_TEST = """\
from fastapi import FastAPI
from kafka import KafkaProducer

def test_orders(kafka):
    assert FastAPI().openapi()
    producer = KafkaProducer(bootstrap_servers=kafka.bootstrap_servers)
    producer.send("orders", b"one").get(30)
    producer.close()
    assert [order.value for order in kafka.records("orders")] == [b"one"]
    assert kafka.decode(kafka.encode("text", "orders-value", '"string"')) == "text"
"""


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    """A repository with the files of the checkout, committed or not, and the version that it builds."""
    folder = tmp_path_factory.mktemp("repository")
    for name in run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=ROOT).split("\0"):
        if (ROOT / name).is_file():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name)
    return folder, f"{__version__}+g{commit_all(folder)[:8]}"


@pytest.fixture(scope="module")
def uv(tmp_path_factory):
    return install(tmp_path_factory.mktemp("uv"), "uv") / "uv"


@pytest.fixture(scope="module")
def tool_folder(uv, repository, tmp_path_factory):
    """The folder of the command after `uv tool install`."""
    folder = tmp_path_factory.mktemp("tool")
    variables = {"UV_TOOL_DIR": folder / "tools", "UV_TOOL_BIN_DIR": folder / "bin"}
    run(uv, "tool", "install", "--python", sys.executable, f"git+{repository[0].as_uri()}", **variables)
    return folder / "bin"


def pip(folder, *arguments):
    return run(sys.executable, "-m", "pip", "--python", folder / "bin" / "python", *arguments)


def install(folder, *requirements):
    run(sys.executable, "-m", "venv", "--without-pip", folder)
    pip(folder, "install", "--no-compile", *requirements)
    return folder / "bin"


@pytest.mark.parametrize("installer", ["pip", "uv"])
def test_the_fixture_changes_no_library_of_an_application(installer, uv, repository, tool_folder, tmp_path):
    [in_manual] = set(re.findall(r'pip install "(git\+URL#[^"]+)"', (ROOT / "docs/develop/testing.md").read_text()))
    requirement = in_manual.replace("URL", repository[0].as_uri())
    environment = tmp_path / "environment"
    programs = install(environment, *APPLICATION)
    before = set(pip(environment, "list", "--format=freeze").split())
    if installer == "pip":
        pip(environment, "install", requirement)
    else:
        run(uv, "pip", "install", "--python", programs / "python", requirement)
    assert before ^ set(pip(environment, "list", "--format=freeze").split()) == {f"pytest-barnabas=={repository[1]}"}
    (tmp_path / "test_orders.py").write_text(APPLICATION_TEST)
    assert "1 passed" in run(programs / "pytest", "test_orders.py", cwd=tmp_path, PATH=f"{tool_folder}:/usr/bin:/bin")


class InstalledNode(BarnabasNode):
    def __init__(self, program, directory, properties):
        super().__init__(directory, properties)
        self.program = program

    def command(self):
        words = super().command()
        return ["env", "-u", "PYTHONPATH", "-C", str(self.directory), str(self.program), *words[words.index("serve") :]]


def http(port, path, body=None, content_type="application/json"):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, {"Content-Type": content_type})
    with urllib.request.build_opener(urllib.request.HTTPCookieProcessor).open(request, timeout=DEADLINE_S) as response:
        return response.read().decode()


@pytest.mark.parametrize("source", ["wheel", "sdist", "git"])
def test_an_installation_runs_outside_the_checkout(source, uv, repository, tmp_path):
    folder, version = repository
    requirement = f"git+{folder.as_uri()}"
    if source != "git":
        run(uv, "build", f"--{source}", "--python", sys.executable, "--out-dir", tmp_path / "dist", folder)
        [requirement] = (tmp_path / "dist").glob("barnabas-*")
    barnabas = install(tmp_path / "environment", requirement) / "barnabas"
    described = json.loads(run(barnabas, "version", "--json"))
    assert (described["version"], described["c_extension"]) == (version, True)

    console, registry, rest = free_ports(3)
    ports = {"console.port": console, "gateway.registry.port": registry, "gateway.rest.port": rest}
    node = InstalledNode(barnabas, tmp_path / "node", ports)
    try:
        node.start()
        run(barnabas, "produce", "orders", "from-the-command", "-b", node.bootstrap)
        records = {"records": [{"value": "from-the-proxy"}]}
        http(rest, "/topics/orders", records, "application/vnd.kafka.json.v2+json")
        consumed = run(barnabas, "consume", "orders", "-e", "-b", node.bootstrap)
        assert "from-the-command" in consumed and "from-the-proxy" in consumed
        assert json.loads(http(registry, "/subjects/orders-value/versions", {"schema": '"string"'}))["id"] == 1
        address = wait_until(lambda: re.search(r"the console is at http://[^/]+/(\S*)", node.log_text()))
        assert "orders" in http(console, f"/topics{address[1]}")
        assert f'version="{version}"' in http(node.metrics_port, "/metrics")
    finally:
        node.kill()


def test_the_manual_installs_replaces_and_removes_it_with_pipx(repository, tmp_path):
    clone, version = repository
    path = f"{tmp_path}/bin:{install(tmp_path / 'pipx', 'pipx')}:{os.environ['PATH']}"
    variables = {"PATH": path, "PIPX_HOME": tmp_path / "home", "PIPX_BIN_DIR": tmp_path / "bin"}
    replacement, removal = re.findall(r"`(pipx .*?)`", section("start/install"))
    for script in (*blocks("start/install", "", "sh"), f"{replacement}; barnabas version"):
        assert version in run("sh", "-ec", script, cwd=clone, **variables).splitlines()[-1]
    run("sh", "-ec", removal, **variables)
    assert not (tmp_path / "bin/barnabas").exists()


@pytest.mark.timeout(3000)  # It builds the C extension six times.
def test_three_services_are_installed_and_upgraded_and_survive_the_loss_of_any_one(repository, tmp_path):
    clone = shutil.copytree(repository[0], tmp_path / "clone")
    _, installation = blocks("start/install", "In a virtual environment", "sh")
    preparation, _, format_first, format_other, enabling = blocks("other-setups/setup-by-hand", "systemd", "sh")
    own_check = blocks("other-setups/upgrade", "Nodes set up by hand", "sh")[0].splitlines()[0]
    upgrade = re.sub(r".*can-stop.*", own_check, *blocks("other-setups/upgrade", "In a virtual environment", "sh"))
    check = blocks("other-setups/setup-by-hand", "Several nodes", "sh")[-1]
    with ExitStack() as stack:
        site = Site(tmp_path, stack)
        site.bootstrap = site.localize("host1.example:9092,host2.example:9092")
        machines = {each: ServiceMachine(tmp_path / f"host{each}", site.localize) for each in (1, 2, 3)}
        for node_id, machine in machines.items():
            stack.callback(machine.kill)
            text = re.sub(
                r"(//host|id=)1",
                rf"\g<1>{node_id}",
                *blocks("other-setups/setup-by-hand", "Several nodes", "properties"),
            )
            (clone / "server.properties").write_text(machine.relocate(text))
            own_format = (format_first if node_id == 1 else format_other).replace("CLUSTER_ID", CLUSTER_ID)
            machine.follow(installation + preparation + own_format + enabling, clone)
        machines[1].follow(check, clone)
        site.use_all_features("installed")
        commit = commit_all(clone)[:8]
        for node_id, machine in machines.items():
            machine.follow(upgrade.replace("stop 1", f"stop {node_id}"), clone)
            assert commit in machine.follow("barnabas version", clone)
        for node_id, machine in machines.items():
            machine.follow(check.replace("stop 1", f"stop {node_id}"), clone)
            machine.kill()
            site.use_all_features(f"without-{node_id}")
            machine.follow(enabling, clone)
