"""Throughput and peak memory of `barnabas restore` from MinIO on this machine, for two sizes of a backup.

    python -m bench.restore [--megabytes 200 2000] [--partitions 12] [--rounds 3] [--keep DIR]

A node writes each backup: records of 1 KB in batches of 16 KB. The time includes the start of the command and its
syncs. MinIO is $MINIO, or `minio` on the PATH.
"""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import sys
import tempfile
import time
from pathlib import Path

from storage.backup.chain import Chain
from storage.remote.opening import open_store
from tests.support.librdkafka import create_topic, producer
from tests.support.node import running_node
from tests.support.s3_server import S3Server
from tests.support.waiting import wait_until

RECORD_BYTES = 1000


def write_backup(s3: S3Server, prefix: str, megabytes: int, partitions: int, directory: Path) -> None:
    chain = Chain(open_store(s3.location(prefix)))
    if chain.latest() is not None:
        return
    with running_node(directory, {"barnabas.backup.url": s3.url(prefix)}) as node:
        create_topic(node.bootstrap, "records", partitions)
        client = producer(node.bootstrap, {"batch.size": 16384, "enable.idempotence": True, "log_level": 0})
        value, count = os.urandom(RECORD_BYTES), megabytes * 1_000_000 // RECORD_BYTES
        for number in range(count):
            client.produce("records", value, partition=number // 16 % partitions)
            if number % 20_000 == 0:
                client.flush()
        client.flush()

        def has_all() -> bool:
            latest = chain.latest()
            ends = (
                () if latest is None else (each.end_offset for each in chain.state(latest.number).partitions.values())
            )
            return sum(ends) >= count

        wait_until(has_all, "the backup has all records", 600)
    shutil.rmtree(directory)


def measure(url: str, data: Path) -> tuple[float, float, float]:
    """Returns the seconds, CPU seconds and peak megabytes of one restore."""
    command = [sys.executable, "-m", "barnabas", "restore", url, "--force", "--data", str(data)]
    started = time.monotonic()
    quiet = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
    _, status, usage = os.wait4(os.posix_spawn(sys.executable, command, os.environ, file_actions=quiet), 0)
    seconds = time.monotonic() - started
    assert status == 0, status
    shutil.rmtree(data)
    return seconds, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / (1e6 if sys.platform == "darwin" else 1e3)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, nargs="+", default=[200, 2000])
    parser.add_argument("--partitions", type=int, default=12)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the backups here, for the next run")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, S3Server((options.keep or Path(name)) / "s3") as s3:
        os.environ.update(s3.environ)
        for megabytes in options.megabytes:
            prefix = f"{megabytes}-{options.partitions}"
            write_backup(s3, prefix, megabytes, options.partitions, Path(name) / "node")
            rounds = [measure(s3.url(prefix), Path(name) / "restored") for _ in range(options.rounds)]
            if rounds:
                seconds, cpu_s, memory = map(statistics.median, zip(*rounds, strict=True))
                sys.stdout.write(
                    f"{megabytes} MB: {seconds:.1f} s, {megabytes / seconds:.0f} MB/s, {cpu_s:.1f} s of CPU time, "
                    f"{memory:.0f} MB of memory\n"
                )


if __name__ == "__main__":
    main()
