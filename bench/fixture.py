"""How long the pytest fixture takes: its start, an empty test, and each call that waits for a group.

The start and the empty test are medians, and alternate with those of `--peer`, a built checkout of another release.
The calls use each library's default settings, on a topic with three partitions. They mostly wait for heartbeats, so all
libraries run at once, each with its own broker. A call that waits for a heartbeat takes longest just after one, which
is where the previous call ends.
"""

from __future__ import annotations

import argparse
import json
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final

from barnabas.testing import Broker
from tests.support.python_consumers import LIBRARIES, Queue, polled_in_thread

ROOT: Final = Path(__file__).resolve().parents[1]
KINDS: Final = [*LIBRARIES, Queue]
START_PROGRAM: Final = """
import json, time
began = time.perf_counter()
from barnabas.testing import Broker
with Broker() as broker:
    started = time.perf_counter()
    for _ in range(300):  # What the fixture `kafka` does for each test.
        broker.reset()
        broker._end_test()
    print(json.dumps([started - began, (time.perf_counter() - started) / 300]))
"""


def measure_starts(checkouts: list[Path], rounds: int) -> None:
    samples: dict[Path, list[list[float]]] = {each: [] for each in checkouts}
    for _ in range(rounds + 1):
        for each in checkouts:
            output = subprocess.check_output([each / ".venv/bin/python", "-c", START_PROGRAM], cwd=each)
            samples[each].append(json.loads(output))
    sys.stdout.write("| checkout | start, ms | empty test, ms |\n|---|---|---|\n")
    for each, rows in samples.items():
        start_s, empty_s = map(statistics.median, zip(*rows[1:], strict=True))  # The first round fills the caches.
        sys.stdout.write(f"| {each} | {start_s * 1000:.0f} | {empty_s * 1000:.2f} |\n")


def time_call(call: Callable[..., object], *arguments: Any, **options: Any) -> float:
    began_s = time.perf_counter()
    call(*arguments, **options)
    return time.perf_counter() - began_s


def measure_calls(kind: Callable[..., Any], members: int) -> dict[str, float]:
    with Broker() as broker, ExitStack() as stack:
        broker.create_topic("orders", 3)
        for _ in range(members):
            stack.enter_context(polled_in_thread(kind(broker.bootstrap_servers, "billing", ["orders"], is_quick=False)))
        times = {"wait_until_reading": time_call(broker.wait_until_reading, "billing", members=members)}
        for partition in range(3):
            broker.produce("orders", "one", partition=partition)
        broker.wait_until_consumed("orders", "billing")
        for call in (broker.rebalance, broker.expire, broker.redeliver):
            times[call.__name__] = time_call(call, "billing")
        fault = broker.delay("ShareFetch" if kind is Queue else "Fetch", 0)
        return {**times, "a fault's wait": time_call(fault.wait)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--peer", type=Path, help="a built checkout to compare the start and the empty test with")
    parser.add_argument("--rounds", type=int, default=15, help="how often to start each checkout")
    options = parser.parse_args()
    measure_starts([ROOT, *filter(None, [options.peer])], options.rounds)
    with Broker(secure=True) as broker:
        first_s, next_s = (time_call(broker.client, name) for name in ("shop", "mail"))
    sys.stdout.write(f"\nclient(): {first_s:.2f} s at first, then {next_s:.2f} s\n")
    for members in (1, 3):
        with ProcessPoolExecutor(len(KINDS)) as pool:
            rows = list(pool.map(measure_calls, KINDS, [members] * len(KINDS)))
        sys.stdout.write(
            f"\n| {members} member(s), seconds | {' | '.join(rows[0])} |\n|{'---|' * (len(rows[0]) + 1)}\n"
        )
        for kind, row in zip(KINDS, rows, strict=True):
            sys.stdout.write(f"| {kind.__name__} | {' | '.join(f'{each:.2f}' for each in row.values())} |\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()
