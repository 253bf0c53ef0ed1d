"""Kafka Connect restarts from its three topics after they have been compacted.

Connectors are repeatedly created, configured, paused, stopped, reset and deleted, and their offsets advance, so each
key of the topics has many values. Workers and nodes are killed meanwhile. Workers that start from the compacted topics
must have the same connectors, in the same states and at the same offsets, and the connectors must resume from there.
"""

from __future__ import annotations

import random
import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from tests.kafka.ecosystem.checks import check_numbers
from tests.kafka.ecosystem.compaction.cleaning import Cleaning
from tests.kafka.ecosystem.connect import GROUP, Tended, workers
from tests.kafka.ecosystem.connectors import Connectors, file_sink, numbers_source
from tests.kafka.ecosystem.faults import DEADLINE_S, Faults, Node
from tests.kafka.ecosystem.reader import Reader
from tests.support.kafka_peer import EARLIER
from tests.support.librdkafka import read_all
from tests.support.waiting import wait_until

STEADY, SINK = "steady", "sink"
OTHERS = [f"other{number}" for number in range(3)]
SOURCES = [STEADY, *OTHERS]
COUNTERS = 2
FAR = 10**9
CHANGES = 3
"""Between two rounds of kills."""
INTERNAL = {"connect-configs": 1, "connect-offsets": 1, "connect-status": 1}
SETTINGS = {"offset.storage.partitions": "1", "status.storage.partitions": "1"}
RUNNING, PAUSED, STOPPED = "RUNNING", "PAUSED", "STOPPED"


class Wanted(NamedTuple):
    config: Mapping[str, str]
    state: str = RUNNING


class Administrator:
    """Changes connectors at random, and tracks their expected state."""

    def __init__(self, connectors: Connectors, draw: random.Random, sink: Path) -> None:
        self.wanted: dict[str, Wanted] = {}
        self._connectors = connectors
        self._draw = draw
        self._counted: dict[str, list[int]] = defaultdict(list)
        """For each counter, the number that it had reached before each reset."""
        self._configure(STEADY)
        self._set(SINK, Wanted(file_sink(sink, STEADY)))

    def change(self) -> str:
        name = self._draw.choice(OTHERS)
        if name not in self.wanted:
            self._configure(name)
            return f"made {name}"
        what = self._draw.choice(
            (self._configure, self._pause, self._stop, self._resume, self._send_back, self._remove)
        )
        what(name)
        return f"{what.__name__.strip('_')} {name}"

    def touch(self) -> None:
        """Writes to all three topics; the offsets of one connector advance continuously."""
        self._connectors.pause(SINK)
        self._connectors.resume(SINK)
        self._connectors.await_state(SINK)

    def check(self) -> None:
        """Checks the configuration and the state of each connector."""
        assert self._connectors.configs() == {name: {**each.config, "name": name} for name, each in self.wanted.items()}
        for name, each in self.wanted.items():
            self._connectors.await_state(name, each.state)

    def check_at(self, offsets: Mapping[str, object]) -> None:
        self.check()
        assert self.offsets() == offsets

    def stop_all(self) -> Mapping[str, object]:
        """Returns their offsets, which stay as they are now."""
        for name in self.wanted:
            self._stop(name)
        return self.offsets()

    def offsets(self) -> Mapping[str, object]:
        return {name: sorted(self._connectors.offsets(name), key=str) for name in self.wanted}

    def numbers(self) -> dict[str, dict[str, list[int]]]:
        """Returns the numbers that each source must have written, by counter. Runs all briefly, then stops them."""
        for name in SOURCES:
            if name not in self.wanted:
                self._configure(name)
            self._resume(name)
            wait_until(lambda name=name: len(self._connectors.offsets(name)) == COUNTERS, f"{name} counts", DEADLINE_S)  # type: ignore[misc]
            self._stop(name)
            self._note_offsets(name)
        return {
            name: {
                str(counter): [number for end in self._counted[f"{name} {counter}"] for number in range(end)]
                for counter in range(COUNTERS)
            }
            for name in SOURCES
        }

    def resume_all(self) -> None:
        for name in self.wanted:
            self._resume(name)

    def _set(self, name: str, wanted: Wanted) -> None:
        self._connectors.configure(name, wanted.config)
        self.wanted[name] = wanted
        self._connectors.await_state(name, wanted.state)

    def _configure(self, name: str) -> None:
        """Creates the connector if it does not exist."""
        config = numbers_source(name, 1, COUNTERS, FAR + self._draw.randrange(FAR), self._draw.randint(1, COUNTERS))
        self._set(name, Wanted(config, self.wanted[name].state if name in self.wanted else RUNNING))

    def _pause(self, name: str) -> None:
        if self.wanted[name].state == STOPPED:
            self._resume(name)
        self._connectors.pause(name)
        self.wanted[name] = self.wanted[name]._replace(state=PAUSED)

    def _stop(self, name: str) -> None:
        self._connectors.stop(name)
        self.wanted[name] = self.wanted[name]._replace(state=STOPPED)

    def _resume(self, name: str) -> None:
        self._connectors.resume(name)
        self._connectors.await_state(name)
        self.wanted[name] = self.wanted[name]._replace(state=RUNNING)

    def _send_back(self, name: str) -> None:
        """Its offsets are deleted, so that it counts from 0."""
        self._stop(name)
        self._note_offsets(name)
        self._connectors.forget_offsets(name)

    def _note_offsets(self, name: str) -> None:
        for partition, offset in self._connectors.offsets(name):
            self._counted[f"{name} {partition['counter']}"].append(offset["next"])

    def _remove(self, name: str) -> None:
        """Its offsets are kept, and a new connector with the same name resumes from them."""
        self._connectors.remove(name)
        del self.wanted[name]


def run(directory: Path, nodes: Mapping[int, Node], *, kills: int, seed: int, say: Callable[[str], None]) -> Faults:
    draw = random.Random(seed)
    bootstrap = ",".join(each.bootstrap for each in nodes.values())
    sink = directory / "sink.txt"
    say(f"topics of Connect {EARLIER}, seed {seed}")
    with workers(directory, bootstrap, SETTINGS) as (programs, connectors):
        administrator = Administrator(connectors, draw, sink)
        with closing(Reader(bootstrap, {STEADY: 1})) as reader:
            faults = Faults(nodes, programs, GROUP, Tended(connectors, reader).count, draw)
            faults.until_more()
            while faults.kills < kills:
                began = time.monotonic()
                said = [administrator.change() for _ in range(CHANGES)]
                said.append(faults.round())
                say(f"[{faults.kills}] {', '.join(said)}: {time.monotonic() - began:.1f} s, {reader.count()} records")
            cleaning = Cleaning(nodes, INTERNAL)
            cleaning.pass_over_all(administrator.touch)
            say(f"records that are gone: {cleaning.check()}")
            faults.begin_anew(administrator.check)
            offsets = administrator.stop_all()
            faults.begin_anew(lambda: administrator.check_at(offsets))
            administrator.resume_all()
            faults.until_more()
        numbers = administrator.numbers()
        check_sink(sink, numbers[STEADY])
    for name in SOURCES:
        check_numbers(read_all(bootstrap, name, 1, "read_committed"), numbers[name])
    return faults


def check_sink(sink: Path, numbers: Mapping[str, list[int]]) -> None:
    """A sink may write a record twice if it died before the commit."""
    expected = {f"{counter} {number}" for counter, each in numbers.items() for number in each}
    wait_until(lambda: expected <= set(sink.read_text().splitlines()), "all numbers are in the file", DEADLINE_S)
