"""Servers for tests of installation and operation: Docker containers with systemd as process 1.

    with systemd_hosts() as hosts:
        host = hosts.add("host1.example")
        host.run("sudo barnabas version", user=USER)

The hosts resolve one another's names, and have no route to anything else. Each has this checkout's wheel installed in
/opt/barnabas, and no other file of the repository. The containers are not privileged: they have no devices, and the
kernel's settings are read-only.

`python -m tests.support.systemd_hosts NAME...` starts such hosts for use by hand, until it is stopped.
Its `--help` shows how to get hosts without Python, or with an older release.
PYTHON_IMAGE selects another base image.
"""

from __future__ import annotations

import argparse
import functools
import ipaddress
import os
import secrets
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from tests.support.builds import build_wheel
from tests.support.launcher import ROOT
from tests.support.needs import needs_docker, needs_linux
from tests.support.waiting import poll

USER = "alice"
"""An ordinary user, who may use sudo without a password."""
PYTHON = "/opt/barnabas/bin/python"
"""It can import confluent_kafka."""
SHARED_FOLDER = "/mnt/backup"
"""All hosts have this folder, which outlives them. Anyone can write to it."""

DEADLINE_S = 300.0
BUILD_DEADLINE_S = 1200.0
_CONTAINER_OPTIONS = (
    # systemd mounts file systems, for itself and for the sandboxes of services.
    *("--cap-add=SYS_ADMIN", "--security-opt=apparmor=unconfined", "--cgroupns=private"),
    # Root can see which process of another user has a port or a file open.
    "--cap-add=SYS_PTRACE",
    *("--tmpfs=/run", "--tmpfs=/run/lock"),
    # Docker would forward unknown names, such as that of a dead host, to this machine's name server.
    *("--dns=127.0.0.1", "--dns-search=.", "--dns-option=timeout:1", "--dns-option=attempts:1"),
)


class ScriptResult(NamedTuple):
    exit_code: int
    output: str  # with standard error


class Host:
    def __init__(self, network: Hosts, name: str, image: str) -> None:
        self._network = network
        self._create(name, image)

    def _create(self, name: str, image: str) -> None:
        self.name = name
        self.address = self._network.allocate_address()
        self.container = f"{self._network.name}-{self.address.rpartition('.')[2]}-{name}"
        network = (f"--network={self._network.name}", f"--network-alias={name}", f"--ip={self.address}")
        names = (f"--name={self.container}", f"--hostname={name}", f"--label={self._network.name}")
        _docker(
            "create", *_CONTAINER_OPTIONS, *network, *names, f"--volume={self._network.name}:{SHARED_FOLDER}", image
        )
        self.boot()

    def run(
        self, script: str, *, user: str = "root", stdin: str = "", check: bool = True, timeout_s: float = DEADLINE_S
    ) -> ScriptResult:
        """Runs a bash script in the user's home folder, up to the first command that fails."""
        done = subprocess.run(
            ["docker", *self._exec_arguments(f"exec 2>&1\n{script}", user)],
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=timeout_s,
        )
        assert not check or done.returncode == 0, f"{self.name}: exit code {done.returncode}: {script}\n{done.stdout}"
        return ScriptResult(done.returncode, done.stdout)

    def start_program(self, unit: str, *command: str) -> None:
        """Runs a program in the background. `systemctl stop UNIT` ends it, and `journalctl -u UNIT` has its output."""
        self.run(shlex.join(["systemd-run", f"--unit={unit}", "--same-dir", "--service-type=exec", *command]))

    def read_file(self, path: str) -> bytes:
        return _docker(*self._exec_arguments(f"cat {shlex.quote(path)}", "root"))

    def write_file(self, path: str, content: bytes | str, *, user: str = "root", mode: int = 0o644) -> None:
        script = f"cat | install -D -m {mode:o} /dev/stdin {shlex.quote(path)}"
        _docker(*self._exec_arguments(script, user), stdin=content.encode() if isinstance(content, str) else content)

    def put_package(self, package: Path) -> None:
        """Puts the file into the user's home folder, in place of an older one."""
        self.run("rm -f barnabas-*.run", user=USER)
        self.write_file(package.name, package.read_bytes(), user=USER, mode=0o600)

    def copy_to(self, path: str, target: Host, folder: str = ".", *, user: str = "root") -> None:
        """Copies a file or a folder into a folder of another host, as `scp -rp PATH USER@TARGET:FOLDER` would."""
        source = Path(path)
        pack = shlex.join(["tar", "-cC", str(source.parent), source.name])
        unpack = shlex.join(["tar", "--no-same-owner", "-xpC", folder])
        _docker(*target._exec_arguments(unpack, user), stdin=_docker(*self._exec_arguments(pack, "root")))

    def kill(self) -> None:
        """Ends all processes at once. Unlike a power failure, this keeps unsynced writes. The name stops resolving."""
        _docker("kill", self.container)
        _docker("wait", self.container)

    def shut_down(self) -> None:
        _docker("stop", "-t", str(int(DEADLINE_S) - 10), self.container)

    def boot(self) -> None:
        """Starts the host with its disk and address. It does not wait for services, which may need other hosts."""
        _docker("start", self.container)
        poll(
            lambda: self.run("systemctl is-active basic.target", check=False),
            lambda result: result.exit_code == 0,
            f"{self.name} boots",
            pause_s=0.2,
        )

    def move(self, name: str) -> None:
        """Shuts the host down, and boots its disk with a new address and this name, which may be the old one."""
        self.shut_down()
        image = self._network.save_disk(self)
        self.remove()
        self._create(name, image)

    def remove(self) -> None:
        """Destroys the host and its disk."""
        _docker("rm", "--force", self.container)

    def _exec_arguments(self, script: str, user: str) -> list[str]:
        script = f"cd; umask {self._network.umask}\n{script}"
        return ["exec", "--interactive", f"--user={user}", self.container, "bash", "-ec", script]


class Hosts:
    """A network of hosts. `cleanup` removes everything that it creates in Docker."""

    def __init__(self, cleanup: ExitStack, umask: str) -> None:
        self.name = f"hosts-{secrets.token_hex(3)}"
        self.umask = umask
        self._saved_disks = cleanup.enter_context(ExitStack())
        subnet = _create_network(self.name)
        cleanup.callback(_docker, "network", "rm", self.name)
        _docker("volume", "create", self.name)
        cleanup.callback(_docker, "volume", "rm", self.name)
        cleanup.callback(self._remove_containers)
        self._addresses = iter(ipaddress.ip_network(subnet).hosts())
        next(self._addresses)  # The bridge has the first one.

    def add(self, name: str, image: str | None = None) -> Host:
        """Boots a new host. It may have the name of one that was killed or removed, but gets a new address."""
        return Host(self, name, image or build_image())

    def allocate_address(self) -> str:
        return str(next(self._addresses))

    def save_disk(self, host: Host) -> str:
        """Returns an image of the host's disk."""
        image = _docker("commit", host.container).decode().strip()
        self._saved_disks.callback(_docker, "rmi", "--no-prune", image)
        return image

    def print_journals(self) -> None:
        for container in self._list_containers():
            command = ["docker", "exec", container, "journalctl", "--lines=60"]
            sys.stdout.write(f"== {container}\n{subprocess.run(command, capture_output=True, text=True).stdout}")

    def _list_containers(self) -> list[str]:
        return _docker("ps", "--all", f"--filter=label={self.name}", "--format={{.Names}}").decode().split()

    def _remove_containers(self) -> None:
        if containers := self._list_containers():
            _docker("rm", "--force", *containers)


@contextmanager
def systemd_hosts(umask: str = "022") -> Iterator[Hosts]:
    """Yields an empty network. After a failure, it prints the end of each running host's journal."""
    needs_linux("the wheel is built here, and installed in Linux containers")
    needs_docker()
    with ExitStack() as cleanup:
        hosts = Hosts(cleanup, umask)
        try:
            yield hosts
        except Exception:
            hosts.print_journals()
            raise


@functools.cache
def build_image(commit: str | None = None) -> str:
    """Returns the id of an image with a virtual environment, which has this checkout or an older commit. After a change
    of the sources, Docker builds only the last two layers again."""
    with tempfile.TemporaryDirectory() as context:
        shutil.copy(build_wheel(commit), context)
        shutil.copy(ROOT / "ops/docker/requirements.txt", context)
        return _build(context, commit or "latest")


@functools.cache
def build_bare_image() -> str:
    """Returns the id of an image without Barnabas, Python or a compiler."""
    with tempfile.TemporaryDirectory() as context:
        return _build(context, "bare", "--target=bare")


def _build(context: str, tag: str, *options: str) -> str:
    shutil.copy(Path(__file__).with_suffix(".Dockerfile"), Path(context, "Dockerfile"))
    base = ["--build-arg=PYTHON_IMAGE"] if os.environ.get("PYTHON_IMAGE") else []
    words = ("build", "--quiet", f"--tag=barnabas-systemd-host:{tag}", *base, *options, context)
    return _docker(*words, timeout_s=BUILD_DEADLINE_S).decode().strip()


def _create_network(name: str) -> str:
    """Returns the subnet. Docker allows fixed addresses only in an explicit one, so this first asks for a free one."""
    _docker("network", "create", "--internal", name)
    subnet = _docker("network", "inspect", "--format={{(index .IPAM.Config 0).Subnet}}", name).decode().strip()
    _docker("network", "rm", name)
    _docker("network", "create", "--internal", f"--subnet={subnet}", name)
    return subnet


def _docker(*arguments: str, stdin: bytes = b"", timeout_s: float = DEADLINE_S) -> bytes:
    done = subprocess.run(["docker", *arguments], input=stdin, capture_output=True, timeout=timeout_s)
    assert done.returncode == 0, f"docker {shlex.join(arguments)}\n{done.stderr.decode(errors='replace')}"
    return done.stdout


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("names", nargs="+")
    parser.add_argument("--package", type=Path, help="hosts without Python, with this file in the user's home folder")
    parser.add_argument("--commit", help="hosts with this commit in a virtual environment, also with --package")
    options = parser.parse_args()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit())
    with systemd_hosts() as hosts:
        image = build_bare_image() if options.package and not options.commit else build_image(options.commit)
        for name in options.names:
            host = hosts.add(name, image)
            if options.package:
                host.put_package(options.package)
            sys.stdout.write(f"docker exec -it -u {USER} -w /home/{USER} {host.container} bash\n")
        sys.stdout.write(f"The hosts are ready. Ctrl-C or `kill {os.getpid()}` removes them.\n")
        sys.stdout.flush()
        signal.pause()


if __name__ == "__main__":
    main()
