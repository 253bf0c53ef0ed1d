"""Runs the node of another checkout to write a data directory, and archives it. See the package's docstring."""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.features.upgrades.history import (
    create_tiered,
    levels,
    members_seen,
    queue_seen,
    schemas_seen,
    seen,
    tiered_seen,
    tiered_settings,
    write,
    write_cluster_file,
    write_members,
    write_queue,
    write_schemas,
    write_tiered,
)
from tests.support.node import BarnabasNode
from tests.support.ports import free_ports

HERE = Path(__file__).parent
PROPERTIES = {"transaction.state.log.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "2"}


def make(checkout: Path, *, is_core_only: bool) -> Path:
    archive = HERE / f"{read_commit(checkout)}{'-core' if is_core_only else ''}.tar.xz"
    with tempfile.TemporaryDirectory() as name:
        expected: dict[str, object] = {}
        for end in ("clean", "killed"):
            node = BarnabasNode(Path(name) / end, PROPERTIES)
            node.checkout = checkout
            try:
                if is_core_only:
                    write(node.start().bootstrap)
                else:
                    expected |= _write_all_features(node)
                expected["levels"] = levels(node.bootstrap)
                expected[end] = seen(node.bootstrap)
                _ = node.stop() if end == "clean" else node.kill()
            finally:
                node.kill()
        (Path(name) / "expected.json").write_text(json.dumps(expected, indent=1))
        with tarfile.open(archive, "w:xz", preset=9) as kept:
            kept.add(Path(name) / "expected.json", "expected.json", filter=without_owner)
            for end in ("clean", "killed"):
                kept.add(Path(name) / end / "data", end, filter=without_owner)
                if not is_core_only:
                    kept.add(Path(name) / end / "store", f"{end}-store", filter=without_owner)
            if not is_core_only:
                kept.add(Path(name) / "clean/apply", "apply", filter=without_owner)
    return archive


def _write_all_features(node: BarnabasNode) -> dict[str, object]:
    """Starts the node, and returns what clients see of the features that `seen` does not cover."""
    (registry_port,) = free_ports(1)
    store = tiered_settings(node.directory / "store")
    node.properties = {**node.properties, **store, "gateway.registry.port": str(registry_port)}
    node.properties |= write_cluster_file(node.directory)
    node.start()
    create_tiered(node.bootstrap)
    write_tiered(node.bootstrap, "first epoch")
    node.stop()
    node.start()
    write_tiered(node.bootstrap, "second epoch")
    expected: dict[str, object] = {"tiered": tiered_seen(node.bootstrap)}
    write(node.bootstrap)
    if "share.version" in levels(node.bootstrap):
        write_queue(node.bootstrap)
        expected["queue"] = queue_seen(node.bootstrap)
    write_members(node.bootstrap)
    expected["members"] = members_seen(node.bootstrap)
    write_schemas(registry_port)
    expected["schemas"] = schemas_seen(registry_port)
    return expected


def read_commit(checkout: Path) -> str:
    line = ["git", "-C", str(checkout), "rev-parse", "--short=7", "HEAD"]
    return subprocess.run(line, capture_output=True, text=True, check=True).stdout.strip()


def without_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = ""
    return entry


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("checkout", type=Path)
    parser.add_argument("--core", action="store_true", help="write only what every release supports")
    arguments = parser.parse_args()
    sys.stdout.write(f"{make(arguments.checkout.resolve(), is_core_only=arguments.core)}\n")
