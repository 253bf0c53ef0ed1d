"""How long records wait to be written while another log of the node is compacted at full speed.

    python -m bench.compaction_latency [--gigabytes N] [--seconds N]

A raw client sends one record per millisecond and waits for each response: first on an idle node, then during
compaction. The output has latency percentiles, counted from when each record was due, and the CPU time that the host
stole from this machine meanwhile. Many hosts limit a virtual machine to less than all of its processors. Once that
quota is used up, the whole machine pauses for some milliseconds in every 100, which no program can prevent. With
`taskset -c 0`, clients, node and compaction share one processor, and stay below such a limit.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from confluent_kafka import Producer

from bench.compaction_rows import is_compacted
from bench.requests import Jobs, RawConnection
from bench.servers import Barnabas
from client.addresses import parse_addresses
from client.client import Client
from client.configs import BROKER, TOPIC, Resource, alter_configs
from client.topics import NewTopic, create_topic

NAME: Final = "compacted"
RECORD_BYTES: Final = 1000
DISTINCT: Final = 0.1
SEGMENT_BYTES: Final = 100_000_000
INTERVAL_S: Final = 0.001
SHARES: Final = {"p50": 0.5, "p99": 0.99, "p99.9": 0.999}


def _fill(bootstrap: str, gigabytes: float) -> int:
    """Returns how many records the log has."""
    producer = Producer({"bootstrap.servers": bootstrap, "linger.ms": 20, "queue.buffering.max.messages": 200_000})
    count, value = int(gigabytes * 1e9 / RECORD_BYTES), os.urandom(RECORD_BYTES - 40)
    for number in range(count):
        while True:
            try:
                producer.produce(NAME, value, b"%010d" % (number % int(count * DISTINCT)))
                break
            except BufferError:
                producer.poll(0.05)
        if number % 1000 == 0:
            producer.poll(0)
    producer.flush()
    return count


def _latencies(connection: RawConnection, frames: Sequence[bytes], is_over: Callable[[], bool]) -> list[float]:
    latencies = []
    due = time.monotonic()
    for number, each in enumerate(frames):
        due += INTERVAL_S
        time.sleep(max(due - time.monotonic(), 0))
        connection.send(each)
        connection.receive()
        latencies.append(time.monotonic() - due)
        if number % 100 == 0 and is_over():
            break
    return sorted(latencies)


def _stolen_s() -> float:
    """Returns how long processors were ready and the host did not run them."""
    return int(Path("/proc/stat").read_text().split()[8]) / os.sysconf("SC_CLK_TCK")


def _measure(name: str, measured: Callable[[], list[float]]) -> None:
    stolen, began = _stolen_s(), time.monotonic()
    latencies = measured()
    share = (_stolen_s() - stolen) / (time.monotonic() - began)
    told = ", ".join(f"{each} {latencies[int(len(latencies) * part)] * 1000:.2f}" for each, part in SHARES.items())
    sys.stdout.write(
        f"{name}: {told}, longest {latencies[-1] * 1000:.1f} ms of {len(latencies)} records; "
        f"the host took {share:.0%} of a processor\n"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--gigabytes", type=float, default=4, help="how large the log is")
    parser.add_argument("--seconds", type=int, default=6, help="how long either part takes at most")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as directory:
        node = Barnabas(Path(directory) / "node")
        node.start()
        try:
            jobs, connection = Jobs(node.bootstrap), RawConnection(node.bootstrap)
            job = jobs.produce("one record", round(options.seconds / INTERVAL_S), records=1, size=RECORD_BYTES)
            client = Client(parse_addresses(node.bootstrap))
            alter_configs(client, Resource(BROKER, ""), {"log.cleaner.backoff.ms": "100"})
            create_topic(client, NewTopic(NAME, 1, 1, configs={"segment.bytes": str(SEGMENT_BYTES)}))
            count = _fill(node.bootstrap, options.gigabytes)
            os.sync()
            _latencies(connection, job.prepare(), lambda: False)  # to warm up
            _measure("alone", lambda: _latencies(connection, job.prepare(), lambda: False))
            frames = job.prepare()
            compacted = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"}
            alter_configs(client, Resource(TOPIC, NAME), compacted)
            client.close()
            sealed = count - 2 * SEGMENT_BYTES // RECORD_BYTES

            def is_over() -> bool:
                return is_compacted(node, NAME, sealed)

            _measure("while a log is compacted", lambda: _latencies(connection, frames, is_over))
            compacted_bytes = SEGMENT_BYTES * len(list((node.data / f"{NAME}-0").glob("*.log.deleted")))
            sys.stdout.write(f"meanwhile {compacted_bytes / 1e6:.0f} MB were compacted\n")
        finally:
            node.kill()


if __name__ == "__main__":
    main()
