"""CPU time per request of `serve --processes` with 1, 2 and 4 processes.

    python -m bench.processes [--rounds N] [--write]

All three run at the same time, and their rounds alternate. They get equal requests, one at a time for each partition;
a client library would send smaller ones to more nodes. `--write` stores the rounds in bench/processes.json, and
regenerates the table in bench/RESULTS.md.
"""

from __future__ import annotations

import argparse
import statistics
import sys
import tempfile
import time
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Final, NamedTuple

from bench.capacity.load import LoadGenerator, Operation, Steps
from bench.capacity.produce import VERSION, check_produced, json_batch, produce_request
from bench.capacity.workload import Topic, checked, error_codes
from bench.fairness import wait_until_idle
from bench.pages import FURTHER_RESULTS, Section, wrap
from bench.results import Conditions, Results, describe_conditions, median_and_spread
from bench.servers import cpu_clock_s
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.produce import ProduceResponse
from tests.features.cluster.test_processes import Host, running
from tests.support.waiting import wait_until
from tests.support.wire import ask, frame

DATA: Final = Path(__file__).with_name("processes.json")
PARTITIONS: Final = 12
PROCESSES: Final = (1, 2, 4)
WARM_UP_ROUNDS: Final = 2
ROUND_S: Final = 0.3
CPU: Final = "CPU"


class Load(NamedTuple):
    name: str
    records: int
    size: int


LOADS: Final = (Load("produce one record of 100 B", 1, 100), Load("produce 16 KB", 16, 1000))


def prepare(generator: LoadGenerator, host: Host, load: Load) -> list[Operation]:
    """Creates a topic whose partitions are spread evenly. Returns a write for each."""
    address = host.bootstrap().split(",")[0]
    brokers = ask(address, MetadataRequest(topics=[]), 12, MetadataResponse).brokers
    leaders = [brokers[index % len(brokers)] for index in range(PARTITIONS)]
    assignments = [
        CreateTopicsRequest.CreatableReplicaAssignment(index, [each.node_id]) for index, each in enumerate(leaders)
    ]
    wanted = CreateTopicsRequest.CreatableTopic(f"t-{time.monotonic_ns()}", -1, -1, assignments)
    created = checked(ask(address, CreateTopicsRequest(topics=[wanted], timeout_ms=60_000), 7, CreateTopicsResponse))
    topic = Topic(wanted.name, created.topics[0].topic_id, PARTITIONS)

    def writer(partition: int, port: int) -> Operation:
        request = produce_request(topic, [partition], json_batch(load.records, load.size))
        wait_until(lambda: not any(error_codes(ask(f"127.0.0.1:{port}", request, VERSION, ProduceResponse))))
        connection, request_frame = generator.connect(port), frame(request, VERSION)

        def write() -> Steps:
            connection.send(request_frame)
            check_produced((yield connection))

        return write

    return [writer(index, each.port) for index, each in enumerate(leaders)]


def measure(generator: LoadGenerator, host: Host, writes: list[Operation]) -> float:
    """Returns the microseconds of CPU time per request, of all processes together."""
    pids = [node.pid for node in host.nodes()]
    before = sum(map(cpu_clock_s, pids))
    requests = generator.run(writes, ROUND_S)
    return round((sum(map(cpu_clock_s, pids)) - before) / requests * 1e6, 2)


def section(results: Results) -> Section:
    if not all(load.name in results for load in LOADS):
        return Section(FURTHER_RESULTS, "processes", "No result is published.")
    lines = ["| request | processes | CPU time per request, µs | relative to one process |", "|---|---:|---:|---:|"]
    for load in LOADS:
        for count in PROCESSES:
            rounds = results.rounds(load.name, str(count), CPU)
            ratio = statistics.median(rounds) / results.median(load.name, "1", CPU)
            lines.append(f"| {load.name} | {count} | {median_and_spread(rounds)} | {ratio:.2f} |")
    conditions = describe_conditions([results.conditions(load.name) for load in LOADS])
    return Section(FURTHER_RESULTS, "processes", "\n".join(lines) + "\n\n" + wrap(conditions))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--write", action="store_true", help="store the rounds, and regenerate the table")
    options = parser.parse_args()
    results, conditions = Results(DATA), Conditions.now(options.rounds, 1.0)
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as name, ExitStack() as stack:
        directory = Path(name)
        generator = stack.enter_context(closing(LoadGenerator()))
        hosts = {str(count): Host(directory / f"of-{count}", count) for count in PROCESSES}
        for host in hosts.values():
            stack.enter_context(running(host))
        for load in LOADS:
            writes = {count: prepare(generator, host, load) for count, host in hosts.items()}
            if options.write:
                wait_until_idle()
            rounds = [
                {count: measure(generator, host, writes[count]) for count, host in hosts.items()}
                for _ in range(WARM_UP_ROUNDS + options.rounds)
            ][WARM_UP_ROUNDS:]
            results.put(load.name, conditions, {count: {CPU: [each[count] for each in rounds]} for count in hosts})
    sys.stdout.write(section(results).text + "\n")
    if options.write:
        results.save()
        section(results).write()
    return 0


if __name__ == "__main__":
    sys.exit(main())
