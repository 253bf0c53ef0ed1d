"""Runs the node and its watcher (`doctor --watch`) as services.

They are systemd units, or background processes if the node was set up with `--dir`.
"""

from __future__ import annotations

import fcntl
import os
import shlex
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple, Protocol

from broker.environment.program import ENTRY
from commands.connecting.profiles import NO_PROFILE
from commands.connecting.target import DIRECTORY, PROFILE
from commands.setup.environment_file import read_variables
from commands.setup.installation import PRIVATE, Installation
from commands.setup.plan import SetupError, wait_until_clear
from common.paths import exists
from storage.disk_lock import DiskLock

PROGRAM: Final = (sys.executable, "-P", str(ENTRY))
NODE_UNIT: Final = "barnabas.service"
WATCH_UNIT: Final = "barnabas-watch.service"
STORE_PREFIXES: Final = {"s3": "AWS_", "gs": "GOOGLE_", "az": "AZURE_"}
"""Maps each object store's URL scheme to a name prefix. Environment variables with that prefix hold the store's
credentials.
"""
LOG_LINES: Final = 6
LOG_TAIL_BYTES: Final = 16_384
STOP_S: Final = 180.0


class Service(Protocol):
    log_hint: str
    """The command with which the user can read the service's log."""

    def is_running(self) -> bool:
        """Whether the service's process exists. It may not be ready yet."""

    def start(self) -> None:
        """Starts the service unless it is running, without waiting until it is ready."""

    def stop(self) -> None: ...

    def read_last_lines(self) -> str: ...


class SystemdService:
    def __init__(self, unit: str) -> None:
        self._unit = unit
        self.log_hint = f"sudo journalctl -u {unit.removesuffix('.service')}"

    def is_running(self) -> bool:
        lines = run_tool("systemctl", "show", "--property=MainPID,Job", self._unit).splitlines()
        return any(line.partition("=")[2] not in ("", "0") for line in lines)

    def start(self) -> None:
        run_tool("systemctl", "daemon-reload")
        if run_tool("systemctl", "show", "--property=LoadState", "--value", self._unit).strip() == "not-found":
            raise SetupError(f"{self._unit} is not installed: repeat this machine's `barnabas init` or `barnabas join`")
        run_tool("systemctl", "enable", self._unit)
        with suppress(SetupError):  # It fails for a unit that is not loaded.
            run_tool("systemctl", "reset-failed", self._unit)
        if not self.is_running():
            # Unlike `start`, this does not wait out the pause after a failure.
            run_tool("systemctl", "restart", "--no-block", self._unit)

    def stop(self) -> None:
        if run_tool("systemctl", "show", "--property=ActiveState", "--value", self._unit).strip() != "inactive":
            run_tool("systemctl", "stop", self._unit)

    def read_last_lines(self) -> str:
        return run_tool("journalctl", f"--unit={self._unit}", f"--lines={LOG_LINES}", "--output=cat", "--no-pager")


class BackgroundProcess:
    """A service that runs as a background process, for an installation with `--dir`.

    The process holds a file lock while it runs. Unlike a PID file, a lock cannot be left over and then refer to an
    unrelated process.
    """

    def __init__(self, installation: Installation, name: str, words: Sequence[str], variables: Path) -> None:
        self._installation = installation
        self._words = words
        self._variables = variables
        self._lock = installation.folder / f".{name}.lock"
        self._log = installation.folder / f"{name}.log"
        self.log_hint = shlex.join(["tail", str(self._log)])

    def is_running(self) -> bool:
        return DiskLock.holder_of(str(self._lock)) is not None

    def start(self) -> None:
        if self.is_running():
            return
        variables = read_variables(self._variables) if exists(self._variables) else {}
        with (
            self._lock.open("ab") as lock,
            open(os.open(self._log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, PRIVATE), "ab") as log,
        ):
            subprocess.Popen(
                [*PROGRAM, *self._words, *shlex.split(variables.get("OPTIONS", ""))],
                cwd=self._installation.folder,
                env=build_environment(self._installation, variables),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                umask=0o027,
                start_new_session=True,
                pass_fds=[lock.fileno()],
                # Such a lock survives exec, but not fork, so the child has to take it.
                preexec_fn=lambda: fcntl.lockf(lock, fcntl.LOCK_EX | fcntl.LOCK_NB),
            )

    def stop(self) -> None:
        process_id = DiskLock.holder_of(str(self._lock))
        if process_id == 0:
            raise SetupError(f"a process of another machine or container holds {self._lock}: stop it there")
        if process_id is not None:
            with suppress(ProcessLookupError):
                os.kill(process_id, signal.SIGTERM)
            wait_until_clear(lambda: f"process {process_id} is still stopping" if self.is_running() else None, STOP_S)

    def read_last_lines(self) -> str:
        with self._log.open("rb") as log:
            log.seek(max(self._log.stat().st_size - LOG_TAIL_BYTES, 0))
            return "\n".join(log.read().decode(errors="replace").splitlines()[-LOG_LINES:])


class Services(NamedTuple):
    node: Service
    watcher: Service


def find_services(installation: Installation) -> Services:
    if installation.is_system:
        return Services(SystemdService(NODE_UNIT), SystemdService(WATCH_UNIT))
    serve = ["serve", str(installation.server_settings)]
    return Services(
        BackgroundProcess(installation, "node", serve, installation.node_variables),
        BackgroundProcess(installation, "watch", ["doctor", "--watch", "--table"], installation.watch_variables),
    )


def build_environment(installation: Installation, variables: Mapping[str, str]) -> dict[str, str]:
    """Returns the environment variables with which to run the node or its watcher (`doctor --watch`).

    The result includes `variables`. It does not inherit this process's variables for Kafka, Barnabas or object stores.
    """
    if installation.is_system:
        return {"PATH": os.defpath, "HOME": str(installation.default_data.parent), **variables}
    ignored = ("KAFKA_", "BARNABAS_", "CLUSTER_ID", "NOTIFY_SOCKET", *STORE_PREFIXES.values())
    kept = {name: value for name, value in os.environ.items() if not name.startswith(ignored)}
    return {**kept, DIRECTORY: str(installation.folder), PROFILE: NO_PROFILE, **variables}


def run_as_service(installation: Installation, *words: str, variables: Mapping[str, str] | None = None) -> str:
    """Runs a `barnabas` command with the node's user and environment, and returns its standard output.

    Standard error is not captured. Raises SetupError if the command fails.
    """
    if variables is None:
        variables = read_variables(installation.node_variables)
    user = installation.find_service_user()
    done = subprocess.run(
        [*PROGRAM, *words],
        cwd=installation.folder,
        env=build_environment(installation, variables),
        user=None if user is None else user.pw_uid,
        group=None if user is None else user.pw_gid,
        extra_groups=None if user is None else os.getgrouplist(user.pw_name, user.pw_gid),
        umask=0o027,
        stdout=subprocess.PIPE,
        text=True,
        errors="backslashreplace",  # It may print a path that is not UTF-8.
        check=False,
    )
    if done.returncode:
        raise SetupError(f"`barnabas {words[0]}` has failed, for the reason above")
    return done.stdout


def run_tool(*words: str) -> str:
    """Runs an external program such as `systemctl`, and returns its output. Raises SetupError if it fails."""
    path = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"  # `su` keeps a PATH without them.
    done = subprocess.run(words, env={**os.environ, "PATH": path}, capture_output=True, errors="replace", check=False)
    if done.returncode:
        raise SetupError(f"`{shlex.join(words)}` has failed: {done.stderr.strip()}")
    return done.stdout
