"""Ctrl-C at moments that a test can name: the import of a module, and the middle of the work."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.support.node import ROOT

pytestmark = pytest.mark.extended

AT_IMPORT = """
import os, signal, sys

module = sys.argv.pop(1)

class Finder:
    def find_spec(self, name, path=None, target=None):
        if name == module:
            os.kill(os.getpid(), signal.SIGINT)

sys.meta_path.insert(0, Finder())
from barnabas.__main__ import main
sys.exit(main())
"""
AT_WORK = """
import os, signal
from common.interrupts import end_at_ctrl_c, cleanup_on_interrupt as cleanup
end_at_ctrl_c()
with cleanup(lambda: print("never")):
    pass
try:
    with cleanup(lambda: print("removed")), cleanup(lambda: 1 / 0), cleanup(lambda: print("stopped")):
        print("a line")
        os.kill(os.getpid(), signal.SIGINT)
finally:
    print("never")
"""


def run(code: str, *arguments: str) -> tuple[int, str, str]:
    done = subprocess.run(
        [sys.executable, "-c", code, *arguments], cwd=ROOT, capture_output=True, text=True, timeout=60
    )
    return done.returncode, done.stdout, done.stderr


@pytest.mark.parametrize("module", ["commands", "argparse", "msgspec", "client.client", "protocol.messages.metadata"])
@pytest.mark.parametrize("command", ["topic list", "consume orders", "kafka-topics --list --bootstrap-server"])
def test_ctrl_c_ends_a_command_while_it_is_imported(command: str, module: str) -> None:
    assert run(AT_IMPORT, module, *command.split(), "127.0.0.1:1") == (130, "", "")


@pytest.mark.parametrize("module", ["broker", "argparse", "config.properties", "broker.process.serve"])
def test_ctrl_c_ends_a_node_that_has_not_started(module: str) -> None:
    assert run(AT_IMPORT, module, "serve", "--data", "/dev/null/none") == (0, "", "")


def test_work_in_progress_is_cleaned_up_first() -> None:
    assert run(AT_WORK) == (130, "a line\nstopped\nremoved\n", "")
