"""The checks that a release leaves for an older one, alone and in the rollback script."""

import shlex
import shutil
import subprocess
import sys

import pytest
from msgspec.structs import replace

from commands.connecting.target import DIRECTORY, SYSTEM_DIRECTORY
from commands.installer import downgrade_checks
from commands.installer.downgrade_checks import CHECKS_FILE, check
from commands.installer.releases import Releases
from commands.installer.rules import Phase, Upgrade
from commands.setup.cluster_key import create_key
from commands.setup.plan import SetupError
from commands.setup.services import NODE_UNIT
from commands.setup.units import UNIT_FOLDER
from config.backup_secret import SECRET_KEY, SECRET_VARIABLE
from tests.support.waiting import DEADLINE_S
from tests.unit.commands.installer.machine import A, C, Machine, write

SECRET = "ab" * 32
SETTING = f"{SECRET_KEY}={SECRET}\n"
UNIT = "units/barnabas.service"


def test_its_copies_of_names_are_right():
    assert (downgrade_checks.SYSTEM_DIRECTORY, downgrade_checks.UNIT) == (SYSTEM_DIRECTORY, UNIT_FOLDER / NODE_UNIT)


def test_this_release_passes(tmp_path, monkeypatch, encrypted_node):
    monkeypatch.setattr(sys, "path", list(sys.path))
    check(tmp_path)


@pytest.fixture
def host(tmp_path, monkeypatch):
    monkeypatch.delenv(DIRECTORY, raising=False)
    for name, path in (("SYSTEM_PREFIX", "opt"), ("SYSTEM_DIRECTORY", "etc"), ("UNIT", UNIT)):
        monkeypatch.setattr(downgrade_checks, name, tmp_path / path)
    monkeypatch.setattr(downgrade_checks, "_reads_encrypted_backup", lambda: False)
    write(tmp_path / "etc/cluster.key", create_key("id").encode().decode())
    write(tmp_path / "etc/server.properties", f"  # {SETTING}barnabas.backup.url=s3://bucket\n")
    write(
        tmp_path / UNIT,
        f"WorkingDirectory={tmp_path}/work\nEnvironmentFile=-{tmp_path}/own.env\n"
        f'ExecStart={tmp_path}/prefix/bin/barnabas serve \\\n  "my node.properties"\n',
    )
    return tmp_path


@pytest.mark.parametrize("prefix", ["opt", "prefix"])
@pytest.mark.parametrize(
    ("file", "text", "encoding"),
    [
        ("etc/cluster.key", replace(create_key("id"), backup_secret=SECRET).encode().decode(), "utf-8"),
        ("etc/server.properties", f"# K\xf6ln\r{SECRET_KEY} : ${{file:secret}}", "latin-1"),
        ("etc/server.properties", SETTING, "utf-16"),
        ("etc/node.env", f"{SECRET_VARIABLE}={SECRET}", "utf-8-sig"),
        ("own.env", f"KAFKA_BARNABAS_BACKUP_SECRET={SECRET}", "utf-8"),
        ("work/my node.properties", SETTING, "utf-8"),
        (f"{UNIT}.d/override.conf", f"Environment=BARNABAS_BACKUP_SECRET={SECRET}", "utf-8"),
    ],
    ids=["key", "latin-1", "utf-16", "node.env", "own variables", "own settings", "drop-in"],
)
def test_it_finds_the_secret_wherever_the_service_gets_it(host, prefix, file, text, encoding):
    check(host / prefix)
    write(host / file)
    (host / file).write_bytes(text.encode(encoding))
    with pytest.raises(SystemExit, match=f"{file} has the secret of an encrypted backup") as refusal:
        check(host / prefix)
    assert SECRET not in str(refusal.value)
    check(host / "another installation")


def write_python(file, keys):
    """It runs the checks on a release that has these settings, and only reports a rollback."""
    modules = file.parent / "modules"
    write(modules / "barnabas.py", f"_APP = {str(modules)!r}")
    write(modules / "config/__init__.py")
    write(modules / "config/keys.py", f"BROKER_KEYS = {keys!r}")
    python = f"PYTHONPATH={shlex.quote(str(modules))} exec {shlex.quote(sys.executable)} -SBP"
    write(file, f'#!/bin/sh\nshift\n[ "$1" != -m ] || exec echo "$@"\n{python} "$@"\n')
    file.chmod(0o755)


@pytest.fixture
def encrypted_node(tmp_path, monkeypatch):
    monkeypatch.setenv(DIRECTORY, str(tmp_path / "node"))
    write(tmp_path / "node/server.properties", SETTING)
    return tmp_path / "node"


def run_rollback_script(folder, previous, keys, *options):
    """The machine has no file of the new release."""
    releases = Releases(folder / "it's a prefix")
    write_python(releases.folder / previous / "python/bin/python3", keys)
    write(releases.folder / previous / "bin/barnabas", "#!/bin/sh\n")
    (releases.folder / previous / "bin/barnabas").chmod(0o755)
    releases.write_rollback_command(Upgrade(previous, C, Phase.DONE))
    done = subprocess.run([releases.rollback_command, *options], capture_output=True, text=True, timeout=DEADLINE_S)
    assert ("package-installer rollback" in done.stdout) == (done.returncode == 0)
    return done.returncode, done.stderr


def test_the_script_refuses_a_release_that_cannot_read_the_backup(tmp_path, encrypted_node):
    code, said = run_rollback_script(tmp_path, "0.5.0-a", [], "--yes")
    assert code == 1 and "encrypted backup" in said
    assert run_rollback_script(tmp_path, "0.5.0-a", [], "--help") == (0, "")
    assert run_rollback_script(tmp_path, "0.6.0-a", [SECRET_KEY]) == (0, "")


def test_an_older_package_runs_the_checks_of_the_installed_release(tmp_path, monkeypatch, encrypted_node):
    machine = Machine(tmp_path, monkeypatch, C)
    shutil.copy(downgrade_checks.__file__, machine.releases.current / CHECKS_FILE)
    machine.options.yes, machine.python = True, str(tmp_path / "older/python3")
    write_python(tmp_path / "older/python3", [])
    with pytest.raises(SetupError, match="encrypted backup"):
        machine.install(A)
    assert [each.name for each in machine.releases.list_stored()] == [C]
    write_python(tmp_path / "older/python3", [SECRET_KEY])
    machine.install(A)
    assert machine.running == A
