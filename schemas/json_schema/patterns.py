"""Runs untrusted regular expressions within limits.

A pattern's size is checked before it is compiled. Time and memory are limited during matching.

The console searches with RE2, which needs no such limits. But RE2 has no look-around, which schemas use for rules such
as `^(?!test-)` and `(?=.*[0-9])`, and RE2 has no wheel for Alpine. So schemas use the `regex` library.
"""

from __future__ import annotations

import re
import time
from typing import Any

from schemas.errors import shown
from schemas.json_schema.backtracking import longest_text
from schemas.limits import Budget, LimitExceededError

# For all patterns of a schema. `regex` writes out `x{1000}`, so a repeated part counts as often as it is repeated.
MAX_PATTERN_PARTS = 100_000
# For all matches of one validation or comparison.
MAX_MATCH_SECONDS = 1.0

_TOKEN = re.compile(
    r"""(?P<set>\[\^?+\]?+(?:\[:\^?\w++:\]|\\.|[^\]\\])*+\]?)
      | (?P<open>\((?!\?) | \(\?(?:[:=!>]|<[=!]|P?<\w+>|P=|[imsu-]++(?::|(?=\)))))
      | (?P<foreign>\(\?.?)
      | (?P<close>\))
      | \{(?P<least>\d{1,20}+)(?:,\d*+)?\}[?+]?
      | (?P<repeat>[*+?][?+]?)
      | \\[pPNx]\{[\w =^-]*+\} | \\. | .""",
    re.VERBOSE | re.DOTALL,
)
# In JavaScript and Java, these classes are ASCII.
_CLASSES = {r"\d": "[0-9]", r"\D": "[^0-9]", r"\w": "[A-Za-z0-9_]", r"\W": "[^A-Za-z0-9_]"}
# In JavaScript, any other brace is a character. `regex` would take `{,5}` and `{e<=1}` for repetitions.
_CLASSES["{"] = r"\{"
_IN_SETS = {r"\d": "0-9", r"\w": "A-Za-z0-9_"}


def pattern_budget() -> Budget:
    return Budget(MAX_PATTERN_PARTS, f"The patterns have more than the limit of {MAX_PATTERN_PARTS:,} parts.")


class Pattern:
    def __init__(self, text: str, budget: Budget) -> None:
        """Compiles a JSON Schema pattern, charging its size to `budget`.

        Raises ValueError if the pattern is invalid.
        """
        import regex

        self.text = text
        budget.spend(len(text))
        tokens = list(_TOKEN.finditer(text))
        try:
            self.compiled: Any = regex.compile(_translate(tokens, budget), cache_pattern=False)
        except (regex.error, OverflowError, KeyError) as error:
            raise ValueError(getattr(error, "msg", "it cannot be compiled")) from None
        self.longest_text = longest_text(tokens)


def _translate(tokens: list[re.Match[str]], budget: Budget) -> str:
    """Translates a tokenized JSON Schema pattern into the syntax of the `regex` library.

    Repetitions such as `a{1000}` are charged to `budget`, which limits the size of patterns.
    """
    pieces = []
    groups = [0]
    last = 0
    for token in tokens:
        piece = token[0]
        if token.lastgroup == "foreign":
            raise ValueError(f"JSON Schema has no groups that begin with {shown(piece)}")
        if token.lastgroup == "open":
            groups.append(1)
        elif token.lastgroup == "close" and len(groups) > 1:
            last = groups.pop()
            groups[-1] += last
        elif token.lastgroup == "least" or piece.startswith("+"):
            # The repetitions that must be there, and one more for all others.
            more = last * int(token["least"] or 1)
            budget.spend(more)
            groups[-1] += more
            last += more
        else:
            last = 1
            groups[-1] += 1
        if token.lastgroup == "set":
            piece = re.sub(r"\\.", lambda escape: _IN_SETS.get(escape[0], escape[0]), piece)
        pieces.append(_CLASSES.get(piece, piece))
    return "".join(pieces)


class Matcher:
    """Matches patterns against strings, with one CPU time limit for all matches of a validation or comparison."""

    def __init__(self) -> None:
        self._seconds_left = MAX_MATCH_SECONDS

    def finds(self, pattern: Pattern, text: str) -> bool:
        if len(text) > pattern.longest_text:
            raise LimitExceededError(
                f"The pattern {shown(pattern.text)} repeats a group, so it has a limit of "
                f"{int(pattern.longest_text):,} characters, and the string has {len(text):,}."
            )
        start = time.thread_time()
        try:
            if self._seconds_left > 0:
                return pattern.compiled.search(text, timeout=self._seconds_left, concurrent=True) is not None
        except TimeoutError, MemoryError:
            pass
        finally:
            self._seconds_left -= time.thread_time() - start
        raise LimitExceededError(
            f"The pattern {shown(pattern.text)} takes more than the limit of {MAX_MATCH_SECONDS:g} second."
        )
