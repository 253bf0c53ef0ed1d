"""Ends a command after a number of changes. As a program, it takes that number and the command."""

import os
import sys

import pytest

from commands.main import main
from commands.setup import installation, plan

EXIT_CODE = 99


class Countdown:
    """Counts the steps of a plan and the files that it writes."""

    def __init__(self, monkeypatch, interrupt, changes_left=None):
        self.changes_left = changes_left
        self._interrupt = interrupt
        step = plan.Step
        monkeypatch.setattr(plan, "Step", lambda text, run, details: step(text, self._count(run), details))
        monkeypatch.setattr(installation, "rename_durably", self._count(installation.rename_durably))

    def _count(self, function):
        def counted(*arguments):
            function(*arguments)
            if self.changes_left is not None:
                self.changes_left -= 1
                if not self.changes_left:
                    self._interrupt()

        return counted


if __name__ == "__main__":
    Countdown(pytest.MonkeyPatch(), lambda: os._exit(EXIT_CODE), int(sys.argv.pop(1)))
    sys.exit(main())
