"""Runs the node of another checkout to write a data directory, and archives it. See the package's docstring."""

from __future__ import annotations

import json
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.released.history import (
    create_tiered,
    levels,
    members_seen,
    queue_seen,
    schemas_seen,
    seen,
    tiered_seen,
    tiered_settings,
    write,
    write_members,
    write_queue,
    write_schemas,
    write_tiered,
)
from tests.support.node import BarnabasNode
from tests.support.ports import free_ports

HERE = Path(__file__).parent
PROPERTIES = {"transaction.state.log.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "2"}


def make(checkout: Path) -> Path:
    line = ["git", "-C", str(checkout), "rev-parse", "--short=7", "HEAD"]
    archive = HERE / f"{subprocess.run(line, capture_output=True, text=True, check=True).stdout.strip()}.tar.xz"
    with tempfile.TemporaryDirectory() as name:
        expected: dict[str, object] = {}
        for end in ("clean", "killed"):
            (registry_port,) = free_ports(1)
            node = BarnabasNode(Path(name) / end, {**PROPERTIES, "gateway.registry.port": str(registry_port)})
            node.properties |= tiered_settings(Path(name) / end / "store")
            node.checkout = checkout
            try:
                node.start()
                create_tiered(node.bootstrap)
                write_tiered(node.bootstrap, "first epoch")
                node.stop()
                node.start()
                write_tiered(node.bootstrap, "second epoch")
                expected["tiered"] = tiered_seen(node.bootstrap)
                write(node.bootstrap)
                expected["levels"] = found = levels(node.bootstrap)
                if "share.version" in found:
                    write_queue(node.bootstrap)
                    expected["queue"] = queue_seen(node.bootstrap)
                write_members(node.bootstrap)
                expected["members"] = members_seen(node.bootstrap)
                write_schemas(registry_port)
                expected["schemas"] = schemas_seen(registry_port)
                expected[end] = seen(node.bootstrap)
                _ = node.stop() if end == "clean" else node.kill()
            finally:
                node.kill()
        (Path(name) / "expected.json").write_text(json.dumps(expected, indent=1))
        with tarfile.open(archive, "w:xz", preset=9) as kept:
            kept.add(Path(name) / "expected.json", "expected.json", filter=without_owner)
            for end in ("clean", "killed"):
                kept.add(Path(name) / end / "data", end, filter=without_owner)
                kept.add(Path(name) / end / "store", f"{end}-store", filter=without_owner)
    return archive


def without_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    return entry


if __name__ == "__main__":
    sys.stdout.write(f"{make(Path(sys.argv[1]).resolve())}\n")
