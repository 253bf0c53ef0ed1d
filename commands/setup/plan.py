"""Defines `Plan` and helpers for its steps. A plan is a list of steps that a setup command first prints and then
runs.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from client.errors import ClientError, UnreachableError
from commands.terminal.questions import confirm
from commands.terminal.rows import warn
from common.escaping import escape, escape_lines

POLL_S: Final = 0.2
FIRST_REPORT_S: Final = 5.0
REPORT_S: Final = 30.0
WAIT_S: Final = 120.0


class SetupError(ClientError):
    """A check or a step has failed. The message says what to do."""


class Step(NamedTuple):
    text: str
    run: Callable[[], object]
    details: Sequence[str]


class Plan:
    def __init__(self) -> None:
        self.steps: list[Step] = []
        self.question: str | None = None
        """The question that the user must confirm before the plan runs, or None."""
        self.after_failure: Callable[[], object] = lambda: None
        """The function to call if a step fails or is interrupted."""
        self.after_success: Callable[[], object] = lambda: None
        self.has_reminded = False

    def ask(self, question: str) -> None:
        """Adds a question to the plan's confirmation prompt. One answer confirms all questions."""
        self.question = question if self.question is None else f"{self.question} {question}"

    def add(self, text: str, run: Callable[[], object], details: Sequence[str] = ()) -> None:
        self.steps.append(Step(text, run, details))

    def remind(self, lines: Sequence[str]) -> None:
        """Prints a reminder to the user while a step of the plan runs.

        Also sets `has_reminded`, so that the command's final summary can repeat the reminder.
        """
        self.has_reminded = True
        say(*(f"      {line}" for line in lines))

    def execute(self, *, is_dry_run: bool, is_confirmed: bool = False) -> bool:
        """Prints the plan, asks for confirmation if needed, and runs the steps. Returns False for a dry run."""
        say("Plan:")
        for number, step in enumerate(self.steps, 1):
            say(f"{number:>3}. {escape(step.text)}", *(f"       {escape(each)}" for each in step.details))
        if is_dry_run:
            if self.question is not None:
                say("", f"It would ask: {self.question}")
            say("", "The checks have passed. Nothing was changed, because of --dry-run.")
            return False
        if self.question is not None:
            confirm(self.question, is_confirmed)
        say("")
        try:
            self._run_steps()
        except BaseException:
            try:
                self.after_failure()
            except (ClientError, OSError) as error:
                warn(str(error))
            raise
        self.after_success()
        say("")
        return True

    def _run_steps(self) -> None:
        for number, step in enumerate(self.steps, 1):
            say(f"[{number}/{len(self.steps)}] {escape(step.text)}")
            try:
                step.run()
            except KeyboardInterrupt:
                warn(f"step {number} was interrupted. Run the same command again: it continues")
                raise
            except (ClientError, OSError) as error:
                raise SetupError(
                    f"{error}\nStep {number} has failed. Remove the cause and run the same command again: it continues."
                ) from error


def say(*lines: str) -> None:
    print(escape_lines("\n".join(lines)), flush=True)


def wait_until_clear(
    find_obstacle: Callable[[], str | None],
    timeout_s: float | None = WAIT_S,
    read_progress: Callable[[], int] = lambda: 0,
) -> None:
    """Calls `find_obstacle` repeatedly until it returns None. Any other result is a reason to keep waiting, and is
    printed if the wait is long.

    Raises SetupError after `timeout_s`. The timeout starts over whenever `read_progress` returns a higher number.
    """
    begun_s = progress_s = time.monotonic()
    progress = read_progress()
    report_s = begun_s + FIRST_REPORT_S
    while True:
        try:
            obstacle = find_obstacle()
        except UnreachableError as error:
            obstacle = str(error)
        if obstacle is None:
            return
        now_s = time.monotonic()
        if (latest := read_progress()) > progress:
            progress, progress_s = latest, now_s
        if timeout_s is not None and now_s - progress_s > timeout_s:
            raise SetupError(f"after {timeout_s:g} s{' without progress' if progress else ''}: {obstacle}")
        if now_s >= report_s:
            say(f"      waiting: {obstacle}")
            report_s = now_s + REPORT_S
        time.sleep(POLL_S if now_s - begun_s < FIRST_REPORT_S else 5 * POLL_S)
