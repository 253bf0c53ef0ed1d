"""Data that released versions stored opens without loss."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.features.upgrades.history import (
    levels,
    members_seen,
    queue_seen,
    schemas_seen,
    seen,
    tiered_seen,
    tiered_settings,
    write_tiered,
)
from tests.support.apache_kafka import ApacheKafka
from tests.support.archives import unpack
from tests.support.kafka_peer import EARLIER
from tests.support.librdkafka import produce
from tests.support.node import BarnabasNode
from tests.support.ports import free_ports

pytestmark = pytest.mark.extended

KEPT = sorted(Path(__file__).parent.glob("*.tar.xz"))
# The records and offsets are as old as the archive.
PROPERTIES = {"offsets.retention.minutes": str(2**31 - 1), "transaction.state.log.num.partitions": "2"}
LEVELS = {"kraft.version": 1, "metadata.version": 30, "transaction.version": 2}
"""The features of Apache Kafka 4.3 that the first versions served. Later archives name their own."""


def unpacked(archive: Path, end: str, directory: Path) -> tuple[BarnabasNode, Any]:
    """Returns a node with the data, and what clients saw of it."""
    unpack(archive, directory / "kept")
    node = BarnabasNode(directory, PROPERTIES)
    node.data = directory / "kept" / end
    if "tiered" in kept(directory):
        node.properties = {**node.properties, **tiered_settings(directory / "kept" / f"{end}-store")}
    return node, kept(directory)[end]


def kept(directory: Path) -> Any:
    return json.loads((directory / "kept/expected.json").read_text())


def list_cases():
    for archive in KEPT:
        for end in ("clean", "killed"):
            name = f"{archive.name.partition('.')[0]}-{end}"
            yield pytest.param(archive, end, id=name, marks=pytest.mark.long if name.endswith("-core-clean") else ())


@pytest.mark.parametrize(("archive", "end"), list(list_cases()))
def test_it_opens_whole(tmp_path: Path, archive: Path, end: str) -> None:
    node, expected = unpacked(archive, end, tmp_path)
    assert expected["read_committed"]["transfers"], "or it would prove nothing"
    node.check_files()
    try:
        node.start()
        assert seen(node.bootstrap) == expected
        produce(node.bootstrap, "orders", [b"one more"], partition=0)
        assert node.stop() == 0
        node.check_files()
        if "schemas" in kept(tmp_path):
            node.properties["gateway.registry.port"] = str(free_ports(1)[0])
        node.start()
        again = seen(node.bootstrap)
        assert len(again["read_committed"]["orders"]) == len(expected["read_committed"]["orders"]) + 1
        assert again["offsets"] == expected["offsets"]
        assert levels(node.bootstrap) == kept(tmp_path).get("levels", LEVELS)
        if "tiered" in kept(tmp_path):
            write_tiered(node.bootstrap, "now")
            *earlier, _, _, last = tiered_seen(node.bootstrap)
            assert (earlier, last) == (kept(tmp_path)["tiered"], [8, "now 2 "])
        if "queue" in kept(tmp_path):
            assert queue_seen(node.bootstrap) == kept(tmp_path)["queue"] == [[6, 32]]
        if "schemas" in kept(tmp_path):
            assert schemas_seen(int(node.properties["gateway.registry.port"])) == kept(tmp_path)["schemas"]
            assert members_seen(node.bootstrap) == kept(tmp_path)["members"]
    finally:
        node.kill()


@pytest.mark.parametrize("release", [each.name.partition("-")[0] for each in KEPT if "-core" in each.name])
def test_the_data_of_each_release_includes_aborted_records(tmp_path: Path, release: str) -> None:
    unpack(Path(__file__).with_name(f"{release}-core.tar.xz"), tmp_path / "kept")
    for end in ("clean", "killed"):
        expected = kept(tmp_path)[end]
        assert [len(expected[each]["transfers"]) for each in ("read_committed", "read_uncommitted")] == [8, 12]


@pytest.mark.long
@pytest.mark.parametrize("end", ["clean", "killed"])
def test_it_goes_back_to_the_earlier_apache_kafka(tmp_path: Path, end: str) -> None:
    node, expected = unpacked(Path(__file__).with_name("95ba3d5.tar.xz"), end, tmp_path)
    kafka = ApacheKafka(tmp_path / "kafka", data=node.data, properties=PROPERTIES, version=EARLIER)
    try:
        node.start()
        produce(node.bootstrap, "orders", [b"one more"], partition=0)
        here = seen(node.bootstrap)
        assert here["offsets"] == expected["offsets"]
        _ = node.stop() if end == "clean" else node.kill()
        kafka.start().await_broker()
        assert seen(kafka.bootstrap) == here
        assert levels(kafka.bootstrap) == LEVELS
    finally:
        node.kill()
        kafka.kill()
