"""pytest-barnabas alone: `python -S` hides all installed libraries, and Barnabas with them."""

import shlex
import sys
from importlib.metadata import distributions

import pytest

from common.version import __version__
from tests.packaging.programs import ROOT, run

pytestmark = pytest.mark.extended

PROGRAM = """\
from pytest_barnabas import Broker, BrokerError

try:
    with Broker() as broker:
        broker.produce("orders", "one")
        print(broker.records("orders")[0].value)
except BrokerError as error:
    print(error)
"""


@pytest.fixture
def use_broker(fixture_package, tmp_path):
    def use(**variables):
        defaults = {"PYTHONPATH": fixture_package, "HOME": tmp_path, "PATH": tmp_path / "bin", "BARNABAS_COMMAND": ""}
        return run(sys.executable, "-S", "-c", PROGRAM, cwd=tmp_path, **{**defaults, **variables}).strip()

    return use


def write_command(path, script):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


def test_it_requires_only_pytest_and_has_its_own_import_name(fixture_package):
    [distribution] = distributions(path=[str(fixture_package)])
    assert distribution.requires == ["pytest>=7"]
    assert [path.name for path in fixture_package.iterdir() if path.suffix != ".dist-info"] == ["pytest_barnabas"]
    assert (fixture_package / "pytest_barnabas" / "LICENSE").exists()


@pytest.mark.parametrize(("path", "variable"), [("bin/barnabas", ""), (".local/bin/barnabas", ""), ("a b/c", "a b/c")])
def test_it_starts_a_command_that_is_installed_elsewhere(use_broker, tmp_path, path, variable):
    command = shlex.join([sys.executable, "-P", str(ROOT / "barnabas" / "__main__.py")])
    write_command(tmp_path / path, f'exec {command} "$@"')
    assert use_broker(BARNABAS_COMMAND=variable) == "b'one'"


def test_without_a_command_it_says_how_to_get_one(use_broker, tmp_path):
    (tmp_path / "barnabas").mkdir()  # A folder of that name is no installation.
    assert "pipx install" in use_broker()
    assert "BARNABAS_COMMAND is 'missing'" in use_broker(BARNABAS_COMMAND="missing")


def test_a_mismatch_names_both_versions(use_broker, tmp_path):
    write_command(tmp_path / "bin" / "barnabas", "echo 'barnabas 0.1.0 (Apache Kafka 4.4.0; Python 3.11.2)'")
    message = use_broker()
    assert message.startswith(f"pytest-barnabas is version {__version__}")
    assert f"{tmp_path}/bin/barnabas is version 0.1.0" in message


def test_a_broken_command_is_reported_with_its_output(use_broker, tmp_path):
    write_command(tmp_path / "bin" / "barnabas", "echo 'No module named msgspec' >&2; exit 1")
    assert use_broker().endswith("No module named msgspec")
