"""Runs `init --encrypt-backup` with a checkout, and keeps the backup and its key in `encrypted/`. See the package."""

import shutil
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.features.setup.nodes import folder_nodes
from tests.features.upgrades.make import without_owner

FOLDER = Path(__file__).parent / "encrypted"
TOPIC = "payroll"
VALUES = ["first", "0123456789" * 7000, "last"]
"""The data object has more than one chunk."""


def make(checkout, name):
    archive = FOLDER / f"{name}.tar.xz"
    with tempfile.TemporaryDirectory() as folder, folder_nodes(Path(folder), 1) as (node,):
        root = Path(folder)

        def run(*words):
            node.run(*words, program=[checkout / ".venv/bin/barnabas"])

        (root / "backup").mkdir()
        run("init", *node.place, "--backup", f"file://{root}/backup", "--encrypt-backup", "--retention=forever")
        run("produce", TOPIC, *VALUES)
        run("service", "stop")
        shutil.copy(node.key, root)
        FOLDER.mkdir(exist_ok=True)
        with tarfile.open(archive, "w:xz", preset=9) as kept:
            for path in ("backup", node.key.name):
                kept.add(root / path, path, filter=without_owner)
    return archive


if __name__ == "__main__":
    sys.stdout.write(f"{make(Path(sys.argv[1]).resolve(), sys.argv[2])}\n")
