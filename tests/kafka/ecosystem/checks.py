"""Checks an application's committed output against its input: each result once and, where required, in order."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence

from tests.support.librdkafka import Read


def check_counts(records: Sequence[Read], words: Mapping[str, int]) -> None:
    """Every update is written: a word that occurs three times has the counts 1, 2 and 3."""
    counts: dict[str, list[int]] = defaultdict(list)
    for each in records:
        assert each.key is not None
        counts[each.key.decode()].append(int.from_bytes(each.value, "big"))
    check_sequences(counts, {word: range(1, count + 1) for word, count in words.items()})


def check_pairs(records: Sequence[Read], pairs: Counter[str]) -> None:
    found = Counter(each.value.decode() for each in records)
    missing, surplus = pairs - found, found - pairs
    assert not missing and not surplus, f"missing: {_some(missing)}; too much: {_some(surplus)}"


def check_numbers(records: Sequence[Read], numbers: Mapping[str, Sequence[int]]) -> None:
    """A record has the name of its counter, and the number."""
    found: dict[str, list[int]] = defaultdict(list)
    for each in records:
        name, number = each.value.decode().split()
        found[name].append(int(number))
    check_sequences(found, numbers)


def check_sequences(found: Mapping[str, Sequence[int]], expected: Mapping[str, Sequence[int]]) -> None:
    assert set(found) == set(expected)
    for name, sequence in expected.items():
        there = found[name]
        if list(sequence) != there:
            pairs = enumerate(zip(sequence, there, strict=False))
            place = next((place for place, (one, other) in pairs if one != other), min(len(sequence), len(there)))
            around = slice(max(0, place - 2), place + 3)
            wanted = f"{list(sequence[around])} of {len(sequence)}"
            raise AssertionError(f"{name}, from {around.start}: {there[around]} of {len(there)}, not {wanted}")


def _some(counted: Counter[str]) -> str:
    return f"{counted.total()}, such as {counted.most_common(3)}" if counted else "none"
