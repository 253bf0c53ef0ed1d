"""Writes a backup with the given checkout, and keeps it as `backups/COMMIT.tar.xz`. See the package."""

from __future__ import annotations

import json
import shutil
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.features.upgrades import history
from tests.features.upgrades.make import PROPERTIES, read_commit, without_owner
from tests.support.node import BarnabasNode
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

FOLDER = Path(__file__).parent / "backups"
SECURED = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}


def everything_seen(node):
    return {
        **history.seen(node.bootstrap),
        "levels": history.levels(node.bootstrap),
        "queue": history.queue_seen(node.bootstrap),
        "members": history.members_seen(node.bootstrap),
        "schemas": history.schemas_seen(int(node.properties["gateway.registry.port"])),
        "access": history.access_seen(node.bootstrap),
    }


def make(checkout: Path) -> Path:
    """The backup has two generations, so it includes the plan of a restore."""
    archive = FOLDER / f"{read_commit(checkout)}.tar.xz"
    with tempfile.TemporaryDirectory() as name:
        folder, (port,) = Path(name) / "backup", free_ports(1)
        folder.mkdir()
        backup = {"barnabas.backup.url": f"file://{folder}", "barnabas.backup.interval.ms": "1000"}
        node = BarnabasNode(Path(name), {**PROPERTIES, **SECURED, **backup, "gateway.registry.port": str(port)})
        node.properties |= history.write_cluster_file(Path(name))
        node.checkout = checkout
        try:
            node.start()
            history.write(node.bootstrap)
            history.write_queue(node.bootstrap)
            history.write_schemas(port)
            history.write_access(node.bootstrap)
            assert node.stop() == 0
            shutil.rmtree(node.data)
            node.start()
            history.write_members(node.bootstrap)
            wait_until(lambda: len(history.seen(node.bootstrap)["read_committed"]["compacted"]) == 5, "it is compacted")
            (Path(name) / "expected.json").write_text(json.dumps(everything_seen(node), indent=1))
            assert node.stop() == 0
        finally:
            node.kill()
        FOLDER.mkdir(exist_ok=True)
        with tarfile.open(archive, "w:xz", preset=9) as kept:
            for path in ("apply", "backup", "expected.json"):
                kept.add(Path(name) / path, path, filter=without_owner)
    return archive


if __name__ == "__main__":
    sys.stdout.write(f"{make(Path(sys.argv[1]).resolve())}\n")
