"""Flink copies a topic exactly once over three nodes, while its process and the nodes are killed.

A new process starts from the last complete checkpoint. It commits that checkpoint's transactions, and aborts later
ones. Some kills come right after a checkpoint completes, when its transactions are not yet or only just committed.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Mapping
from contextlib import closing
from pathlib import Path

from tests.kafka.ecosystem.faults import Faults, Node
from tests.kafka.ecosystem.flink.job import Job
from tests.kafka.ecosystem.flink.pipeline import GROUP, PARTITIONS, TARGET, Pipeline
from tests.kafka.ecosystem.flink.releases import Release
from tests.kafka.ecosystem.reader import Reader

AT_CHECKPOINT_SHARE = 0.3


class Supervised:
    """The job, as the fault injector sees it.

    It has one process, without which nothing progresses, so the next one starts as soon as that is dead.
    """

    def __init__(self, job: Job) -> None:
        self._job = job

    def kill(self) -> None:
        self._job.kill()
        self._job.start()

    def start(self) -> None:
        """Does nothing, because the process is already started."""

    def check(self) -> None:
        self._job.check()


def run(
    directory: Path,
    nodes: Mapping[int, Node],
    release: Release,
    settings: Mapping[str, str],
    *,
    kills: int,
    seed: int,
    say: Callable[[str], None],
) -> Faults:
    """`settings`: of the program."""
    draw = random.Random(seed)
    pipeline = Pipeline(",".join(each.bootstrap for each in nodes.values()), len(nodes))
    job = pipeline.job(release, directory / "job", settings)
    say(f"Flink {release.flink} with its connector {release.connector}, seed {seed}: {dict(settings)}")
    process = Supervised(job)
    with closing(Reader(pipeline.bootstrap, {TARGET: PARTITIONS})) as reader:
        faults = Faults(nodes, [process], GROUP, reader.count, draw)
        try:
            pipeline.write()
            job.start()
            faults.until_more()
            while faults.kills < kills:
                began, said = time.monotonic(), ""
                if draw.random() < AT_CHECKPOINT_SHARE:
                    job.until_checkpoint()
                    process.kill()
                    faults.counts["process at a checkpoint"] += 1
                    said = "process at a checkpoint, then "
                said += faults.round()
                say(f"[{faults.kills}] {said}: {time.monotonic() - began:.1f} s, {reader.count()} records")
            pipeline.stop()
            faults.seen = pipeline.assert_copied()
        finally:
            job.kill()
    return faults
