"""Settings and waits for tiered storage in real processes: Barnabas, or Apache Kafka with Aiven's plug-in."""

from __future__ import annotations

import glob
import subprocess
from contextlib import suppress
from pathlib import Path

import psutil

from config.tiered_storage import AIVEN_PLUGIN
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from tests.support.maven import libraries
from tests.support.node import ROOT
from tests.support.waiting import wait_until
from tests.support.wire import ask

PLUGIN_VERSION = "1.0.0"
LATEST, EARLIEST, EARLIEST_LOCAL, LATEST_TIERED = -1, -2, -4, -5

QUICK_TIERING = {
    "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
    "rlmm.config.remote.log.metadata.topic.num.partitions": "2",
    "remote.log.manager.task.interval.ms": "200",
    "log.retention.check.interval.ms": "200",
    "log.initial.task.delay.ms": "0",
    "log.segment.delete.delay.ms": "100",
}
TIERED_TOPIC = {"remote.storage.enable": "true", "segment.bytes": "1048576", "local.retention.ms": "1"}


def aiven_settings(folder: Path) -> dict[str, str]:
    """Returns the settings for a folder store, which are the same for both brokers."""
    folder.mkdir(parents=True, exist_ok=True)
    artifacts = [
        f"io.aiven:tiered-storage-for-apache-kafka-{name}:{PLUGIN_VERSION}" for name in ("core", "storage-filesystem")
    ]
    libs = libraries(f"aiven-{PLUGIN_VERSION}", artifacts)
    moved = libs.with_name("moved-classes")
    if not any(moved.rglob("*.class")):
        subprocess.run(["javac", "-d", moved, ROOT / "tests/features/tiering/ByteBufferInputStream.java"], check=True)
    return {
        **QUICK_TIERING,
        "remote.log.storage.system.enable": "true",
        "remote.log.storage.manager.class.name": AIVEN_PLUGIN,
        "remote.log.storage.manager.class.path": f"{libs}/*:{moved}/",
        "remote.log.metadata.manager.listener.name": "PLAINTEXT",
        "rsm.config.storage.backend.class": "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage",
        "rsm.config.storage.root": str(folder),
        "rsm.config.chunk.size": "4194304",
    }


def list_offset(
    bootstrap: str, topic: str, timestamp: int, *, version: int = 9
) -> ListOffsetsResponse.ListOffsetsPartitionResponse:
    """Returns the broker's response for partition 0, with its error code."""
    partition = ListOffsetsRequest.ListOffsetsPartition(partition_index=0, timestamp=timestamp)
    topics = [ListOffsetsRequest.ListOffsetsTopic(name=topic, partitions=[partition])]
    response = ask(bootstrap, ListOffsetsRequest(replica_id=-1, topics=topics), version, ListOffsetsResponse)
    return response.topics[0].partitions[0]


def offset_at(bootstrap: str, topic: str, timestamp: int, *, version: int = 9) -> int:
    """Returns an offset of partition 0 from its leader; -1 if there is none, or after an error."""
    found = list_offset(bootstrap, topic, timestamp, version=version)
    return -1 if found.error_code else found.offset


def store_processes(node_pid: int) -> list[psutil.Process]:
    """Returns the node's I/O process, if it runs."""
    found = []
    for child in psutil.Process(node_pid).children():
        with suppress(psutil.Error):
            found += [child] if "store-for-node" in child.cmdline() else []
    return found


def objects_in(folder: Path, pattern: str = "*/*/*") -> set[Path]:
    """Returns the files of a folder store. `Path.glob` would raise if a broker removed a folder during the listing."""
    names = glob.glob(pattern, root_dir=folder, recursive=True, include_hidden=True)
    return {folder / name for name in names if (folder / name).is_file()}


def wait_until_remote(bootstrap: str, topic: str, offset: int) -> None:
    """Waits until the records before `offset` are only in the store."""
    wait_until(lambda: offset_at(bootstrap, topic, EARLIEST_LOCAL) >= offset, f"{topic} is remote up to {offset}")
