"""Apache Kafka opens all logs that were damaged in different ways and repaired, and serves the remaining records.

Each damaged log becomes a partition of one node, whose metadata log and identity were damaged, too.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from fsck.checks.findings import FindingKind
from fsck.repairs.directory import CHECKPOINTS
from protocol.ids import TopicPartition, Uuid
from storage.checkpoints import (
    CLEAN_SHUTDOWN,
    META_PROPERTIES,
    PARTITION_METADATA,
    decode_offsets,
    encode_clean_shutdown,
    encode_offsets,
    encode_partition_metadata,
)
from tests.support.apache_kafka import ApacheKafka
from tests.support.librdkafka import produce, read_topics
from tests.support.memory_files import MemoryFiles
from tests.support.small_node import METADATA, write_metadata
from tests.unit.commands.node.damaged_nodes import apply_plan, check, planned
from tests.unit.fsck.checks.test_damage import CASES, UNCLEAN_CASES
from tests.unit.fsck.checks.test_directories import OTHER, copy
from tests.unit.fsck.checks.written import DATA, ORDERS, ExpectedFinding
from tests.unit.fsck.repairs.repaired import crashed, records_in, repair, stopped
from tests.unit.fsck.repairs.test_repairs import ALONE, FILES
from tests.unit.fsck.test_command import copy_to
from tests.unit.storage.logs import NOW

pytestmark = pytest.mark.extended

Offsets = dict[str, list[int]]


def repaired_logs() -> tuple[MemoryFiles, dict[str, Uuid], Offsets]:
    """Returns a directory with all repaired logs, their topics, and the offsets of the records in them."""
    gathered = MemoryFiles()
    gathered.make_dirs(DATA)
    checkpoints: dict[str, dict[TopicPartition, int]] = {name: {} for name in CHECKPOINTS}
    topics: dict[str, Uuid] = {}
    expected: Offsets = {}
    cases = [(*case, stopped()) for case in CASES if "-0" in case.found.path]
    cases += [(*case, crashed()) for case in UNCLEAN_CASES]
    cases += [(name, damage, ExpectedFinding(FindingKind.DAMAGE, str(ORDERS)), stopped()) for name, damage, _ in FILES]
    for number, (title, damage, where, files) in enumerate(cases):
        damage(files)
        repair(files, cluster=ALONE)
        name = TopicPartition(where.path.partition("-")[0], 0)
        topic = f"{number}-{''.join(letter if letter.isalnum() else '-' for letter in title)}"
        topics[topic] = Uuid((number + 1000).to_bytes(16, "big"))
        folder = f"{DATA}/{topic}-0"
        gathered.make_dirs(folder)
        for each in files.list_dir(f"{DATA}/{name}"):
            gathered.write_bytes(f"{folder}/{each}", files.read_bytes(f"{DATA}/{name}/{each}"))
        gathered.write_bytes(f"{folder}/{PARTITION_METADATA}", encode_partition_metadata(topics[topic]))
        for checkpoint, offsets in checkpoints.items():
            path = f"{DATA}/{checkpoint}"
            found = decode_offsets(files.read_bytes(path)) if files.exists(path) else {}
            if name in found:
                offsets[TopicPartition(topic, 0)] = found[name]
        expected[topic] = sorted(records_in(files)[name])
    for checkpoint, offsets in checkpoints.items():
        gathered.write_bytes(f"{DATA}/{checkpoint}", encode_offsets(offsets))
    gathered.write_bytes(f"{DATA}/{CLEAN_SHUTDOWN}", encode_clean_shutdown(-1))
    return gathered, topics, expected


def damage_node(files: MemoryFiles) -> None:
    """Damages a metadata batch, and gives the node a second directory, copied from the first, with a duplicate log."""
    path = f"{DATA}/{METADATA}/{0:020d}.log"
    content = bytearray(files.read_bytes(path))
    content[300] ^= 1
    files.write_bytes(path, content)
    copy(files, f"{DATA}/0-a-record-0", f"{OTHER}/0-a-record-0")
    for name in (META_PROPERTIES, CLEAN_SHUTDOWN):
        files.write_bytes(f"{OTHER}/{name}", files.read_bytes(f"{DATA}/{name}"))


def test_apache_kafka_serves_repaired_logs(tmp_path: Path) -> None:
    files, topics, expected = repaired_logs()
    write_metadata(files, DATA, topics, lambda: NOW)
    damage_node(files)
    plan = planned(files, DATA, OTHER)
    assert not plan.left
    assert [str(each) for step in plan.steps for each in step.lost] == [f"{METADATA}: offsets 2 to 4"]
    apply_plan(files, plan, DATA, OTHER)
    assert check(files, DATA, OTHER) == []
    paths = [copy_to(tmp_path / path[1:], files, path) for path in (DATA, OTHER)]
    kafka = ApacheKafka(tmp_path, properties={"log.dirs": ",".join(map(str, paths))})
    kafka.fix_voters()
    try:
        kafka.start().await_broker()
        found = read_topics(kafka.bootstrap, dict.fromkeys(topics, 1))
        assert {topic: [each.offset for each in reads] for topic, reads in found.items()} == expected
        produce(kafka.bootstrap, next(iter(topics)), [b"one more"], partition=0)
    finally:
        kafka.kill()
