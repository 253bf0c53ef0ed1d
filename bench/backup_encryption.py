"""The CPU time that encryption adds to a backup: `python -m bench.backup_encryption [--s3]`.

Two nodes get the same records in turn, one with a plain backup and one with an encrypted one. Each round reads the CPU
time of the node's process and of its I/O process, once the backup is current. Finally `backup verify` reads both
backups, as a restore does. It exits with 1 if encryption adds more than one CPU second per GB to the I/O process.
"""

from __future__ import annotations

import argparse
import os
import secrets
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

from bench.backup import report, running, wait_until_backed_up
from bench.servers import cpu_clock_s
from config.backup_secret import SECRET_BYTES, SECRET_KEY, parse_secret
from restore.store_access import open_retrying_backup
from restore.verification import verify
from storage.backup.chain import Chain
from storage.remote.location import parse_url
from tests.support.librdkafka import create_topic, producer
from tests.support.node import BarnabasNode
from tests.support.s3_server import S3Server
from tests.support.tiering import store_processes
from tests.support.waiting import DEADLINE_S

RECORD_BYTES = 100_000
ADDED_S_PER_GB_MAX = 1.0
SETTINGS = {"barnabas.backup.interval.ms": "2000"}


def measure_upload(node: BarnabasNode, records: int) -> dict[str, float]:
    """Returns CPU seconds per GB."""
    (process,) = store_processes(node.pid)
    pids = {"I/O process": process.pid, "node's process": node.pid}
    before = {name: cpu_clock_s(pid) for name, pid in pids.items()}
    writer, value = producer(node.bootstrap, {}), os.urandom(RECORD_BYTES)
    for _ in range(records):
        writer.produce("load", value)
    assert writer.flush(DEADLINE_S) == 0
    wait_until_backed_up(node)
    return {name: (cpu_clock_s(pid) - before[name]) * 1e9 / (records * RECORD_BYTES) for name, pid in pids.items()}


def measure_download(node: BarnabasNode) -> float:
    secret = node.properties.get(SECRET_KEY)
    store = open_retrying_backup(parse_url(node.properties["barnabas.backup.url"]), secret and parse_secret(secret))
    latest, before_s = Chain(store).latest(), time.process_time()
    result = verify(store, latest, latest.number)
    assert not result.problems, result.problems
    return (time.process_time() - before_s) * 1e9 / result.bytes_read


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.backup_encryption", description=__doc__)
    parser.add_argument("--s3", action="store_true", help="use MinIO on this machine instead of a folder")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--megabytes", type=int, default=200, help="per round")
    options = parser.parse_args()
    samples: defaultdict[str, defaultdict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        server = stack.enter_context(S3Server(directory / "minio")) if options.s3 else None
        environ = {} if server is None else server.environ
        os.environ.update(environ)
        nodes = {}
        for label, secret in (("plain", {}), ("encrypted", {SECRET_KEY: secrets.token_hex(SECRET_BYTES)})):
            (folder := directory / f"{label}-backup").mkdir()
            url = {"barnabas.backup.url": folder.as_uri() if server is None else server.url(label)}
            nodes[label] = stack.enter_context(
                running(BarnabasNode(directory / label, SETTINGS | url | secret), environ)
            )
            create_topic(nodes[label].bootstrap, "load")
            wait_until_backed_up(nodes[label])
        for _ in range(options.rounds):
            for label, node in nodes.items():
                for name, cpu_s in measure_upload(node, options.megabytes * 1_000_000 // RECORD_BYTES).items():
                    samples[name][label].append(cpu_s)
        for label, node in nodes.items():
            samples["verify"][label].append(measure_download(node))
    added = {}
    for name, by_label in samples.items():
        plain, encrypted = (statistics.median(each) for each in by_label.values())
        added[name] = encrypted - plain
        rounds = {label: [round(each, 2) for each in values] for label, values in by_label.items()}
        report(f"{name}, CPU s per GB: {plain:.2f} plain, {encrypted:.2f} encrypted, {added[name]:+.2f} {rounds}")
    return int(added["I/O process"] > ADDED_S_PER_GB_MAX)


if __name__ == "__main__":
    sys.exit(main())
