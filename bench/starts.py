"""Starts `barnabas serve` on an empty directory many times, and counts the starts that fail.

    python -m bench.starts [--count N] [--jobs N] [--failures FOLDER] [--write]

As soon as a node prints its ready line, librdkafka writes a record to a new topic, and reads it in a new group. Then
the node is stopped. Only the ports differ from a plain `barnabas serve`. The exit code is 1 if a start has failed.
"""

from __future__ import annotations

import argparse
import re
import shutil
import signal
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

from bench.pages import FURTHER_RESULTS, NOT_MEASURED, ROOT, Section, wrap
from bench.results import Conditions, Results, describe_conditions
from commands.setup.services import PROGRAM
from tests.support.launcher import NodeFailedError, ServerProcess
from tests.support.ports import free_ports

DATA: Final = ROOT / "bench/starts.json"
ROW: Final = "starts"
LIMIT_S: Final = 60
"""For each of the start, the write, the read and the stop."""
TOPIC: Final = "greetings"
_OTHER_PORTS: Final = ("metrics.port", "console.port", "gateway.registry.port", "gateway.rest.port")
_LOGGED_ERROR: Final = re.compile(r"^(Traceback|\S+ \S+ (ERROR|CRITICAL)\b).*", re.MULTILINE)


class StartFailedError(Exception):
    pass


class FirstNode(ServerProcess):
    deadline_s = LIMIT_S

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.checkout = directory  # The working directory, in which the node creates ./data.
        self._port, *self._other_ports = free_ports(1 + len(_OTHER_PORTS))
        self.bootstrap = f"127.0.0.1:{self._port}"

    def command(self) -> list[str]:
        overrides = (f"--override={key}={port}" for key, port in zip(_OTHER_PORTS, self._other_ports, strict=True))
        return [*PROGRAM, "serve", "--no-environment", f"--port={self._port}", *overrides]


def _write(bootstrap: str, value: bytes) -> None:
    outcomes: list[KafkaError | None] = []
    producer = Producer({"bootstrap.servers": bootstrap})
    try:
        producer.produce(TOPIC, value, on_delivery=lambda error, _: outcomes.append(error))
        producer.flush(LIMIT_S)
        if outcomes != [None]:
            raise StartFailedError(f"the write: {outcomes[0] if outcomes else f'no answer within {LIMIT_S} s'}")
    finally:
        producer.purge()
        producer.flush()


def _read(bootstrap: str, value: bytes) -> None:
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "first", "auto.offset.reset": "earliest"})
    try:
        consumer.subscribe([TOPIC])
        record = consumer.poll(LIMIT_S)
        if record is None:
            raise StartFailedError(f"the read: no record within {LIMIT_S} s")
        if record.error() or record.value() != value:
            raise StartFailedError(f"the read: {record.error() or record.value()!r} instead of {value!r}")
    finally:
        consumer.close()


def try_start(directory: Path, failures: Path) -> str | None:
    """Returns why the start has failed, and then moves its directory, with the node's output, into `failures`."""
    node, value = FirstNode(directory), directory.name.encode()
    try:
        node.start()
        _write(node.bootstrap, value)
        _read(node.bootstrap, value)
        if code := node.stop():
            raise StartFailedError(f"the stop: exit code {code}")
        if logged := _LOGGED_ERROR.search(node.log_text()):
            raise StartFailedError(f"the node has logged: {logged[0]}")
    except (StartFailedError, NodeFailedError, KafkaException) as error:
        reason = str(error)
    else:
        reason = None
    finally:
        node.kill()
    if reason is None:
        shutil.rmtree(directory)
    else:
        (directory / "reason.txt").write_text(f"{reason}\n")
        failures.mkdir(parents=True, exist_ok=True)
        shutil.move(directory, tempfile.mkdtemp(prefix=f"{directory.name}-", dir=failures))
    return reason


def count_failures(count: int, jobs: int, directory: Path, failures: Path) -> int:
    failed = 0
    pool = ThreadPoolExecutor(jobs)
    try:
        reasons = pool.map(lambda number: try_start(directory / f"start-{number}", failures), range(1, count + 1))
        for number, reason in enumerate(reasons, 1):
            if reason is not None:
                failed += 1
                sys.stderr.write(f"start {number} has failed, and is kept in {failures}: {reason.splitlines()[0]}\n")
            if number % 50 == 0:
                sys.stderr.write(f"{number} starts, {failed} failed\n")
    finally:
        pool.shutdown(cancel_futures=True)
    return failed


def section(results: Results) -> Section:
    if ROW not in results:
        return Section(FURTHER_RESULTS, ROW, NOT_MEASURED)
    count, jobs, failed = (int(results.median(ROW, "barnabas", name)) for name in ("starts", "jobs", "failed"))
    sentence = f"**Of {count:,} starts, {f'{failed:,}' if failed else 'none'} failed.** They ran {jobs} at a time."
    return Section(FURTHER_RESULTS, ROW, wrap(f"{sentence} {describe_conditions([results.conditions(ROW)])}"))


def main(arguments: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m bench.starts", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--count", type=int, default=1000)
    parser.add_argument("--jobs", type=int, default=4, help="the number of nodes at a time")
    parser.add_argument(
        "--failures",
        type=Path,
        default=Path(tempfile.gettempdir(), "barnabas-failed-starts"),
        metavar="FOLDER",
        help="gets the output and the data of each failed start (default: %(default)s)",
    )
    parser.add_argument("--write", action="store_true", help="store the count, and regenerate the page")
    options = parser.parse_args(arguments)
    if min(options.count, options.jobs) < 1:
        parser.error("--count and --jobs must be at least 1")
    conditions = Conditions.now(1, 1.0)
    with tempfile.TemporaryDirectory(prefix="barnabas-starts-") as directory:
        failed = count_failures(options.count, options.jobs, Path(directory), options.failures)
    sys.stdout.write(f"{failed} of {options.count} starts have failed\n")
    if options.write:
        results = Results(DATA)
        measured = {"starts": [options.count], "jobs": [options.jobs], "failed": [failed]}
        results.put(ROW, conditions, {"barnabas": measured})
        results.save()
        section(results).write()
    return 1 if failed else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The running starts end first.
    sys.exit(main())
