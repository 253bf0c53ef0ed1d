"""Members of consumer groups subscribe to topics by RE2 expressions. `tests/kafka/oracle/groups` asks re2j itself."""

from __future__ import annotations

import pytest

from protocol.patterns.re2 import LENGTH_MAX, compile_re2
from protocol.patterns.syntax import PatternError


@pytest.mark.parametrize(
    ("pattern", "good", "bad"),
    [
        ("orders.*", "orders orders-eu", "order xorders"),
        (r"(?:orders|payments)\.(?P<region>eu|us)", "orders.eu payments.us", "orders.eu2 ordersxeu"),
        ("a|b*", "a b bb", "ab"),
        ("(?i)Orders-[k-s]", "orders-K ORDERS-s", "orders-t"),
        ("a(?i:b)c(?i)d(?-i)e", "aBcDe abcde", "aBCde abcdE"),
        ("(?i)ſK", "sk SK", "ſſ k"),
        (r"\Qa.*\E+", "a.* a.***", "ab a."),
        (r"[[:alpha:]-]+\d{2,}", "a-b12 c123", "a1 12"),
        (r"[^[:^digit:]_]", "1 9", "a _"),
        (r"[]a-]\x2d\x{2e}\137", "a-._ --._ ]-._", "b-._"),
        (r"\p{Lu}\pN\P{Greek}[\p{^L}]", "A1b- B2__", "a1b- A1bc"),
        (r"\p{Common}\p{Latin}\p{Han}*", "-a 1b", "aa"),
        (r"\borders\b.\B.\w*", "orders--a", "orders-a"),
        (r"a{,2}|{|x{2}", "a{,2} { xx", "aa x"),
        (r"^\Aa$\z", "a", "aa"),
        ("(?s-m:.)(?U)a+(?)", "aa -aaa", "a"),
    ],
)
def test_names_of_topics(pattern: str, good: str, bad: str) -> None:
    compiled = compile_re2(pattern)
    assert [name for name in f"{good} {bad}".split() if compiled.fullmatch(name)] == good.split()


@pytest.mark.parametrize(
    ("pattern", "cause"),
    [
        ("orders(", "missing closing )"),
        ("orders)", "unexpected )"),
        ("[a", "missing closing ]"),
        ("*", "missing argument to repetition operator"),
        ("a|*", "missing argument to repetition operator"),
        ("a**", "invalid nested repetition operator"),
        ("a++", "invalid nested repetition operator"),
        ("a{1001}", "invalid repeat count"),
        ("a{2,1}", "invalid repeat count"),
        ("[b-a]", "invalid character class range"),
        ("[[:letter:]]", "invalid character class range"),
        (r"\p{Letters}", "invalid character class range"),
        (r"\p", "invalid character class range"),
        ("a\\", "trailing backslash at end of expression"),
        (r"(a)\1", "invalid escape sequence"),
        (r"\Z", "invalid escape sequence"),
        (r"\x{110000}", "invalid escape sequence"),
        ("(?=a)", "invalid or unsupported Perl syntax"),
        ("(?<!a)", "invalid named capture"),
        ("(?<a>b)(?P<a>c)", "duplicate capture group name"),
        ("(" * 500, "groups are nested too deeply"),
        ("(a{1000}){1000}", "the pattern is too large"),
        ("a" * (LENGTH_MAX + 1), f"longer than {LENGTH_MAX} characters"),
    ],
)
def test_errors_name_the_cause(pattern: str, cause: str) -> None:
    with pytest.raises(PatternError) as caught:
        compile_re2(pattern)
    assert str(caught.value) == cause


def test_a_list_of_topics() -> None:
    names = [f"topic-{number}-of-many-with-a-long-name" for number in range(900)]
    compiled = compile_re2("|".join(names))
    assert all(map(compiled.fullmatch, names))
    assert not any(compiled.fullmatch(name[:-1]) for name in names)


def test_more_alternatives_add_little_work_for_each_character() -> None:
    def count_work(count: int) -> int:
        pattern = compile_re2(f".*({'|'.join(f'{number:03}_table' for number in range(count))})")
        assert pattern.size > count
        return sum(pattern.match_in_steps("production.orders"))

    assert count_work(1000) < 3 * count_work(10)


@pytest.mark.parametrize("form", ["a{%s}", "a{1,%s}"])
def test_a_count_of_thousands_of_digits_is_refused(form: str) -> None:
    with pytest.raises(PatternError, match="invalid repeat count"):
        compile_re2(form % ("9" * 5000))
