"""Marked text is still the same text."""

from __future__ import annotations

import re
from html import unescape

from hypothesis import given
from hypothesis import strategies as st

from gateway.console.markup import coloured, sentence, visible

TEXTS = st.text("{[\"\\:<>&'`%s i/1-true", max_size=30)


@given(TEXTS)
def test_colours_add_their_own_marks_only(text: str) -> None:
    bare = re.sub(r'<i class="[ksv]">|</i>', "", str(coloured(f"{{{text}")))
    assert "<" not in bare and unescape(bare) == f"{{{text}"


@given(TEXTS)
def test_commands_add_their_own_marks_only(text: str) -> None:
    bare = re.sub("</?code>", "`", str(sentence(text)))
    assert "<" not in bare and unescape(bare) == text


def test_names_strings_and_numbers_differ() -> None:
    assert re.findall('class="(.)"', coloured('{"a": "b", "c": [1, null], "cut')) == [*"kskvvs"]


def test_no_name_reverses_the_text_around_it() -> None:
    assert visible("a\u202eb\n") == r"a\u202eb\n"
