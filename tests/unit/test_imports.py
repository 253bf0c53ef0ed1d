"""Any module can be imported first. In a cycle of imports that depends on where the cycle is entered."""

import ast
from graphlib import TopologicalSorter

import pytest

from barnabas.__main__ import PACKAGES
from tests.support.node import ROOT

pytestmark = pytest.mark.extended


def imports_of(packages, statements):
    files = {
        ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path
        for package in packages
        for path in (ROOT / package).rglob("*.py")
    }
    return {
        module: {
            f"{node.module}.{each.name}" if f"{node.module}.{each.name}" in files else node.module
            for node in statements(ast.parse(path.read_text()))
            if isinstance(node, ast.ImportFrom)
            for each in node.names
        }
        for module, path in files.items()
    }


def test_no_modules_import_each_other_at_the_top():
    imports = imports_of(PACKAGES, ast.iter_child_nodes)
    assert len(imports) > 1000
    TopologicalSorter(imports).prepare()  # Raises CycleError, which names the modules.


def test_replication_has_no_cycle_even_for_types_or_inside_functions():
    imports = imports_of(["broker/replication"], ast.walk)
    assert "broker.replication.host" in imports["broker.replication.replica"]
    TopologicalSorter(imports).prepare()
