"""The examples in help texts work as written, in order, on a new node."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from commands.client import COMMANDS
from commands.examples import examples
from tests.support.node import ROOT, running_node
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.long

ELSEWHERE = (
    *(
        "acl",
        "backup",
        "cluster add-controller",
        "cluster can-stop",
        "cluster decommission",
        "cluster grow",
        "cluster reassign",
        "cluster remove-controller",
        "cluster unregister",
        "top\n",
        "console\n",
        "profile",
        "registry",
        "rest",
    ),
    *("group delete", "group import", "group replay", "group seek", "schema delete", "topic delete", "user"),
    *("explain transaction", "txn abort", "txn describe", "schema copy", "topic replay"),
)
"""These need an authorizer, a backup, other nodes, an interactive user, dead letters, or a transaction; or
they change the profiles of the user."""


def test_examples_work_one_after_the_other(tmp_path: Path) -> None:
    lines = [line for line in examples("") if line.split()[0] in COMMANDS and not f"{line}\n".startswith(ELSEWHERE)]
    assert lines[0].startswith("topic create") and len(lines) > 30
    assert not [line for line in lines if re.search(r"\b(s3|gs|az)://", line)], "it would ask a cloud for credentials"
    (port,) = free_ports(1)
    (tmp_path / "invoice.avsc").write_text('{"type":"record","name":"I","fields":[{"name":"total","type":"int"}]}')
    with running_node(tmp_path / "node", {"gateway.registry.port": str(port)}) as node:
        environ = {"BARNABAS_BOOTSTRAP_SERVER": node.bootstrap, "PYTHONPATH": str(ROOT), "PATH": "/usr/bin:/bin"}
        environ["BARNABAS_SCHEMA_REGISTRY"] = f"http://127.0.0.1:{port}"
        environ["BARNABAS_PROFILE"] = "none"
        for line in lines:
            answer = " --yes" if line.startswith("topic trim") else ""  # It asks if there are records to delete.
            done = subprocess.run(
                ["sh", "-c", f"{sys.executable} -m barnabas {line}{answer}"],
                env=environ,
                cwd=tmp_path,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=DEADLINE_S,
            )
            assert done.returncode == 0, f"{line}: {done.stderr}"
