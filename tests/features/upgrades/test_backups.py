"""A backup of each format version is verified, restored and continued."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from commands.main import main
from tests.features.upgrades.backup import FOLDER, SECURED, everything_seen
from tests.features.upgrades.test_directories import PROPERTIES
from tests.support.archives import unpack
from tests.support.librdkafka import create_topic, produce
from tests.support.node import running_node
from tests.support.ports import free_ports

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("archive", sorted(FOLDER.iterdir()), ids=lambda path: path.name.partition(".")[0])
def test_a_released_backup_is_restored_whole(tmp_path, archive):
    unpack(archive, tmp_path)
    url, expected = f"file://{tmp_path}/backup", json.loads((tmp_path / "expected.json").read_text())
    assert expected["read_committed"]["transfers"] and all(expected["access"].values()), "or it would prove nothing"
    assert main(["backup", "verify", url, "--all"]) == 0
    assert main(["restore", url, "--data", str(tmp_path / "data")]) == 0
    settings = {"barnabas.backup.url": url, "gateway.registry.port": str(free_ports(1)[0])}
    with running_node(tmp_path, {**PROPERTIES, **SECURED, **settings}) as node:
        assert everything_seen(node) == expected
        create_topic(node.bootstrap, "later", 1)
        produce(node.bootstrap, "later", [b"after the restore"])
        assert node.stop() == 0
        node.check_files()
    assert main(["backup", "verify", url, "--all"]) == 0
    assert main(["restore", url, "--data", str(tmp_path / "again")]) == 0, "the node has recorded its clean stop"
    assert b"after the restore" in (tmp_path / "again/later-0" / f"{0:020d}.log").read_bytes()
    for first in (tmp_path / "data").glob("transfers-*/*.log"):
        assert first.read_bytes() in b"".join(
            map(Path.read_bytes, sorted((tmp_path / "again" / first.parent.name).glob("*.log")))
        )
