"""Random patterns match the same names as with re2j, which Apache Kafka uses, or are rejected for the same reason."""

from __future__ import annotations

import random
from base64 import b64encode

import pytest

from protocol.patterns.re2 import compile_re2
from protocol.patterns.syntax import PatternError
from tests.support.kafka_tools import run_java

pytestmark = pytest.mark.extended

PATTERNS = 20_000
_PIECES = r"""
a b K s Z 0 7 - _ . é ſ , : {b } ] a b A B ( ) ( ) [ ] [^ [ ] | | * + ? ^ $ * *? +? ?? .* .+ && a-b 0-9 b-a
(?: (?i) (?i: (?-i) (?is-m: (?U) (? (?= (?<! (?P<x> (?<x> (?<y> (?< (?) {2} {1,} {0,2} {2,1} {1001} {,3}b {01}b {2}?
\ \\ \. \_ \- \Q \E \d \D \w \W \s \S \b \B \A \z \Z \C \n \t \h \1 \8 \x61 \x{62} \x{110000} \x{} \xg \101 \0 \60
[:alpha:] [:^digit:] [:word:] [:nothing:] [: :] [[:upper:]] [^[:lower:]] [a-z0-9._-]+ \p \p{L \p{Foo} \pL \PL \pN
\p{Lu} \P{^Lu} \p{Greek} \P{Han} \p{Latin} \p{Common} \p{Any} \p{Pd} \p{^P}
"""
_NAMES = "a b ab ba aa aaa k K s S A B Z 0 7 - _ . a.b a-b a_b ab0"


def test_random_patterns_match_as_in_re2j() -> None:
    chance = random.Random(2)
    pieces = _PIECES.split()
    patterns = ["".join(chance.choices(pieces, k=chance.randint(1, 7))) for _ in range(PATTERNS)]
    names = [*_NAMES.split(), *("".join(chance.choices("abkS07-_.", k=4)) for _ in range(40))]
    lines = [" ".join([b64encode(pattern.encode()).decode(), *names]) for pattern in patterns]
    answers = run_java("PatternOracle", stdin="\n".join(lines).encode() + b"\n").splitlines()
    for pattern, answer in zip(patterns, answers, strict=True):
        try:
            compiled = compile_re2(pattern)
        except PatternError as error:
            assert str(error) == answer.replace("regexp/syntax: internal error", "unexpected )"), pattern
        else:
            assert "".join(str(int(compiled.fullmatch(name))) for name in names) == answer, pattern
    assert sum(not answer.strip("01") for answer in answers) > PATTERNS / 10
