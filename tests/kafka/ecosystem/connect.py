"""Kafka Connect over three nodes: distributed workers with exactly-once sources are killed, as the nodes are, and
connectors paused, stopped, restarted and reconfigured by REST meanwhile.

A connector with several tasks (Numbers.java) counts, and FileStreamSource reads a file that grows; both write exactly
once. FileStreamSink writes into a file the output of the first. In the end every number and every line must be in its
topic once, in order, and the offsets that Connect keeps must say the same.
"""

from __future__ import annotations

import json
import random
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path

from tests.kafka.ecosystem.checks import check_numbers
from tests.kafka.ecosystem.connectors import Connectors, file_sink, file_source, numbers_source
from tests.kafka.ecosystem.faults import DEADLINE_S, Faults, Node
from tests.kafka.ecosystem.program import Program, kill_all
from tests.kafka.ecosystem.reader import Reader
from tests.kafka.ecosystem.rest import Rest
from tests.support.kafka_peer import EARLIER
from tests.support.librdkafka import read_all
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

GROUP = "connect"
WORKERS = 2
COUNTERS, TASKS = 3, 2
TENDED_EVERY_S = 2.0
FAR, FURTHER, BACK = 10**9, 100, 10
"""The counters' initial limit; how much further they count at the end; how far one is rewound."""
ALL = NUMBERS, LINES, SINK = "numbers", "lines", "sink"
TOPICS = {NUMBERS: 3, LINES: 1}
OFFSETS_TOPIC, OFFSETS_PARTITIONS = "connect-offsets", 3
STRINGS = "org.apache.kafka.connect.storage.StringConverter"

# The settings of a user who wants a dead worker replaced within seconds.
SETTINGS = {
    "group.id": GROUP,
    "key.converter": STRINGS,
    "value.converter": STRINGS,
    "config.storage.topic": "connect-configs",
    "status.storage.topic": "connect-status",
    "offset.storage.topic": OFFSETS_TOPIC,
    "offset.storage.partitions": str(OFFSETS_PARTITIONS),
    "config.storage.replication.factor": "-1",
    "status.storage.replication.factor": "-1",
    "offset.storage.replication.factor": "-1",
    "exactly.once.source.support": "enabled",
    "plugin.discovery": "service_load",
    "session.timeout.ms": "3000",
    "heartbeat.interval.ms": "1000",
    "scheduled.rebalance.max.delay.ms": "1000",
    "offset.flush.interval.ms": "1000",
    # A starting worker cannot read past an open transaction, and a dead worker may have left one.
    "transaction.timeout.ms": "5000",
    "producer.transaction.timeout.ms": "5000",
    "consumer.isolation.level": "read_committed",
    "consumer.session.timeout.ms": "3000",
    "consumer.heartbeat.interval.ms": "1000",
}


class GrowingFile:
    def __init__(self, path: Path) -> None:
        self.path = path
        self.lines = 0
        path.touch()

    def grow(self, count: int = 100) -> None:
        with self.path.open("a") as file:
            file.writelines(f"line {number}\n" for number in range(self.lines, self.lines + count))
        self.lines += count


class Tended:
    """Counts the committed records, and restarts failed connectors meanwhile."""

    def __init__(self, connectors: Connectors, reader: Reader) -> None:
        self._connectors = connectors
        self._reader = reader
        self._due_s = 0.0

    def count(self) -> int:
        if time.monotonic() > self._due_s:
            self._connectors.states()
            self._due_s = time.monotonic() + TENDED_EVERY_S
        return self._reader.count()


@contextmanager
def workers(
    directory: Path, bootstrap: str, own: Mapping[str, str] | None = None
) -> Iterator[tuple[list[Program], Connectors]]:
    """`own` settings come on top."""
    plugins = directory / "plugins"
    services = plugins / "META-INF" / "services"
    services.mkdir(parents=True)
    (services / "org.apache.kafka.connect.source.SourceConnector").write_text("Numbers\n")
    addresses = [f"127.0.0.1:{port}" for port in free_ports(WORKERS)]
    programs = []
    for number, address in enumerate(addresses):
        settings = {**SETTINGS, **(own or {}), "bootstrap.servers": bootstrap, "listeners": f"http://{address}"}
        main = "org.apache.kafka.connect.cli.ConnectDistributed"
        programs.append(Program(directory / f"worker{number}", main, settings, EARLIER, [plugins]))
    try:
        for each in programs:
            each.start()
        yield programs, Connectors(Rest(addresses))
    finally:
        kill_all(programs)


def run(directory: Path, nodes: Mapping[int, Node], *, kills: int, seed: int, say: Callable[[str], None]) -> Faults:
    draw = random.Random(seed)
    bootstrap = ",".join(each.bootstrap for each in nodes.values())
    source, sink = GrowingFile(directory / "source.txt"), directory / "sink.txt"
    say(f"Connect {EARLIER}, seed {seed}")
    with workers(directory, bootstrap) as (programs, connectors):
        begin(connectors, source, sink)
        with closing(Reader(bootstrap, TOPICS)) as reader:
            faults = Faults(nodes, programs, GROUP, Tended(connectors, reader).count, draw)
            faults.until_more()
            while faults.kills < kills:
                began = time.monotonic()
                source.grow()
                said = f"{connectors.change(draw.choice(ALL), draw)}; {faults.round()}"
                say(f"[{faults.kills}] {said}: {time.monotonic() - began:.1f} s, {reader.count()} records")
            end = count_to_one_end(connectors)
            faults.until_results(end * COUNTERS + source.lines)
            check_offsets(bootstrap, connectors, end)
            check_sink(sink, end)
            send_back(connectors, end)
            faults.until_results(end * COUNTERS + source.lines + BACK)
        read_again(connectors, sink)
        check_sink(sink, end)
        for name in ALL:
            connectors.remove(name)
    check_topics(bootstrap, end, source.lines)
    return faults


def begin(connectors: Connectors, source: GrowingFile, sink: Path) -> None:
    """Returns when the topics are there."""
    connectors.configure(NUMBERS, numbers_source(NUMBERS, TOPICS[NUMBERS], COUNTERS, FAR, TASKS))
    connectors.configure(LINES, file_source(source.path, LINES))
    connectors.configure(SINK, file_sink(sink, NUMBERS))
    source.grow()
    for name in ALL:
        connectors.await_state(name)


def count_to_one_end(connectors: Connectors) -> int:
    """Lets all counters run to a common limit a little beyond the leading one, and returns that limit."""
    connectors.stop(NUMBERS)
    end = max(offset["next"] for _, offset in connectors.offsets(NUMBERS)) + FURTHER
    connectors.configure(NUMBERS, numbers_source(NUMBERS, TOPICS[NUMBERS], COUNTERS, end, TASKS))
    connectors.resume(NUMBERS)
    return end


def check_offsets(bootstrap: str, connectors: Connectors, end: int) -> None:
    """Checks the offsets that Connect reports, and those in its offsets topic."""
    expected = {str(counter): end for counter in range(COUNTERS)}
    assert {partition["counter"]: offset["next"] for partition, offset in connectors.offsets(NUMBERS)} == expected
    kept: dict[str, int] = {}
    for each in read_all(bootstrap, OFFSETS_TOPIC, OFFSETS_PARTITIONS, "read_committed"):
        assert each.key is not None
        connector, partition = json.loads(each.key)
        if connector == NUMBERS:
            kept[partition["counter"]] = json.loads(each.value)["next"]
    assert kept == expected


def check_topics(bootstrap: str, end: int, lines: int) -> None:
    numbers = {str(counter): list(range(end)) for counter in range(COUNTERS)}
    numbers["0"] += range(end - BACK, end)
    check_numbers(read_all(bootstrap, NUMBERS, TOPICS[NUMBERS], "read_committed"), numbers)
    check_numbers(read_all(bootstrap, LINES, TOPICS[LINES], "read_committed"), {"line": range(lines)})


def check_sink(sink: Path, end: int) -> None:
    """A sink may write a record twice if it died before the commit."""
    expected = {f"{counter} {number}" for counter in range(COUNTERS) for number in range(end)}
    wait_until(lambda: expected <= set(sink.read_text().splitlines()), "all numbers are in the file", DEADLINE_S)


def send_back(connectors: Connectors, end: int) -> None:
    """One counter repeats its last numbers."""
    connectors.stop(NUMBERS)
    connectors.set_offset(NUMBERS, {"counter": "0"}, {"next": end - BACK})
    assert ({"counter": "0"}, {"next": end - BACK}) in connectors.offsets(NUMBERS)
    connectors.resume(NUMBERS)


def read_again(connectors: Connectors, sink: Path) -> None:
    """The sink begins at the beginning."""
    connectors.stop(SINK)
    connectors.forget_offsets(SINK)
    assert connectors.offsets(SINK) == []
    sink.write_text("")
    connectors.resume(SINK)
