"""Estimates how much memory the matching of a regular expression can take.

The `regex` library can limit the time of a match, but not its memory.

A match uses memory for backtracking points: `regex` saves a point whenever it passes a group, alternative or
repetition. The number of points grows with the length of the text only if the pattern repeats a group. For example,
`[a-z]*` needs one point for any text, but `(a|b)*` needs three points per character.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

# A point takes up to about 100 bytes.
MAX_POINTS = 600_000
# A look-around may scan the rest of the text at each character. This many points allows that only for short texts.
_LOOPING_LOOKAROUND_POINTS = 1_000

_LOOKAROUNDS = ("(?=", "(?!", "(?<=", "(?<!")
_CAPTURES = re.compile(r"\(|\(\?P?<\w+>")
_WITHOUT_WIDTH = re.compile(r"[$^]|\\[AbBGKmMzZ]")
# The width of these escapes varies, so `regex` repeats them as it repeats groups.
_LIKE_GROUPS = re.compile(r"\\[1-9gLRX]")


class _Part(NamedTuple):
    points: int = 0
    # The minimum number of characters that it matches.
    width: int = 0
    # The points that its repetitions keep for each character.
    rate: float = 0


def longest_text(tokens: Sequence[re.Match[str]]) -> float:
    """Returns the maximum text length for which matching a regular expression stays within the memory limit.

    The limit is `MAX_POINTS` backtracking points. The result is infinity if the memory use does not grow with the
    text's length. `tokens` is the regular expression, as tokenized by `patterns.py`.
    """
    captures = sum(1 for each in tokens if each.lastgroup == "open" and _CAPTURES.fullmatch(each[0]))
    groups: list[tuple[str, list[list[_Part]]]] = [("", [[]])]
    for token in tokens:
        branches = groups[-1][1]
        if token.lastgroup == "open":
            groups.append((token[0], [[]]))
        elif token.lastgroup == "close" and len(groups) > 1:
            closed = _group(*groups.pop(), captures)
            groups[-1][1][-1].append(closed)
        elif token[0] == "|":
            branches.append([])
        elif token.lastgroup in ("least", "repeat") and branches[-1]:
            branches[-1][-1] = _repeat(branches[-1][-1], token, captures)
        elif _LIKE_GROUPS.match(token[0]):
            branches[-1].append(_Part(points=1))
        else:
            branches[-1].append(_Part(width=0 if _WITHOUT_WIDTH.fullmatch(token[0]) else 1))
    rate = _group(*groups[0], captures).rate
    return MAX_POINTS / rate if rate else float("inf")


def _group(opening: str, branches: list[list[_Part]], captures: int) -> _Part:
    points = len(branches) + sum(each.points for one in branches for each in one)
    if _CAPTURES.fullmatch(opening):
        points += 1
    rate = sum(each.rate for one in branches for each in one)
    # Look-arounds and atomic groups keep a copy of all captures.
    if opening in _LOOKAROUNDS:
        return _Part((points + captures) * (_LOOPING_LOOKAROUND_POINTS if rate else 1), 0, rate)
    width = min(sum(each.width for each in one) for one in branches)
    return _Part(points + (captures if opening == "(?>" else 0), width, rate)


def _repeat(part: _Part, token: re.Match[str], captures: int) -> _Part:
    text = token[0]
    least = int(token["least"] or text.startswith("+"))
    # A possessive repetition is an atomic group.
    points = part.points * max(least, 1) + (captures + 1 if text[1:].endswith("+") else 0)
    if token["least"] and "," not in text:
        return _Part(points, part.width * least, part.rate)
    rate = 0 if text.startswith("?") else min(part.points, MAX_POINTS) / max(part.width, 1)
    return _Part(points + 1, part.width * least, part.rate + rate)
