"""Kafka's `kafka-acls.sh` and ours, each on a node with an authorizer of its own: they print the same, and leave the
same ACLs behind."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from config.authorizer import STANDARD
from tests.support.kafka_tools import kafka_tools
from tests.support.node import ROOT, running_node
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.long

COMMAND = "org.apache.kafka.tools.AclCommand"
LINES = """
--list
--add --allow-principal User:alice --operation Read --topic letters
--add --allow-principal User:alice --operation Read --topic letters
--add --allow-principal User:alice --allow-principal User:bob --allow-host 10.0.0.1 --operation All --cluster
--add --deny-principal User:bob --operation describeconfigs --topic let --resource-pattern-type prefixed
--add --allow-principal User:carol --producer --idempotent --topic letters --transactional-id x
--add --allow-principal User:carol --producer --consumer --topic both --group both
--add --allow-principal User:dave --operation CreateTokens --user-principal User:erin
--add --allow-principal User:alice --operation ClusterAction --topic letters
--add --allow-principal User:alice --operation Read --topic letters --resource-pattern-type match
--list
--list --topic letters --resource-pattern-type match
--list --topic letters --resource-pattern-type any --principal User:alice
--remove --topic letters --force
--remove --topic let --resource-pattern-type prefixed --force
--list
""".strip().splitlines()
ENDED = "Error while executing ACL command: exit 1"
SETTINGS = {"authorizer.class.name": STANDARD, "super.users": "User:ANONYMOUS"}


def lines(text: str) -> list[str]:
    """Exactly, where there is but one of each kind."""
    return sorted(line.strip() for line in text.splitlines()) if text.count("\t") > 1 else text.splitlines()


def test_kafka_acls_and_our_command_print_the_same(tmp_path: Path) -> None:
    with (
        running_node(tmp_path / "theirs", SETTINGS) as theirs,
        running_node(tmp_path / "mine", SETTINGS) as mine,
        kafka_tools() as tools,
    ):
        for line in LINES:
            told = tools.run(COMMAND, ["--bootstrap-server", theirs.bootstrap, *line.split()])
            words = [sys.executable, "-m", "barnabas", "kafka-acls", "--bootstrap-server", mine.bootstrap]
            done = subprocess.run(
                [*words, *line.split()], capture_output=True, cwd=ROOT, timeout=DEADLINE_S, check=False
            )
            assert done.returncode == told.code, line
            if ENDED not in told.out:  # which it prints where it would end the process, and cannot here
                # The tool keeps its lines in sets, and prints them in an order that changes from run to run.
                assert lines(done.stdout.decode()) == lines(told.out), line
