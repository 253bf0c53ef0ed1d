"""Nodes that the setup commands keep in folders."""

import json
import os
import signal
import subprocess
from contextlib import contextmanager, suppress

from commands.connecting.connection import read_properties
from commands.setup.services import PROGRAM
from storage.disk_lock import DiskLock
from tests.support.ports import free_range
from tests.support.waiting import wait_until

DEADLINE_S = 300


class FolderNode:
    """Commands run in the parent of its folder."""

    def __init__(self, folder, port=None):
        self.folder = folder
        self.port = port or free_range(6)[0]
        self.key = folder / "cluster.key"
        self.file = folder / "server.properties"
        self.place = ("127.0.0.1", f"--port={self.port}")

    def run(self, *words, code=0, program=PROGRAM, stdin=""):
        done = subprocess.run(
            [*program, *map(str, words)],
            cwd=self.folder.parent,
            env={**os.environ, "BARNABAS_DIR": str(self.folder)},
            input=stdin,
            capture_output=True,
            text=True,
            timeout=DEADLINE_S,
        )
        assert code in (None, done.returncode) and "Traceback" not in done.stderr, done.stdout + done.stderr
        return done

    def refuse(self, *words, code=1):
        """Returns the message of a command that must fail without changing a file."""
        before = self.read_files()
        done = self.run(*words, code=code)
        assert self.read_files() == before
        return done.stderr

    def rows(self, *words):
        return [json.loads(line) for line in self.run(*words, "--json").stdout.splitlines()]

    def init(self, *options):
        return self.run("init", *self.place, *options).stdout

    def join(self, node_id, first, *options):
        return self.run("join", node_id, *self.place, "--key", first.key, *options).stdout

    def read_values(self, topic, *options):
        return self.run("consume", topic, "-e", "-f", "%v\n", *options).stdout.splitlines()

    def read_files(self):
        return {
            each.name: each.read_bytes() for each in self.folder.glob("*") if each.is_file() and each.suffix != ".log"
        }

    @property
    def settings(self):
        return read_properties(str(self.file))

    @property
    def pid(self):
        return DiskLock.holder_of(str(self.folder / ".node.lock"))


def kill_services(folder):
    """Kills the nodes and watchers below the folder, which the test has started."""
    for parent, folders, files in os.walk(folder):
        folders[:] = [each for each in folders if each not in ("data", "backup")]
        for lock in (f"{parent}/{name}" for name in (".watch.lock", ".node.lock") if name in files):
            if pid := DiskLock.holder_of(lock):
                with suppress(ProcessLookupError):
                    os.killpg(pid, signal.SIGKILL)
                wait_until(lambda lock=lock: DiskLock.holder_of(lock) is None)


@contextmanager
def folder_nodes(parent, count=3):
    """Yields nodes that are not set up yet."""
    try:
        yield [FolderNode(parent / f"node{number}") for number in range(1, count + 1)]
    finally:
        kill_services(parent)
