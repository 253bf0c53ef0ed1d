"""Runs Apache Kafka 2.8 with ZooKeeper to write partitions, and archives them; see the package docstring.

python -m tests.kafka.oracle.directories.zookeeper_era
"""

from __future__ import annotations

import sys
import tarfile
import tempfile
from pathlib import Path
from typing import Final

from tests.kafka.oracle.directories import history
from tests.support.apache_kafka import ApacheKafka
from tests.support.zookeeper import running_zookeeper

VERSION: Final = "2.8.2"
KEPT: Final = Path(__file__).parent / "zookeeper-era.tar.xz"
PREFIX: Final = "old-"
"""The prefix of the topics that receive these partitions."""


def make() -> Path:
    with tempfile.TemporaryDirectory() as name, running_zookeeper(Path(name) / "zookeeper") as zookeeper:
        kafka = ApacheKafka(Path(name), version=VERSION, properties=history.CLEANER)
        kafka.use_zookeeper(zookeeper.address)
        try:
            kafka.start().await_broker()
            history.write(kafka.bootstrap)
            kafka.stop()
        finally:
            kafka.kill()
        with tarfile.open(KEPT, "w:xz", preset=9) as kept:
            for topic, partitions in history.WRITTEN.items():
                for partition in range(partitions):
                    kept.add(kafka.data / f"{topic}-{partition}", f"{PREFIX}{topic}-{partition}", filter=_filter)
    return KEPT


def _filter(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    if entry.name.endswith("partition.metadata"):
        return None  # the topic that takes the partition has an id of its own
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    return entry


if __name__ == "__main__":
    sys.stdout.write(f"{make()}\n")
