"""`barnabas serve` with empty directories and a backup."""

from __future__ import annotations

import shutil
import subprocess

import pytest

from config.backup_secret import SECRET_KEY
from tests.support.encrypted_backups import ENCRYPTED, OTHER_SECRET_TEXT
from tests.support.librdkafka import create_topic, produce, read_all
from tests.support.node import ROOT, NodeFailedError, running_node

pytestmark = pytest.mark.extended


def test_it_restores_itself_after_a_clean_stop_and_refuses_after_a_crash(tmp_path):
    (tmp_path / "backup").mkdir()
    with running_node(tmp_path, {"barnabas.backup.url": f"file://{tmp_path}/backup"}) as node:
        create_topic(node.bootstrap, "orders")
        produce(node.bootstrap, "orders", [b"the last one"])
        assert node.stop() == 0
        shutil.rmtree(node.data)
        node.start()
        assert [each.value for each in read_all(node.bootstrap, "orders")] == [b"the last one"]
        node.kill()
        shutil.rmtree(node.data)
        with pytest.raises(NodeFailedError, match=r"cannot start: .*restore --force.*--fork"):
            node.start()
        command = [each for each in node.command() if "listeners" not in each] + [
            "--processes=2",
            f"--port={node.port}",
        ]
        refused = subprocess.run(command, capture_output=True, text=True, cwd=ROOT, timeout=120)
        assert "barnabas restore --processes 2" in refused.stderr
        assert not node.data.exists()


@pytest.mark.long
def test_it_restores_an_encrypted_backup_only_with_its_secret(tmp_path):
    (tmp_path / "backup").mkdir()
    with running_node(tmp_path, {"barnabas.backup.url": f"file://{tmp_path}/backup", **ENCRYPTED}) as node:
        create_topic(node.bootstrap, "orders")
        produce(node.bootstrap, "orders", [b"the last one"])
        assert node.stop() == 0
        shutil.rmtree(node.data)
        node.properties[SECRET_KEY] = OTHER_SECRET_TEXT
        with pytest.raises(NodeFailedError, match=r"cannot start: .*secret is wrong"):
            node.start()
        del node.properties[SECRET_KEY]
        with pytest.raises(NodeFailedError, match=r"cannot start: .*secret .* is missing"):
            node.start()
        assert not node.data.exists()
        node.properties |= ENCRYPTED
        node.start()
        assert [each.value for each in read_all(node.bootstrap, "orders")] == [b"the last one"]
