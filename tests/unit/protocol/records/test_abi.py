"""A wheel is tagged cp314-abi3, so Python 3.14 must be able to run a C extension built by any later Python."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import abi3info
import pytest

from ops.build_native import SOURCE, TARGET
from protocol.native import native
from tests.packaging.pythons import NAMES, version
from tests.support.needs import needs, needs_linux
from tests.support.node import ROOT

CLEAN = {"drifting": [], "not called": []}


def find_newest_python():
    installed = sorted(Path.home().glob(".pyenv/versions/3.1[5-9]*/bin/python"))
    candidates = [os.environ.get("NEWEST_PYTHON", ""), *reversed(NAMES[1:]), *map(str, reversed(installed))]
    return next(filter(version, filter(None, candidates)), None)


def build(python, root, library):
    code = "import sys, pathlib, build_native as b; sys.exit(not b.build_native(*map(pathlib.Path, sys.argv[1:])))"
    subprocess.run([python, "-B", "-c", code, root, library], cwd=ROOT / "ops", check=True)
    return library


def find_drift(library):
    command = [sys.executable, "-m", "tests.unit.protocol.records.refcounts", library]
    return json.loads(subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, check=False).stdout)


def find_unstable_symbols(library):
    stable = {**abi3info.FUNCTIONS, **abi3info.DATAS}
    allowed = {symbol.name for symbol, entry in stable.items() if entry.added.minor <= 14}
    listed = subprocess.check_output(["nm", "-D", "--undefined-only", library], text=True).split()
    imported = {name for name in listed if name.startswith(("Py", "_Py"))}
    assert "PyModuleDef_Init" in imported
    return imported - allowed


def test_the_installed_extension_keeps_reference_counts():
    if native is None:
        pytest.skip("the C extension is missing")
    assert find_drift(native.__file__) == CLEAN


@pytest.mark.extended
def test_built_by_the_newest_python(tmp_path):
    needs_linux("nm reads ELF files")
    newest = find_newest_python()
    needs(newest is not None and shutil.which("cc") is not None, "Python 3.15 or later, and a C compiler")
    library = build(newest, ROOT, tmp_path / TARGET.name)
    assert find_unstable_symbols(library) == set()
    assert find_drift(library) == CLEAN


@pytest.mark.extended
def test_a_leaked_reference_is_noticed(tmp_path):
    needs(shutil.which("cc") is not None, "a C compiler")
    folder = shutil.copytree((ROOT / SOURCE).parent, (tmp_path / SOURCE).parent)
    source = folder / "request.c"
    source.write_text(source.read_text().replace("Py_NewRef(before)", "Py_NewRef(Py_NewRef(before))"))
    found = find_drift(build(sys.executable, tmp_path, tmp_path / TARGET.name))
    assert {"read_fetch", "read_produce"} <= set(found["drifting"])
