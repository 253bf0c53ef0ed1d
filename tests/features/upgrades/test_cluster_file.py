"""A cluster file that a released version applied is still valid, and its cluster still matches it."""

from pathlib import Path

import pytest

from commands.main import main
from tests.features.upgrades.backup import FOLDER, SECURED
from tests.features.upgrades.test_directories import PROPERTIES, unpacked
from tests.support.archives import unpack
from tests.support.node import BarnabasNode
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


def check_only_edits_are_applied(node, file):
    node.properties |= {"barnabas.apply.file": str(file), "gateway.registry.port": str(free_ports(1)[0])}
    try:
        node.start()
        wait_until(lambda: f"{file} is applied" in node.log_text(), "the file is applied")
        assert "applied: " not in node.log_text()
        file.write_text(file.read_text().replace("5000", "6000"))
        node.restart()
        wait_until(lambda: f"{file} is applied" in node.log_since_start(), "the edited file is applied")
        (change,) = (line for line in node.log_text().splitlines() if "applied: " in line)
        assert "max.connections" in change
    finally:
        node.kill()


def test_released_data_matches_its_file(tmp_path):
    node, _ = unpacked(Path(__file__).with_name("e9c24e5.tar.xz"), "killed", tmp_path)
    check_only_edits_are_applied(node, tmp_path / "kept/apply/cluster.yaml")


def test_a_restored_backup_matches_its_file(tmp_path):
    unpack(FOLDER / "e9c24e5.tar.xz", tmp_path)
    assert main(["restore", f"file://{tmp_path}/backup", "--data", str(tmp_path / "data")]) == 0
    check_only_edits_are_applied(BarnabasNode(tmp_path, PROPERTIES | SECURED), tmp_path / "apply/cluster.yaml")
