from __future__ import annotations

import pytest

from common.listing import some_of


@pytest.mark.parametrize(
    ("names", "text"),
    [
        ([], ""),
        (["a"], "a"),
        ([1, 2, 3], "1, 2, 3"),
        ([1, 2, 3, 4], "1, 2, 3 and 1 more"),
        ("abcdef", "a, b, c and 3 more"),
    ],
)
def test_long_lists_are_cut_and_counted(names: list[object], text: str) -> None:
    assert some_of(names, 3) == text
