"""Clients' regular expressions match like Python's engine, but never have its worst-case run time."""

from __future__ import annotations

import random
import re

import pytest

from protocol.patterns.pattern import PATTERN_LENGTH_MAX, compile_pattern
from protocol.patterns.syntax import PatternError

SAME = [
    "abc",
    "a.c",
    "a*b+c?",
    "(ab|cd)*e",
    "a{2}b{1,}c{0,3}",
    "[a-c]+[^a-c]",
    "[-a]|[a-]",
    r"[\d_]+\w*\s?\S",
    r"\D\W",
    "(?:a|b)??c",
    "^a(b|$)",
    "(a|)(b|)c",
    "|a",
    "ab|abc|a|ac*|ab+d|b",
    "(ab|a(b|c)d|a$|abe?)*",
    "",
    "(a*)*b",
    "((a|b)*c|a)+",
    r"\.\*\\",
    r"\x61c",
    "[]a]",
]


@pytest.mark.parametrize("pattern", SAME)
def test_matches_equal_those_of_another_engine(pattern: str) -> None:
    ours, theirs = compile_pattern(pattern), re.compile(pattern, re.ASCII)
    chance = random.Random(pattern)
    texts = ["", *("".join(chance.choices("abcde_1-. \\*", k=chance.randrange(1, 7))) for _ in range(3_000))]
    for text in texts:
        assert ours.fullmatch(text) == (theirs.fullmatch(text) is not None), text


@pytest.mark.parametrize(
    ("pattern", "good", "bad"),
    [
        (r"\Qa.b*\E+", ["a.b*", "a.b***"], ["aab*", "a.b"]),
        (r"\Qa.b", ["a.b"], ["acb"]),
        (r"\p{Alpha}+\P{Digit}", ["ab-"], ["ab1", "1-"]),
        (r"\u0041\x42\t", ["AB\t"], ["AB"]),
        ("(?<name>a)b", ["ab"], ["b"]),
        ("[a[^b]]", ["a", "c"], ["b"]),
        (r"[^\W_]+", ["aZ9"], ["_", "-"]),
        ("a.", ["ab"], ["a\n", "a\r", "a\u2028"]),
        (r"\Aa\z", ["a"], ["b"]),
        ("ü+", ["üü"], ["u"]),
        ("a*?b+?", ["aab", "b"], ["a"]),
    ],
)
def test_java_specific_syntax(pattern: str, good: list[str], bad: list[str]) -> None:
    compiled = compile_pattern(pattern)
    assert all(map(compiled.fullmatch, good)) and not any(map(compiled.fullmatch, bad))


@pytest.mark.parametrize(
    "pattern",
    [
        "(",
        ")",
        "a)",
        "[a",
        "[",
        "*a",
        "a{",
        "a{2,1}",
        "a{x}",
        "a{9999999}",
        "a++",
        "(?=a)",
        "(?<=a)",
        "(?<!a)",
        "(?i)a",
        r"(a)\1",
        r"\b",
        r"\p{IsGreek}",
        r"\p",
        r"\xg1",
        r"\u12",
        "\\",
        "[b-a]",
        "[a&&b]",
        r"[a-\w]",
        "[]",
        "(" * 500,
        "(?<name",
        "((((a{100}){100}){100}){100}){100}",
        "a" * (PATTERN_LENGTH_MAX + 1),
    ],
)
def test_invalid_or_unsupported_patterns_are_refused(pattern: str) -> None:
    with pytest.raises(PatternError):
        compile_pattern(pattern)


@pytest.mark.parametrize("pattern", ["(a+)+b", "(a|aa)+b", "(a*)*b", "(.*a){12}b", "a?" * 60 + "a" * 60])
def test_patterns_with_catastrophic_backtracking_finish(pattern: str) -> None:
    assert not compile_pattern(pattern).fullmatch("a" * 5_000 + "c")


def test_the_cache_is_bounded() -> None:
    compiled = compile_pattern(".*[^x]...")
    text = "".join(chr(0x100 + number) for number in range(5_000))
    assert compiled.fullmatch(text)
    assert len(compiled._known) <= 1000
