"""The installer continues from the files that each released installer has written."""

import json
import shlex
import shutil

import pytest

from commands.installer import main, uninstall
from commands.installer.rules import VENV
from tests.unit.commands.installer.layouts import FOLDER, make_layouts, write_layout
from tests.unit.commands.installer.machine import KEY, SETTINGS, A, B, C, Machine

RELEASED = {file.stem: json.loads(file.read_text()) for file in sorted(FOLDER.glob("*.json"))}
CASES = [
    pytest.param(name, each, id=f"{commit}-{name}") for commit in RELEASED for name, each in RELEASED[commit].items()
]


def open_layout(folder, patch, layout):
    machine = Machine(folder, patch, VENV)
    shutil.rmtree(machine.releases.prefix)
    write_layout(layout, folder)
    machine.boot()
    return machine


@pytest.mark.parametrize(("name", "layout"), CASES)
def test_it_upgrades_goes_back_and_uninstalls(tmp_path, monkeypatch, name, layout):
    machine = open_layout(tmp_path, monkeypatch, layout)
    first = VENV if name.startswith("venv") else A
    machine.install(C)
    assert machine.running == C and KEY.encode() in machine.loaded
    machine.roll_back()
    assert machine.running == (B if name.endswith("upgrade-done") else first)
    assert machine.running == B or machine.loaded == SETTINGS
    uninstall.remove_program(machine.releases, uninstall.list_program_paths(machine.releases))
    assert not machine.releases.prefix.exists()


@pytest.mark.parametrize(("name", "layout"), [each for each in CASES if each.values[0] != "installed"])
def test_it_undoes_the_recorded_upgrade(tmp_path, monkeypatch, name, layout):
    machine = open_layout(tmp_path, monkeypatch, layout)
    script = machine.releases.rollback_command
    words = ["rollback", f"--prefix={machine.releases.prefix}"]
    if not name.endswith("prepared"):  # The script has the command line that this release must still accept.
        words = shlex.split(script.read_text().rpartition(" package-installer ")[2].replace('"$@"', ""))
    monkeypatch.setattr("os.umask", lambda _: 0)
    assert main.main(words) == 0
    assert (machine.running, machine.loaded) == (VENV if name.startswith("venv") else A, SETTINGS)


@pytest.mark.parametrize("commit", RELEASED)
def test_a_released_installer_finds_its_links_and_fields_in_todays_files(tmp_path, monkeypatch, commit):
    """It is the one that goes back."""
    today, released = (each["package-upgrade-done"] for each in (make_layouts(tmp_path, monkeypatch), RELEASED[commit]))
    assert today.keys() >= released.keys()
    assert all(today[name] == each for name, each in released.items() if each[0] == "link")
    new, old = (json.loads(each["opt/upgrade.json"][1]) for each in (today, released))
    for record in (new, old):
        record["edits"][0]["new_header"] = record["edits"][0]["new_header"].split()[:4]  # The version follows.
    assert new.items() >= old.items()
