"""Any module can be imported first. In a cycle of imports that depends on where the cycle is entered."""

import ast
from graphlib import TopologicalSorter

import pytest

from barnabas.__main__ import PACKAGES
from tests.support.node import ROOT

pytestmark = pytest.mark.extended


def test_no_modules_import_each_other_at_the_top():
    files = {
        ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path
        for package in PACKAGES
        for path in (ROOT / package).rglob("*.py")
    }
    imports = {
        module: {
            f"{node.module}.{each.name}" if f"{node.module}.{each.name}" in files else node.module
            for node in ast.parse(path.read_text()).body
            if isinstance(node, ast.ImportFrom)
            for each in node.names
        }
        for module, path in files.items()
    }
    assert len(imports) > 1000
    TopologicalSorter(imports).prepare()  # Raises CycleError, which names the modules.
