"""The C extension is built where possible, and its absence is not an error."""

from __future__ import annotations

import shutil
import sysconfig
from pathlib import Path

import pytest

from ops.build_native import SOURCE, TARGET, build_native
from tests.support.needs import needs

pytestmark = pytest.mark.extended

ROOT = Path(__file__).parents[3]


@pytest.fixture
def tree(tmp_path: Path) -> Path:
    folder = (tmp_path / SOURCE).parent
    folder.mkdir(parents=True)
    for source in (ROOT / SOURCE).parent.glob("*.c"):
        shutil.copy(source, folder)
    return tmp_path


def test_the_extension_is_built_beside_its_source(tree: Path) -> None:
    needs(shutil.which("cc") is not None, "a C compiler")
    assert build_native(tree) == tree / TARGET
    assert (tree / TARGET).exists()


def test_a_python_that_was_compiled_elsewhere(tree: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    needs(shutil.which("cc") is not None, "a C compiler")
    (tree / SOURCE).write_text("#include <Python.h>\n")  # The test above compiles the real sources.
    monkeypatch.delenv("CC", raising=False)
    monkeypatch.setitem(sysconfig.get_config_vars(), "CC", "their-compiler -pthread")
    assert build_native(tree) == tree / TARGET


def test_without_a_compiler(tree: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("CC", "/nonexistent/compiler")
    assert build_native(tree) is None
    assert "pure version" in capsys.readouterr().err


def test_a_source_that_does_not_compile(tree: Path, capsys: pytest.CaptureFixture[str]) -> None:
    needs(shutil.which("cc") is not None, "a C compiler")
    sources = sorted((tree / SOURCE).parent.iterdir())
    (tree / SOURCE).write_text("#error no\n")
    assert build_native(tree) is None
    assert "#error no" in capsys.readouterr().err
    assert sorted((tree / SOURCE).parent.iterdir()) == sources
