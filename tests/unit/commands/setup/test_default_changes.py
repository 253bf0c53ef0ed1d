"""Files of an older release get today's defaults, and keep the user's edits."""

import re
import shutil
from pathlib import Path

import pytest

from commands.setup import default_changes, units
from commands.setup.default_changes import DEFAULT_CHANGES, DefaultChange
from commands.setup.file_changes import plan_settings, read_settings
from commands.setup.installation import SYSTEM_DATA, Installation
from commands.setup.node_settings import build_admin_settings, build_registry_settings, build_server_settings, read_spec
from commands.setup.node_setup import NodeSetup, WantedFiles
from commands.setup.plan import Plan
from commands.setup.unit_file import edit_unit, parse_unit
from common.version import __version__
from tests.features.setup.nodes import FolderNode
from tests.features.upgrades.installation import FOLDER, OWNERS_SETTINGS, unpack_installation

OLD_HEADER = "# Written by barnabas. Keep this line.\n"
ROWS = [
    DefaultChange("a.properties", "added", "why"),
    DefaultChange("a.properties", "changed", "why", old="1"),
    DefaultChange("a.properties", "changed", "why", old="2"),
    DefaultChange("a.properties", "dropped", "why", old=re.compile("/opt/.*")),
    DefaultChange("a.properties", "risky", "why", is_for_new_files_only=True),
    DefaultChange("b.properties", "same", "why"),
]
TODAY = {"added": "", "changed": "3", "risky": "on", "same": "1"}


def write(changes):
    for each in changes:
        each.file.write_bytes(each.content)
    return "\n".join(line for each in changes for line in each.description)


def upgrade(file):
    return write(plan_settings(file, TODAY, TODAY, 0o600, is_upgrade=True))


@pytest.fixture
def file(tmp_path, monkeypatch):
    monkeypatch.setattr(default_changes, "DEFAULT_CHANGES", ROWS)
    return tmp_path / "a.properties"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"{OLD_HEADER}changed=1\ndropped=/opt/a", {"added": "", "changed": "3"}),
        (f"{OLD_HEADER}added=x\nchanged=2\ndropped=/a", {"added": "x", "changed": "2", "dropped": "/a"}),
        (OLD_HEADER, {"added": ""}),
        ("changed = 1\r\n", {"added": "", "changed": "3"}),
        ("# Mine\n# Written by barnabas 0.4.1 (revision 2).\nchanged=2", {"changed": "3"}),
        ("\ufeff# Written by barnabas 0.4.1 (revision 2).\r\nchanged=1", {"changed": "1"}),
    ],
)
def test_only_former_defaults_change_and_only_once(file, text, expected):
    file.write_text(text, "utf-8")
    upgrade(file)
    assert read_settings(file) == expected
    assert f"# Written by barnabas {__version__} (revision 6)." in file.read_text()
    file.write_text(file.read_text().replace("changed=3", "changed=1").replace("added=\n", ""))
    assert upgrade(file) == ""


def test_plan_names_new_defaults_and_kept_edits(file):
    file.write_text(f"{OLD_HEADER}changed=7\n")
    plan = upgrade(file)
    assert "added has a new default: why" in plan and "changed keeps your edit" in plan


def test_file_of_a_newer_release_stays(file):
    file.write_text("# Written by barnabas 9.0.0 (revision 99).\nchanged=1\n")
    assert upgrade(file) == ""


def test_other_commands_leave_the_upgrade_for_later(file):
    file.write_text(f"{OLD_HEADER}changed=1\n")
    write(plan_settings(file, TODAY, TODAY | {"risky": "moved", "same": "2"}, 0o600))
    assert file.read_text() == f"{OLD_HEADER}changed=1\nsame=2\n"


def test_unit_keeps_its_other_lines():
    text = "[Unit]\nA=1\n\n[Service]\n# A=0 \\\nA = 2 \\\n# c\n B=3\nC=1\nC=2\nD=1\n\n[Install]\nE=1"
    assert parse_unit(text).keys() == {"Unit.A", "Service.A", "Service.C", "Service.D", "Install.E"}
    edited = edit_unit(text, {"Service.A": "4", "Service.C": None, "Service.F": "\n1", "X.G": "1"})
    assert edited == "[Unit]\nA=1\n\n[Service]\n# A=0 \\\nA=4\nD=1\nF=\nF=1\n\n[Install]\nE=1\n\n[X]\nG=1\n"


@pytest.fixture
def released(tmp_path):
    node = FolderNode(tmp_path / "node1")
    unpack_installation(FOLDER / "c749a93.tar.xz", node)
    return Installation(str(node.folder))


def assert_up_to_date(file, expected):
    present = read_settings(file)
    differing = {key for key in {*present, *expected} if present.get(key) != expected.get(key)}
    excluded = {each.key for each in DEFAULT_CHANGES if each.file == file.name and each.is_for_new_files_only}
    assert differing <= excluded, "each change of a generated default needs a row in DEFAULT_CHANGES"
    assert file.read_text().startswith(f"# Written by barnabas {__version__} ")


def upgrade_installation(installation):
    setup = NodeSetup(Plan(), installation, read_spec(installation), installation.read_key())
    setup.plan_files(setup.key, WantedFiles().with_new_defaults(installation))
    setup.plan.execute(is_dry_run=False)
    return setup


def test_released_settings_become_those_of_today(released):
    setup = upgrade_installation(released)
    for file, build, edits in (
        (released.server_settings, build_server_settings, OWNERS_SETTINGS),
        (released.admin_settings, build_admin_settings, {}),
        (released.registry_settings, build_registry_settings, {}),
    ):
        assert_up_to_date(file, build(released, setup.node, setup.key) | edits)
    assert upgrade_installation(released).plan.steps == []


@pytest.mark.parametrize("rows", [[], [DefaultChange("server.properties", "log.retention.hours", "why", old="-1")]])
def test_node_restarts_for_a_new_default_but_not_for_a_new_header(released, monkeypatch, rows):
    monkeypatch.setattr(default_changes, "DEFAULT_CHANGES", rows)
    upgrade_installation(released)
    assert released.restart_marker.exists() == bool(rows)


def test_released_units_become_those_of_today(released, tmp_path, monkeypatch):
    folder = shutil.copytree(Path(__file__).with_name("units-0.4.0"), tmp_path / "units")
    monkeypatch.setattr(units, "UNIT_FOLDER", folder)
    monkeypatch.setattr(units, "UNIT_PROGRAM", ("/opt/barnabas/bin/python", "-P", "-m", "barnabas"))
    later = [DefaultChange(each.name, "Service.RestartSec", "why", old="99") for each in folder.iterdir()]
    monkeypatch.setattr(default_changes, "DEFAULT_CHANGES", [*DEFAULT_CHANGES, *later])
    edits = {"Service.Nice": "5", "Service.User": "mine"}
    for file in folder.iterdir():
        file.write_text(edit_unit(file.read_text(), edits | {"Service.RestartSec": "99"}))
    write(units.plan_units(released, SYSTEM_DATA, SYSTEM_DATA, is_upgrade=True))
    for file in folder.iterdir():
        assert_up_to_date(file, parse_unit(units.build_unit(file.name, SYSTEM_DATA)) | edits)
        file.write_text("[Service]\nRestartSec=99\n")  # The user's own unit.
    assert units.plan_units(released, SYSTEM_DATA, SYSTEM_DATA, is_upgrade=True) == []


def test_a_cluster_that_the_release_has_grown_gets_the_minimum_of_replicas(released):
    file = released.server_settings
    file.write_text(file.read_text().replace("replication.factor=1", "replication.factor=3"))
    upgrade_installation(released)
    assert read_settings(file)["barnabas.topic.min.replicas"] == "3"
