"""Asks Apache Kafka's assignors. `python -m tests.kafka.oracle.groups.kafka_assignors` records their answers."""

from __future__ import annotations

import random
from collections.abc import Sequence

from tests.support.assignments import RECORDED, line_of, random_group
from tests.support.kafka_tools import run_java


def kafkas_answers(lines: Sequence[str]) -> list[str]:
    return run_java("AssignorOracle", stdin="\n".join(lines).encode() + b"\n").splitlines()


def random_lines(assignor: str, count: int, members_max: Sequence[int]) -> list[str]:
    chance = random.Random(assignor)
    return [line_of(random_group(assignor, chance, chance.choice(members_max))) for _ in range(count)]


if __name__ == "__main__":
    questions = [
        line for assignor, count in (("uniform", 80), ("range", 20)) for line in random_lines(assignor, count, (8,))
    ]
    pairs = zip(questions, kafkas_answers(questions), strict=True)
    RECORDED.write_text("".join(f"{question}\n{answer}\n" for question, answer in pairs))
