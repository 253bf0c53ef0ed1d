"""A generated cluster with its settings unchanged, and what the scenarios do to its nodes."""

from __future__ import annotations

import json
import math
import os
import signal
import time
from contextlib import closing, suppress
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Final

from bench.fleet.load import NotMeasuredError
from bench.generated_cluster import GeneratedCluster, GeneratedNode
from bench.servers import is_compiler, threads_of
from tests.support.waiting import Deadline, wait_until

IN_SYNC_LIMIT_S: Final = 300


class FleetCluster(GeneratedCluster):
    @property
    def is_kafka(self) -> bool:
        return self.name == "kafka"

    @property
    def client_settings(self) -> Path:
        return self.directory / "bench/go.json"

    def start(self) -> None:
        self.generate()
        self.nodes[0].run("client", "bench")
        if self.is_kafka:
            self.stop()
            self.spawn()
            self.wait_until_healthy()

    def set_compiler_niceness(self, niceness: int) -> None:
        for thread in (each for pid in self.node_pids for each in threads_of(pid)):
            # Threads end at any time, and only root may lower a niceness.
            with suppress(FileNotFoundError, ProcessLookupError, PermissionError):
                if is_compiler(thread):
                    os.setpriority(os.PRIO_PROCESS, int(thread.name), niceness)

    def find_controller(self) -> GeneratedNode:
        files = (node.folder / "data/__cluster_metadata-0/quorum-state" for node in self.nodes)
        newest = max((json.loads(file.read_text()) for file in files), key=lambda state: state["leaderEpoch"])
        return next(node for node in self.nodes if int(node.settings["node.id"]) == newest["leaderId"])

    def end_node(self, node: GeneratedNode, how: signal.Signals) -> None:
        """Its watcher keeps running."""
        os.kill(node.pid, how)
        wait_until(lambda: node.pid is None, "the node has ended")

    def start_node(self, node: GeneratedNode) -> None:
        """Returns once every node can stop again, and so all three replicas of every partition are in sync."""
        node.run("service", "start")
        deadline = Deadline(IN_SYNC_LIMIT_S)
        while True:
            time.sleep(1)
            if all(map(_can_stop, self.nodes)):
                return
            if deadline.has_passed:
                raise NotMeasuredError(f"the replicas were not in sync within {IN_SYNC_LIMIT_S} s")

    def read_backup_age_s(self) -> float:
        """Returns the age of the newest point, which is infinite unless the node reports a working backup."""
        done = self.nodes[0].run("backup", "status", "--json", code=None)
        age_s = json.loads(done.stdout)["age_s"] if done.returncode == 0 else None
        return math.inf if age_s is None else float(age_s)

    def count_impairments(self) -> int:
        """Returns how often a node has been judged impaired so far."""
        return sum((node.folder / "node.log").read_text(errors="replace").count("is impaired") for node in self.nodes)


def _can_stop(node: GeneratedNode) -> bool:
    with closing(HTTPConnection("127.0.0.1", int(node.settings["metrics.port"]), timeout=30)) as connection:
        try:
            connection.request("GET", "/can-stop")
            return connection.getresponse().status == HTTPStatus.OK
        except OSError:
            return False
