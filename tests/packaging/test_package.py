"""The package for servers, installed with --prefix. tests/features/setup has it under systemd."""

import json
import os
import re
import subprocess

import pytest
import trustme

from commands.installer.rules import OLDEST_COMPATIBLE_RELEASE as PREVIOUS_VERSION
from tests.features.setup.nodes import DEADLINE_S, folder_nodes
from tests.features.setup.package_hosts import VENV_RELEASE
from tests.support.builds import build_package, build_wheel
from tests.support.releases import OLDEST_PREVIOUS_PYTHON, PREVIOUS_RELEASE

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("package")]


def run(*words, code=0, **variables):
    environment = {"PATH": os.defpath, **variables}
    done = subprocess.run(
        words, env=environment, umask=0o077, input="", capture_output=True, text=True, timeout=DEADLINE_S
    )
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def list_files(folder):
    return {each: (each.stat().st_ino, each.stat().st_mtime_ns) for each in folder.rglob("*")}


def test_a_running_node_keeps_its_files_through_an_upgrade(tmp_path):
    prefix = tmp_path / "with space"
    command = prefix / "bin/barnabas"
    run("sh", build_package(), "--prefix", prefix)
    release = (prefix / "current").resolve()
    files = list_files(release)
    assert {each.stat().st_mode & 0o777 for each in (prefix, release, *files)} == {0o644, 0o755}
    assert json.loads(run(command, "version", "--json", PYTHONHOME="/nowhere"))["c_extension"]
    for pattern in (
        "manual/docs/run/upgrade.md",
        *(f"licenses/{each}/**/LICENSE*" for each in ("python", "openssl", "uvloop", "obstore")),
    ):
        assert any(release.glob(pattern)), pattern
    libraries = (release / "licenses/README.md").read_text()
    for row in (
        r"libgcc .*<https://\S+/gcc-[\d.]+\.tar",
        r"crc32c .*LGPL.*<https://",
        r"uvloop \| libuv .*<https://",
        r"obstore \| tokio \| \d.*MIT.*<https://",
        *(rf"{each}openssl \| [3-9]\.\d" for each in ("", r"confluent-kafka \| ", r"cryptography \| ")),
    ):
        assert re.search(rf"^\| {row}", libraries, re.M), row
    assert "no previous release" in run(prefix / "bin/barnabas-rollback", code=1)
    with folder_nodes(tmp_path, 1) as [node]:
        node.run("init", *node.place, program=[command])
        run("sh", build_package("90.0.1"), f"--prefix={prefix}")
        assert (prefix / "current").resolve().name.startswith("90.0.1-")
        node.run("produce", "orders", "one", program=[command])
        assert str(node.pid) in run(command, "uninstall", "--yes", code=1)
        run(prefix / "bin/barnabas-rollback")
        assert (prefix / "current").resolve() == release and list_files(release) == files
        node.run("service", "stop", program=[command])
    run(command, "uninstall", "--yes")
    assert not prefix.exists()


@pytest.mark.parametrize(
    ("commit", "version", "has_installer"), [(PREVIOUS_RELEASE, PREVIOUS_VERSION, True), (VENV_RELEASE, "0.4.0", False)]
)
def test_it_goes_back_to_a_virtual_environment_with_an_older_python(tmp_path, commit, version, has_installer):
    package, python, prefix = build_package(), tmp_path / "python", tmp_path / "prefix"
    command, rollback = prefix / "bin/barnabas", prefix / "bin/barnabas-rollback"
    for words in (
        ["micromamba", "create", "-qy", "-c", "conda-forge", "-p", python, f"python={OLDEST_PREVIOUS_PYTHON}"],
        [python / "bin/python", "-m", "venv", prefix],
        [prefix / "bin/pip", "install", "--quiet", "--no-compile", build_wheel(commit)],
    ):
        subprocess.run(words, check=True)
    before = run(command, "version")
    assert before.startswith(f"barnabas {version}") and f"Python {OLDEST_PREVIOUS_PYTHON}." in before
    run("sh", package, "--prefix", prefix)
    assert run(command, "version") != before
    if has_installer:  # Going back then needs nothing of the new release.
        (prefix / "current/python/bin/python3").unlink()
    assert "now runs the virtual environment" in run(rollback)
    assert run(command, "version") == before
    # The rollback has written its script again, and an interrupted one would continue with that.
    assert "already runs the virtual environment" in run(rollback)
    run("sh", package, "--prefix", prefix)
    assert run(command, "version") != before


def test_it_trusts_the_cas_of_the_machine(tmp_path):
    run("sh", build_package(), "--prefix", tmp_path)
    python = (tmp_path / "current/python/bin/python3", "-Ic")
    script = (
        "import ssl; print(len(ssl.create_default_context().get_ca_certs()), ssl.get_default_verify_paths().cafile)"
    )
    count, file = run(*python, script).split()
    assert int(count) > 1 and file.startswith("/etc/")
    trustme.CA().cert_pem.write_to_path(tmp_path / "own.pem")
    assert run(*python, script, SSL_CERT_FILE=tmp_path / "own.pem").split()[0] == "1"
    # The build's folder would be one that any user of the server can create.
    assert run(*python, "import ssl; print(ssl.get_default_verify_paths().openssl_capath)").startswith("/opt/barnabas/")


@pytest.mark.parametrize(
    ("change", "words", "code", "message"),
    [
        (lambda content: content[:-1], [], 1, "damaged or incomplete"),
        (lambda content: content.replace(b'= "Linux ', b'= "Linux other', 1), [], 1, "this package is for Linux"),
        (lambda content: content.replace(b'-ge "', b'-ge "9', 1), [], 1, "needs glibc 2."),
        (lambda content: content.replace(b'mb -ge "', b'mb -ge "999999999', 1), [], 1, "MB free"),
        (bytes, ["barnabas-2.run"], 1, "several packages"),
        (bytes, ["--prefix"], 1, "needs a folder"),
        (bytes, ["--dry"], 2, "unrecognized arguments: --dry"),
        (bytes, ["--dry-run"], 0, "Nothing was changed"),
        (bytes, ["--help"], 0, "--timeout"),
    ],
)
def test_a_run_that_does_not_install_leaves_nothing(tmp_path, change, words, code, message):
    file = tmp_path / "barnabas.run"
    file.write_bytes(change(build_package().read_bytes()))
    assert message in run("sh", file, "--prefix", tmp_path / "prefix", *words, code=code)
    file.unlink()
    assert not any(tmp_path.iterdir())
