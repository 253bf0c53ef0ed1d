"""Apache Kafka's assignors give the same partitions to the same members, in thousands of random groups."""

from __future__ import annotations

import pytest

from tests.kafka.oracle.groups.kafka_assignors import kafkas_answers, random_lines
from tests.support.assignments import answer_of, group_of

pytestmark = pytest.mark.extended

GROUPS = 3_000


@pytest.mark.parametrize("assignor", ["uniform", "range"])
def test_assignments_are_kafkas(assignor: str) -> None:
    lines = random_lines(assignor, GROUPS, (3, 8, 30))
    for line, answer in zip(lines, kafkas_answers(lines), strict=True):
        assert answer_of(group_of(line).assigned()) == answer, line
