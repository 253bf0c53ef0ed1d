"""The wheel: installed into an environment of its own, beside packages of the user that have our packages' names."""

from __future__ import annotations

import re
import shutil
import sys
import sysconfig
import tomllib
import zipfile
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from barnabas.__main__ import PACKAGES as APP_PACKAGES
from commands.node.monitoring import FILES
from tests.packaging.programs import ROOT, run

pytestmark = pytest.mark.extended

PACKAGES = ("barnabas", *APP_PACKAGES)
HELPER = "protocol/native/_native.abi3.so"


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    into = tmp_path_factory.mktemp("dist")
    build: list[str | Path] = [
        "wheel",
        "--quiet",
        "--no-deps",
        "--no-build-isolation",
        "--no-index",
        "--wheel-dir",
        into,
        ROOT,
    ]
    run(sys.executable, "-m", "pip", *build)
    return next(into.glob("barnabas-*.whl"))


@pytest.fixture(scope="module")
def environment(wheel: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A virtual environment with the wheel; the dependencies are those of the one that runs the tests."""
    directory = tmp_path_factory.mktemp("environment")
    run(sys.executable, "-m", "venv", "--without-pip", directory)
    python = directory / "bin" / "python"
    install: list[str | Path] = ["install", "--quiet", "--no-deps", "--no-index", wheel]
    run(sys.executable, "-m", "pip", "--python", python, *install)
    packages = next((directory / "lib").glob("python3*/site-packages"))
    (packages / "dependencies.pth").write_text(sysconfig.get_path("purelib") + "\n")
    for name in ("config", "storage", "broker"):
        (packages / name).mkdir()
        (packages / name / "__init__.py").write_text("owner = 'the user'\n")
    return directory


def version_of(wheel):
    return wheel.name.split("-")[1]


def test_holds_one_package_and_no_tests(wheel: Path) -> None:
    names = zipfile.ZipFile(wheel).namelist()
    metadata = f"barnabas-{version_of(wheel)}.dist-info"
    assert {name.partition("/")[0] for name in names} == {"barnabas", metadata}
    assert {f"{metadata}/licenses/LICENSE", f"{metadata}/licenses/NOTICE"} <= set(names)
    assert len(names) == len(set(names))
    assert "barnabas/py.typed" in names
    assert "barnabas/_app/broker/__init__.py" in names
    assert "barnabas/_app/gateway/console/templates/base.html" in names
    assert "barnabas/_app/admin/watch/barnabas-watch.service" in names
    assert not [name for name in names if "tests" in name.split("/") or Path(name).name.startswith("test_")]
    if shutil.which("cc"):
        assert names.count(f"barnabas/_app/{HELPER}") == 1


def test_the_command_works_beside_the_users_own_packages(environment: Path, wheel: Path) -> None:
    barnabas = environment / "bin" / "barnabas"
    assert run(barnabas, "version").startswith(f"barnabas {version_of(wheel)} ")
    assert len(run(barnabas, "random-uuid").strip()) == 22
    assert "server.properties" in run(barnabas, "serve", "--help")
    assert run(environment / "bin" / "python", "-m", "barnabas", "version").startswith("barnabas ")


def test_a_node_can_start_the_process_that_compacts(environment: Path) -> None:
    """It exits at once if no node is connected to it."""
    assert run(environment / "bin" / "barnabas", "compact-for-node") == ""


def test_the_users_packages_are_not_shadowed(environment: Path) -> None:
    program = "import barnabas, broker, config, storage; print(broker.owner, config.owner, storage.owner)"
    assert run(environment / "bin" / "python", "-c", program).split() == ["the", "user"] * 3


def test_a_wheel_leaves_the_checkout_as_it_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also without a compiler: the checkout's library may serve another installation, and must not enter the wheel."""
    checkout = tmp_path / "checkout"
    names = [*PACKAGES, "ops", "hatch_build.py", "pyproject.toml", "README.md", "LICENSE", "NOTICE"]
    for name in names:
        source, target = ROOT / name, checkout / name
        checkout.mkdir(exist_ok=True)
        if source.is_dir():
            shutil.copytree(source, target, ignore=shutil.ignore_patterns("__pycache__", "*.so"))
        else:
            shutil.copy(source, target)
    (checkout / HELPER).write_bytes(b"of another build")
    before = {path for path in checkout.rglob("*") if "__pycache__" not in path.parts}
    monkeypatch.setenv("CC", "/bin/false")
    build = ("wheel", "--quiet", "--no-deps", "--no-build-isolation", "--no-index", "--wheel-dir", tmp_path, checkout)
    run(sys.executable, "-m", "pip", *build)
    assert {path for path in checkout.rglob("*") if "__pycache__" not in path.parts} == before
    assert (checkout / HELPER).read_bytes() == b"of another build"
    [wheel] = tmp_path.glob("*.whl")
    assert wheel.name.endswith("-py3-none-any.whl")
    assert not [name for name in zipfile.ZipFile(wheel).namelist() if name.endswith(".so")]


def test_setup_compiles_every_package_of_the_wheel() -> None:
    """A checkout must start as fast as an installed wheel."""
    wheel_table = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]["targets"]["wheel"]
    compiled = re.findall(r"^PACKAGES := (.*)$", (ROOT / "Makefile").read_text(), re.MULTILINE)
    packages = {*wheel_table["packages"], *(name for name in wheel_table["force-include"] if (ROOT / name).is_dir())}
    assert [set(names.split()) for names in compiled] == [packages]


def test_an_installation_prints_the_alerts_and_the_dashboard(environment: Path) -> None:
    for name, file in FILES.items():
        assert run(environment / "bin" / "barnabas", "monitoring", name) == (ROOT / file).read_text()


IN_TESTS_OF_OTHERS = """\
import sys
import broker, config

def test_own_packages(kafka):
    kafka.produce("owners", config.owner)
    assert [record.value.decode() for record in kafka.records("owners")] == [broker.owner] == ["the user"]
    assert "protocol" not in sys.modules
"""


def test_the_fixtures_work_beside_the_users_own_packages(environment: Path, tmp_path: Path) -> None:
    (tmp_path / "test_owners.py").write_text(IN_TESTS_OF_OTHERS)
    assert "1 passed" in run(environment / "bin" / "python", "-m", "pytest", "--rootdir", tmp_path, tmp_path)


WITH_BOTH = """\
import barnabas.testing, pytest_barnabas

def test_both(kafka, pytestconfig):
    names = [getattr(plugin, "__name__", "") for plugin in pytestconfig.pluginmanager.get_plugins()]
    assert [name for name in names if "barnabas" in name] == ["pytest_barnabas.plugin"]
    assert type(kafka) is barnabas.testing.Broker is pytest_barnabas.Broker
    assert pytest_barnabas.BrokerError is barnabas.testing.BrokerError
    assert kafka.produce("orders", "one").offset == 0
"""


def test_the_plugin_loads_once_beside_pytest_barnabas(environment, wheel, fixture_package, tmp_path):
    older = shutil.copytree(fixture_package, tmp_path / "older")
    [metadata] = older.glob("*.dist-info/METADATA")
    metadata.write_text(re.sub(r"(?m)^Version: .*", "Version: 0.0.1", metadata.read_text()))
    (tmp_path / "test_both.py").write_text(WITH_BOTH)
    output = run(environment / "bin" / "python", "-m", "pytest", "test_both.py", cwd=tmp_path, PYTHONPATH=older)
    assert "1 passed" in output
    assert f"pytest-barnabas 0.0.1 is installed beside barnabas {version_of(wheel)}" in output


def test_python_3_15_gets_every_library_but_lz4():
    """lz4 has no wheel for 3.15. tests/unit/protocol/records/test_compression.py shows that cramjam replaces it."""
    listed = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["metadata"]["hooks"]["custom"]
    system = {"python_version": "3.15", "platform_machine": "x86_64", "sys_platform": "linux", "platform_version": ""}
    requirements = [Requirement(each) for each in listed["dependencies"]]
    installed = {each.name for each in requirements if not each.marker or each.marker.evaluate(system)}
    assert {each.name for each in requirements} - installed == {"lz4"}
