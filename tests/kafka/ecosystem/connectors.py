"""Connectors, and the REST operations that administrators run on them while they work."""

from __future__ import annotations

import random
from collections.abc import Mapping
from pathlib import Path

from tests.kafka.ecosystem.faults import DEADLINE_S
from tests.kafka.ecosystem.rest import LEADER_IS_GONE, Rest
from tests.support.waiting import wait_until

EXACTLY_ONCE = {
    "exactly.once.support": "required",
    "topic.creation.default.replication.factor": "-1",
}


def numbers_source(topic: str, partitions: int, counters: int, end: int, tasks: int) -> dict[str, str]:
    return {
        **EXACTLY_ONCE,
        "connector.class": "Numbers",
        "tasks.max": str(tasks),
        "topic": topic,
        "counters": str(counters),
        "end": str(end),
        "topic.creation.default.partitions": str(partitions),
    }


def file_source(path: Path, topic: str) -> dict[str, str]:
    return {
        **EXACTLY_ONCE,
        "connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
        "tasks.max": "1",
        "file": str(path),
        "topic": topic,
        "topic.creation.default.partitions": "1",
    }


def file_sink(path: Path, topic: str) -> dict[str, str]:
    return {
        "connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector",
        "tasks.max": "2",
        "file": str(path),
        "topics": topic,
    }


FAILED = "FAILED"
EXCUSED = (LEADER_IS_GONE, "TooManyTasksException")
"""Errors with which Connect itself fails tasks, which stay failed until they are restarted.

A starting task asks the workers' leader to fence its predecessor, and that leader may have just died. Or a task is
started again after `tasks.max` was lowered and before the number of tasks has dropped.
"""


class Connectors:
    def __init__(self, rest: Rest) -> None:
        self._rest = rest

    def configure(self, name: str, config: Mapping[str, str]) -> None:
        """Creates the connector if it does not exist."""
        self._rest.ask("PUT", f"/connectors/{name}/config", config)

    def pause(self, name: str) -> None:
        self._rest.ask("PUT", f"/connectors/{name}/pause")
        self.await_state(name, "PAUSED")

    def stop(self, name: str) -> None:
        self._rest.ask("PUT", f"/connectors/{name}/stop")
        self.await_state(name, "STOPPED")

    def resume(self, name: str) -> None:
        self._rest.ask("PUT", f"/connectors/{name}/resume")

    def restart(self, name: str, *, only_failed: bool = False) -> None:
        """With its tasks."""
        self._rest.ask("POST", f"/connectors/{name}/restart?includeTasks=true&onlyFailed={str(only_failed).lower()}")

    def remove(self, name: str) -> None:
        self._rest.ask("DELETE", f"/connectors/{name}")
        wait_until(lambda: name not in self._rest.get("/connectors"), f"{name} is gone", DEADLINE_S)

    def change(self, name: str, draw: random.Random) -> str:
        """Makes a random harmless change."""
        what = draw.choice(("pause", "stop", "restart", "reconfigure"))
        if what == "pause":
            self.pause(name)
            self.resume(name)
        elif what == "stop":
            self.stop(name)
            self.resume(name)
        elif what == "restart":
            self.restart(name)
        else:
            config = self._rest.get(f"/connectors/{name}/config")
            self.configure(name, {**config, "tasks.max": str(draw.randint(1, 3))})
        return f"{what} {name}"

    def await_state(self, name: str, state: str = "RUNNING") -> None:
        """Waits until the connector and all its tasks are in the state."""
        wait_until(lambda: self.states().get(name) == {state}, f"{name} is {state}", DEADLINE_S)

    def states(self) -> dict[str, set[str]]:
        """Returns the states of each connector and its tasks. Restarts any that Connect itself has failed."""
        found: dict[str, set[str]] = {}
        for name, connector in self._rest.get("/connectors?expand=status").items():
            parts = [connector["status"]["connector"], *connector["status"]["tasks"]]
            found[name] = {each["state"] for each in parts}
            if FAILED in found[name]:
                traces = [each["trace"] for each in parts if each["state"] == FAILED]
                assert all(any(each in trace for each in EXCUSED) for trace in traces), traces
                self.restart(name, only_failed=True)
        return found

    def trace(self, name: str, task: int) -> str:
        """Returns the stack trace of a failed task."""
        return str(self._rest.get(f"/connectors/{name}/tasks/{task}/status")["trace"])

    def configs(self) -> dict[str, dict[str, str]]:
        """Returns the configuration of each connector."""
        return {name: each["info"]["config"] for name, each in self._rest.get("/connectors?expand=info").items()}

    def offsets(self, name: str) -> list[tuple[dict[str, str], dict[str, int]]]:
        """Returns the offset of each partition of the source, or of the sink's topics."""
        found = self._rest.get(f"/connectors/{name}/offsets")["offsets"]
        return [(each["partition"], each["offset"]) for each in found]

    def set_offset(self, name: str, partition: Mapping[str, str], offset: Mapping[str, int]) -> None:
        """The connector must be stopped."""
        body = {"offsets": [{"partition": partition, "offset": offset}]}
        self._rest.ask("PATCH", f"/connectors/{name}/offsets", body)

    def forget_offsets(self, name: str) -> None:
        """The connector must be stopped."""
        self._rest.ask("DELETE", f"/connectors/{name}/offsets")
