"""The interface of `tests/support/systemd_hosts.py`, with `--dir`: a host is a folder and a loopback address."""

import os
import re
import shlex
import shutil
import subprocess
from contextlib import ExitStack, contextmanager

from commands.setup.services import PROGRAM
from tests.features.setup.nodes import DEADLINE_S, kill_services
from tests.support.needs import needs_linux
from tests.support.ports import free_range
from tests.support.systemd_hosts import SHARED_FOLDER, ScriptResult


class FolderHost:
    def __init__(self, network, name, home):
        self._network = network
        self.name = name
        self.home = home
        home.mkdir()

    def run(self, script, *, user=None, check=True):
        node = self.home / "node"
        script = re.sub(r"\w+\.example", lambda found: self._network.resolve(found[0]), script)
        script = re.sub(r"/etc/barnabas|/var/lib/barnabas", str(node), script)
        script = re.sub(r"barnabas (init|join)", rf"\g<0> --port {self._network.port}", script)
        script = (
            script.replace(SHARED_FOLDER, str(self._network.backup)).replace("sudo ", "").replace(" -g barnabas", "")
        )
        done = subprocess.run(
            ["bash", "-ec", f'barnabas() {{ {shlex.join(PROGRAM)} "$@"; }}\nexec 2>&1\n{script}'],
            cwd=self.home,
            env={**os.environ, "BARNABAS_DIR": str(node), "XDG_CONFIG_HOME": str(self.home / ".config")},
            input="",
            capture_output=True,
            text=True,
            timeout=DEADLINE_S,
        )
        assert not check or done.returncode == 0, f"{self.name}: {script}\n{done.stdout}"
        return ScriptResult(done.returncode, done.stdout)

    def start_program(self, unit, *command):
        process = subprocess.Popen(command, cwd=self.home)
        self._network.cleanup.callback(process.wait)
        self._network.cleanup.callback(process.kill)

    def write_file(self, path, content, *, user=None, mode=0o644):
        (self.home / path).write_bytes(content.encode() if isinstance(content, str) else content)
        (self.home / path).chmod(mode)

    def copy_to(self, path, target, *, user=None):
        subprocess.run(["cp", "-rp", self.home / path, target.home], check=True)

    def kill(self):
        kill_services(self.home)

    def boot(self):
        self.run("barnabas service start", check=False)

    def move(self, name):
        self.run("barnabas service stop")
        self.name = name

    def remove(self):
        self.kill()
        shutil.rmtree(self.home)


class FolderHosts:
    def __init__(self, folder, cleanup):
        self.cleanup = cleanup
        self.port = free_range(6)[0]
        self.backup = folder / "backup"
        self.backup.mkdir()
        self._folder = folder
        self._addresses = {}
        self._count = 0

    def resolve(self, name):
        return self._addresses.setdefault(name, f"127.0.88.{len(self._addresses) + 1}")

    def add(self, name):
        self._count += 1
        return FolderHost(self, name, self._folder / f"machine{self._count}")


@contextmanager
def folder_hosts(folder):
    needs_linux("other systems have only one loopback address")
    with ExitStack() as cleanup:
        cleanup.callback(kill_services, folder)
        yield FolderHosts(folder, cleanup)
