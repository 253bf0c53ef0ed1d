"""The rule of `produce`, `consume`, `sql` and `group export`: exit code 0 means the whole, right result.

A script does not read warnings. So a command that knows that its result is incomplete or wrong, and cannot give the
right one, passes the problem to `ResultRule.reject`. CONTRIBUTING.md says which problems remain plain warnings.
"""

from __future__ import annotations

import argparse
import re
from typing import Final, NamedTuple

from client.errors import ClientError
from commands.terminal.rows import warn
from common.escaping import escape

ALLOW_PARTIAL: Final = "--allow-partial"
FORCE: Final = "--force"
_ENDS_IN_VALUE: Final = re.compile(r" --?[A-Za-z][\w-]* \S+$")


class WrongResultError(ClientError):
    """The command's result is known to be incomplete or wrong, and the user has not accepted that."""


class ResultRule(NamedTuple):
    """Decides whether an incomplete or wrong result is an error or a warning."""

    option: str = ALLOW_PARTIAL
    """The option with which the user accepts such a result."""
    is_accepted: bool = False

    def reject(self, *problems: str, remedy: str = "", is_written: bool = False) -> None:
        """Raises WrongResultError, or prints each problem as a warning if the user has accepted such a result.

        Does nothing if there are no problems. `remedy` says how to get the right result, and is shown only in the
        error. Each text is one line without a final period, and is escaped here. `is_written` means that the command
        has written everything, so the error must not suggest running it again.
        """
        if self.is_accepted:
            warn(*problems)
        elif problems:
            lines = [_end_sentence(escape(each)) for each in (*problems, remedy) if each]
            if is_written:
                lines.append(f"With other input, {self.option} accepts such a result.")
            else:
                lines.append(f"To accept this result, add {self.option}.")
            raise WrongResultError("\n".join(lines))


def _end_sentence(text: str) -> str:
    """Adds a period, unless the user would copy it as part of an option's value."""
    return text if _ENDS_IN_VALUE.search(text) else f"{text}."


def add_allow_partial(parser: argparse.ArgumentParser, text: str) -> None:
    """Adds --allow-partial to a command that reads, with the help `text`. This sets `options.result_rule`."""
    _add_option(parser, ALLOW_PARTIAL, text)


def add_force(parser: argparse.ArgumentParser, text: str) -> None:
    """Adds --force to a command that writes, with the help `text`. This sets `options.result_rule`."""
    _add_option(parser, FORCE, text)


def _add_option(parser: argparse.ArgumentParser, option: str, text: str) -> None:
    parser.add_argument(
        option,
        dest="result_rule",
        action="store_const",
        const=ResultRule(option, is_accepted=True),
        default=ResultRule(option),
        help=text,
    )
