"""Runs the programs of docs/develop/clients.md, and provokes the errors that docs/fix/troubleshooting.md quotes."""

import pytest

from tests.features.guide.programs import LIBRARIES, RECEIVED, install, quoted_errors
from tests.features.guide.shell import Shell
from tests.support.kafka_commands import Commands
from tests.support.manual import blocks
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


@pytest.fixture
def open_shell(node, tmp_path, unique):
    shell = Shell(
        tmp_path,
        {"localhost:9092": node.bootstrap, "shop.": f"{unique('shop')}."},
        BARNABAS_BOOTSTRAP_SERVER=node.bootstrap,
    )
    shell.run(blocks("develop/clients", "Without a password", "sh")[0])
    return shell


@pytest.mark.parametrize("title", LIBRARIES)
def test_without_a_password(open_shell, node, title):
    line, _ = install(open_shell, title)
    run = Commands(node.bootstrap)
    with open_shell.running(line) as wait_for:
        wait_for(lambda output: RECEIVED in output)
        export = open_shell.adapt("group export shop.billing")
        wait_until(lambda: sum(row["offset"] for row in run.rows(export)) == 1, "the commit")
    run.text(open_shell.adapt("config set topic shop.orders max.message.bytes=10"))
    open_shell.expect(line, *quoted_errors("A record is too large", title))
