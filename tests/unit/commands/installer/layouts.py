"""The links, scripts and records that a release's installer has written, kept in `released/COMMIT.json`.

When they change, add those of the release before: `python -m tests.unit.commands.installer.layouts CHECKOUT`. That runs
the checkout's installer on the small releases of `machine.py`.
"""

import json
import sys
import tempfile
from pathlib import Path

import pytest

FOLDER = Path(__file__).with_name("released")
ROOT = "@ROOT@"


def read_layout(machine):
    """Returns each link's target, and each file's mode and text."""
    layout = {}
    for path in sorted([machine.settings, *machine.releases.prefix.rglob("*")]):
        name = str(path.relative_to(machine.folder))
        if path.is_symlink():
            layout[name] = ["link", str(path.readlink())]
        elif path.is_file():
            layout[name] = [f"{path.stat().st_mode & 0o777:o}", path.read_bytes().decode("latin-1")]
    return {name: [kind, text.replace(str(machine.folder), ROOT)] for name, (kind, text) in layout.items()}


def write_layout(layout, folder):
    for name, (kind, text) in layout.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        content = text.replace(ROOT, str(folder))
        if kind == "link":
            path.symlink_to(content)
        else:
            path.write_bytes(content.encode("latin-1"))
            path.chmod(int(kind, 8))


def make_layouts(folder, patch):
    from commands.installer.rules import VENV, Phase
    from tests.unit.commands.installer.machine import A, B, Machine

    layouts = {"installed": read_layout(Machine(folder / "installed", patch, A))}
    for origin, first in (("package", A), ("venv", VENV)):
        machine = Machine(folder / origin, patch, first)
        for name, command in (("upgrade", Machine.install), ("rollback", Machine.roll_back)):
            changes = 0
            was_killed = True
            while was_killed:
                was_killed = machine.kill(command, changes)
                changes += 1
                stored = machine.releases.read_upgrade()
                is_begun = stored is not None and (stored.release, stored.is_going_back) == (B, name == "rollback")
                if is_begun and (stored.phase is not Phase.DONE or not was_killed):
                    layouts[f"{origin}-{name}-{stored.phase.value}"] = read_layout(machine)
    return layouts


def main(checkout):
    sys.path.insert(0, str(checkout))
    import commands
    from tests.features.upgrades.make import read_commit

    assert Path(commands.__file__).is_relative_to(checkout)
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        layouts = make_layouts(Path(folder).resolve(), patch)
    FOLDER.mkdir(exist_ok=True)
    (FOLDER / f"{read_commit(checkout)}.json").write_text(json.dumps(layouts, indent=1) + "\n")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
