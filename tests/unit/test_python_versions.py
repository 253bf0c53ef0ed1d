"""Guards against two differences between Python versions that the other tests, which use one Python, cannot show."""

import ast

import pytest

from barnabas.__main__ import PACKAGES
from tests.support.launcher import ROOT
from tests.support.releases import OLDEST_PREVIOUS_PYTHON

RUN_BY_THE_PREVIOUS_RELEASE = ("commands/installer/downgrade_checks.py", "ops/helm/barnabas/files/*.py")
"""A rollback runs the first. Pods with the previous image get the chart's new scripts as soon as an upgrade begins."""


def test_the_python_of_the_previous_release_parses_the_files_that_it_runs():
    version = tuple(map(int, OLDEST_PREVIOUS_PYTHON.split(".")))
    for pattern in RUN_BY_THE_PREVIOUS_RELEASE:
        files = list(ROOT.glob(pattern))
        assert files, pattern
        for file in files:
            ast.parse(file.read_text(), file, feature_version=version)


SILENT_CHECKS = {"exists", "is_dir", "is_file", "is_symlink"}
MAY_USE_SILENT_CHECKS = {
    "common/packages.py": "the program's own files",
    "commands/fsck/permissions.py": "entries of os.scandir, which raise",
    "commands/node/serve.py": "the start then fails for the directory, and names the cause",
    "storage/block_devices.py": "sysfs, which a container may hide",
}


def uses_silent_check(source):
    def is_silent(node):
        if isinstance(node, ast.Call):
            return not node.args and isinstance(node.func, ast.Attribute) and node.func.attr in SILENT_CHECKS
        return isinstance(node, ast.Attribute) and node.attr in SILENT_CHECKS and ast.unparse(node.value) == "Path"

    return any(f".{each}" in source for each in SILENT_CHECKS) and any(map(is_silent, ast.walk(ast.parse(source))))


@pytest.mark.parametrize(
    ("wrong", "right"),
    [("key.exists()", "files.exists(key)"), ("filter(Path.is_dir, paths)", "filter(is_directory, paths)")],
)
def test_silent_checks_are_found(wrong, right):
    assert uses_silent_check(wrong) and not uses_silent_check(right)


def test_a_path_that_cannot_be_examined_is_not_taken_for_a_missing_one():
    """Since Python 3.14, `Path.exists` and its relatives return False for every error. Use `common.paths`."""
    files = [file for package in PACKAGES for file in (ROOT / package).rglob("*.py")]
    found = {str(file.relative_to(ROOT)) for file in files if uses_silent_check(file.read_text())}
    assert found == MAY_USE_SILENT_CHECKS.keys()
