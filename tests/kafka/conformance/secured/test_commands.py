"""`kafka-acls`, and `kafka-configs` for users, clients and addresses, print the same as Apache Kafka's tools."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.kafka.conformance.secured.access_matrix import SecuredBrokers
from tests.kafka.conformance.secured.secured_listeners import ADMIN, FRONT, SecuredBroker
from tests.support.kafka_tools import shared_tools
from tests.support.node import ROOT
from tests.support.waiting import DEADLINE_S

ACLS, CONFIGS = "org.apache.kafka.tools.AclCommand", "org.apache.kafka.tools.ConfigCommand"
NAMES = {ACLS: "kafka-acls", CONFIGS: "kafka-configs"}

LINES = {
    ACLS: """
        --add --allow-principal User:ann --operation Read --operation describe --topic letters --topic cards
        --add --allow-principal User:ann --operation Read --topic letters
        --add --allow-principal User:ann --producer --topic letters --transactional-id x
        --add --allow-principal User:ann --allow-principal User:ben --consumer --topic letters --group readers
        --add --deny-principal User:eve --deny-host 10.0.0.1 --operation All --cluster
        --add --allow-principal User:ann --operation Write --topic let --resource-pattern-type prefixed
        --add --allow-principal User:ann --operation CreateTokens --user-principal User:ben
        --list --topic letters
        --list --topic letters --resource-pattern-type match
        --list --group readers --principal User:ben
        --list --topic nobody.knows
        --remove --allow-principal User:ann --operation Read --topic letters --force
        --remove --topic cards --force
        --list --topic cards
        --list --topic letters
        --add --allow-principal User:ann --operation CreateTokens --topic letters
        --add --topic letters
        --add --allow-principal User:ann
        --add --allow-principal User:ann --topic letters --resource-pattern-type any
        --list --add
        --list --producer
        --consumer --add --allow-principal User:ann --topic letters
        """,
    CONFIGS: """
        --alter --entity-type users --entity-name ann --add-config SCRAM-SHA-512=[iterations=8192,password=secret]
        --alter --user ann --add-config SCRAM-SHA-256=[password=secret]
        --describe --user ann
        --alter --user ann --delete-config SCRAM-SHA-256
        --describe --entity-type users --entity-name ann
        --describe --user nobody-knows
        --alter --user ann --add-config producer_byte_rate=1048576,consumer_byte_rate=20000000
        --alter --user ann --client c --add-config request_percentage=12.5
        --alter --user-defaults --add-config consumer_byte_rate=0.5
        --alter --ip 10.0.0.1 --add-config connection_creation_rate=5
        --describe --user ann
        --describe --user ann --client c
        --describe --user-defaults
        --describe --ip 10.0.0.1
        --alter --user ann --delete-config producer_byte_rate,consumer_byte_rate
        --alter --user-defaults --delete-config consumer_byte_rate
        --describe --user ann
        --alter --user ann --add-config no.such.key=1
        --alter --user ann --add-config SCRAM-SHA-512=[iterations=10,password=secret]
        --alter --user ann --add-config SCRAM-SHA-512=[password=]
        --alter --user-defaults --add-config SCRAM-SHA-512=[password=secret]
        """,
}


def properties(secured_broker: SecuredBroker, directory: Path) -> Path:
    """Returns an administrator's properties."""
    file = directory / "admin.properties"
    settings = {
        "security.protocol": "SSL",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": secured_broker.authority.directory / f"{ADMIN}.pem",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": secured_broker.authority.file,
    }
    file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return file


def told(text: str) -> list[str]:
    """Sorts the lines and the items within each line, because Apache Kafka prints them in hash order."""
    return sorted(" ".join(sorted(re.split(r",? ", line.strip()))) for line in text.splitlines())


@pytest.mark.long
@pytest.mark.parametrize("main", LINES, ids=NAMES.values())
def test_commands_print_the_same(main: str, secured_brokers: SecuredBrokers, tmp_path: Path) -> None:
    theirs, mine = (tmp_path / "theirs", tmp_path / "mine")
    for directory in (theirs, mine):
        directory.mkdir()
    at_kafka = [f"--bootstrap-server=127.0.0.1:{secured_brokers.kafka.ports[FRONT]}"]
    at_kafka += ["--command-config", str(properties(secured_brokers.kafka, theirs))]
    here = [f"--bootstrap-server=127.0.0.1:{secured_brokers.ours.ports[FRONT]}"]
    here += ["--command-config", str(properties(secured_brokers.ours, mine))]
    for line in LINES[main].strip().splitlines():
        expected = shared_tools().run(main, [*at_kafka, *line.split()])
        command = [sys.executable, "-m", "barnabas", NAMES[main], *here, *line.split()]
        printed = subprocess.run(command, capture_output=True, text=True, cwd=ROOT, timeout=DEADLINE_S, check=False)
        assert printed.returncode == expected.code, f"{line}\n{expected.text}\n{printed.stdout}{printed.stderr}"
        if expected.code == 0:  # our usage errors have their own wording
            assert told(printed.stdout) == told(expected.out), line
