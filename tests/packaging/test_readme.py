"""Follows the README literally in a fresh clone, on a machine that has neither pipx nor uv.

The commands run in a network namespace, so that they can use the default ports. The package index is unreachable from
there, so a folder of downloaded libraries takes its place. tests/packaging/compose follows the lines for Docker.
"""

import json
import os
import pty
import re
import shlex
import shutil
import signal
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.packaging.programs import ROOT, run
from tests.support.manual import readme_blocks, readme_commands
from tests.support.needs import needs_linux, needs_tool
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800), pytest.mark.xdist_group("readme")]

README = (ROOT / "README.md").read_text()
MAKE_RUN, MAKE_TEST = readme_blocks("sh")[0].splitlines()
INSTALL_DEADLINE_S = 900
NOT_ON_A_NEW_MACHINE = re.compile(r"pip.*|uvx?|py\.?test.*|python.*|barnabas")


def find_quoted(pattern):
    """Returns the text in backticks that the README has for a pattern."""
    [text] = re.findall(rf"`({pattern})`", README)
    return text


READY = find_quoted("Barnabas is ready")
ACTIVATE = find_quoted(r"\. [^`]*activate")


class Machine:
    """A new user's shell, in the clone."""

    def __init__(self, folder, libraries, namespace_pid):
        self.clone = folder / "clone"
        self._enter = [shutil.which("nsenter"), f"--target={namespace_pid}", "--net", "sh", "-ec"]
        self._environment = {
            "HOME": str(folder),
            "PATH": f"{folder}/.local/bin:{folder}/bin",
            "PIP_NO_INDEX": "1",
            "PIP_FIND_LINKS": str(libraries),
            "UV_OFFLINE": "1",
            "UV_FIND_LINKS": str(libraries),
        }

    def run(self, script):
        done = subprocess.run(
            [*self._enter, script],
            cwd=self.clone,
            env=self._environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=INSTALL_DEADLINE_S,
        )
        assert done.returncode == 0, f"{script}\n{done.stdout}"
        return done.stdout

    def run_activated(self, script):
        return self.run(f"{ACTIVATE}\n{script}")

    @contextmanager
    def running(self, command, ready=READY):
        """Runs a command on a terminal until the block ends with Ctrl-C. Yields its output once it is ready."""
        screen, terminal = pty.openpty()
        process = subprocess.Popen(
            [*self._enter, f"exec {command}"],
            cwd=self.clone,
            env=self._environment,
            stdin=terminal,
            stdout=terminal,
            stderr=terminal,
            start_new_session=True,
        )
        os.close(terminal)
        output = bytearray()
        reader = threading.Thread(target=read_screen, args=(screen, output), daemon=True)
        reader.start()
        try:
            wait_until(lambda: ready.encode() in output or not reader.is_alive(), ready, INSTALL_DEADLINE_S)
            assert reader.is_alive(), output.decode()
            yield output
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGINT)
            process.wait(DEADLINE_S)
            reader.join(DEADLINE_S)


def read_screen(screen, output):
    with suppress(OSError), open(screen, "rb", buffering=0) as file:  # Linux reports the end as an I/O error.
        while chunk := file.read(65536):
            output += chunk


@pytest.fixture(scope="module")
def libraries(tmp_path_factory):
    needs_linux("network namespaces are Linux's")
    needs_tool(os.geteuid() == 0 and shutil.which("ip") is not None, "root, and iproute2")
    folder = tmp_path_factory.mktemp("libraries")
    wanted = (f"{ROOT}[test]", "editables", "pip", "pipx", "uv")
    run(sys.executable, "-m", "pip", "download", "--quiet", "--no-build-isolation", "--dest", folder, *wanted)
    return folder


@pytest.fixture
def machine(tmp_path, libraries):
    link_programs(tmp_path / "bin")
    holder = ["unshare", "--net", "sh", "-c", "ip link set lo up && echo up && exec cat"]
    with subprocess.Popen(holder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as namespace:
        assert namespace.stdout.readline() == b"up\n"
        machine = Machine(tmp_path, libraries, namespace.pid)
        copy_tracked_files(machine.clone)
        assert machine.run("command -v pipx || command -v uv || command -v pip || true") == ""
        yield machine


def link_programs(folder):
    folder.mkdir()
    for program in Path("/usr/bin").iterdir():
        if not NOT_ON_A_NEW_MACHINE.fullmatch(program.name):
            (folder / program.name).symlink_to(program)
    (folder / "python3").symlink_to(Path(sys.executable).resolve())


def copy_tracked_files(clone):
    """Unlike `git clone`, it includes changes that are not committed yet."""
    for name in subprocess.check_output(["git", "ls-files"], cwd=ROOT, text=True).splitlines():
        (clone / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, clone / name)


def produce_and_consume(run_script):
    produce, consume = readme_commands()
    run_script(produce)
    assert "hello" in run_script(consume)


def fetch(machine, url):
    program = "import sys, urllib.request as r; print(r.build_opener(r.HTTPCookieProcessor()).open(sys.argv[1]).read())"
    return machine.run(shlex.join(["python3", "-c", program, url]))


def test_make_run_and_each_example(machine):
    program, example = readme_blocks("python")
    with machine.running(MAKE_RUN):
        produce_and_consume(machine.run_activated)
        assert "greetings" in fetch(machine, "http://127.0.0.1:8080/topics")
        machine.run_activated(shlex.join(["python", "-c", program]))
        assert "from Python" in machine.run_activated(readme_commands()[-1])
        machine.run_activated(find_quoted("pip install pytest"))
        (machine.clone / "test_example.py").write_text(example)
        assert "1 passed" in machine.run_activated("pytest test_example.py")
    assert list(machine.clone.glob(".venv/lib/*/site-packages/barnabas/_app")) == []


@pytest.mark.parametrize("installer", ["pipx", "uv"])
def test_the_installed_command_needs_no_clone(machine, installer):
    with machine.running(MAKE_RUN):
        machine.run_activated(find_quoted(f"pip install {installer} [^`]*"))
    shutil.rmtree(machine.clone)
    machine.clone.mkdir()
    with machine.running("barnabas serve"):
        produce_and_consume(machine.run)


def test_make_test(machine):
    """One file stands for all tests. .ci/run checks that the others can be imported with these libraries."""
    assert " passed" in machine.run(f"PYTEST_ADDOPTS=tests/packaging/test_dependencies.py {MAKE_TEST}")


def test_make_cluster_also_with_busy_ports(machine):
    make_cluster = find_quoted("make cluster")
    with machine.running(make_cluster):
        produce_and_consume(machine.run_activated)
        setting = machine.run_activated("barnabas config get topic greetings min.insync.replicas --json")
        assert json.loads(setting)["value"] == "2"
        assert "greetings" in fetch(machine, "http://127.0.0.1:8080/topics")
        machine.run_activated("""echo '"string"' > word.avsc; barnabas schema register words-value word.avsc""")

    other_program = (
        "import signal, socket; taken = [socket.create_server(('127.0.0.1', port)) for port in (8080, 8081)]; "
        "print('listening'); signal.pause()"
    )
    with (
        machine.running(shlex.join(["python3", "-c", other_program]), ready="listening"),
        machine.running(make_cluster, ready="stops all nodes") as output,
    ):
        console, registry = re.findall(r"(?m)^  (?:Console|Schema registry) +(\S+)", output.decode())
        assert "greetings" in fetch(machine, f"{console}/topics")
        assert "words-value" in fetch(machine, f"{registry}/subjects")
