"""Runs the example with ACLs of docs/develop/testing.md."""

import pytest

from tests.features.guide.shell import Shell
from tests.support.manual import section

pytestmark = pytest.mark.extended


def test_a_test_runs_under_the_acls_of_a_generated_client(tmp_path):
    shell = Shell(tmp_path, {})
    shell.save_files(section("develop/testing", "Under production's ACLs"))
    assert "1 passed" in shell.run("python -m pytest test_acls.py").stdout
