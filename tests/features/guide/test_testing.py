"""Runs the example with ACLs of docs/develop/testing.md."""

import pytest
import yaml

from commands.setup.client_acls import RequestedAccess, choose_rules, describe_rules
from tests.features.guide.shell import Shell
from tests.support.manual import section

pytestmark = pytest.mark.extended


def test_a_test_runs_under_the_acls_of_a_generated_client(tmp_path):
    shell = Shell(tmp_path, {})
    shell.save_files(section("develop/testing", "Under production's ACLs"))
    documented = [each["allow"] for each in yaml.safe_load((tmp_path / "cluster.yaml").read_text())["acls"]]
    generated = describe_rules(choose_rules("shop", set(), RequestedAccess(), is_new=True))
    assert sorted(each.replace("User:shop", "allow") for each in documented) == generated
    assert "2 passed" in shell.run("python -m pytest test_acls.py").stdout
