"""Patterns of operators' rules. The expected results are those of java.util.regex."""

import pytest

from protocol.patterns.java_translation import compile_java_pattern
from protocol.patterns.syntax import PatternError

MATCHES = [
    (r"(\p{Alnum}+)\P{Alnum}(\p{Punct})", "aB1 !", ("aB1", "!")),
    (r"([\p{Lower}\d.-]+)", "a-1.b", ("a-1.b",)),
    (r"([\w-.]+)", "a-1.b", ("a-1.b",)),
    (r"[\w-.]+", "a,b", None),
    (r"\w+", "jörg", None),
    (r"\d", "٣", None),
    (r"a\sb", "a\xa0b", None),
    (r"a\hb", "a\u3000b", ()),
    (r"[a-c[x-z]]+", "axe", None),
    (r"[a-c[x-z]]+", "axb", ()),
    (r"[[:alpha:]]", "b", None),
    (r"[]a]+", "]a", ()),
    (r"[(?<x]+", "P", None),
    (r"\Qa.b\E+", "a.bb", ()),
    (r"\Qa.b\E", "axb", None),
    (r"^(?i)cn=(a)|ou=(b)", "OU=B", (None, "B")),
    (r"((?i)a)b", "AB", None),
    (r"(?i:a(?-i)b)c", "Abc", ()),
    (r"(?i)[^a]", "A", None),
    (r"(?i)ö", "Ö", None),
    (r"a.b", "a\u2028b", None),
    (r"(?s)a.b", "a\nb", ()),
    (r"(?<who>a+)-\k<who>-\1", "aa-aa-aa", ("aa",)),
    (r"(?!root\b)(\w+?)(?<=e)\z", "alice", ("alice",)),
    (r"(?!root\b)(\w+)", "root", None),
    (r"a++a", "aa", None),
    (r"(?>a{1,2})(a{2,})", "aaaa", ("aa",)),
]


@pytest.mark.parametrize(("pattern", "text", "groups"), MATCHES)
def test_a_pattern_matches_as_in_java(pattern, text, groups):
    found = compile_java_pattern(pattern).fullmatch(text)
    assert (found and found.groups()) == groups


@pytest.mark.parametrize(
    "pattern",
    [
        *(r"[a-z&&[^x]]", r"\p{L}", r"\p{IsLatin}", r"(?U)\w", r"(?x)a b", r"(?iu)ö", r"\R", r"\v", r"(a)\11"),
        *(r"(?P<who>a)", r"(?#note)", r"a{,2}", r"(a)(?(1)b)", "(", ")", "[a", "*", "a{99999999999}", "(" * 5000),
    ],
    ids=lambda pattern: pattern[:20],
)
def test_other_syntax_is_refused(pattern):
    with pytest.raises(PatternError):
        compile_java_pattern(pattern)
