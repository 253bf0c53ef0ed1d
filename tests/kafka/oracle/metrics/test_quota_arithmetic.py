"""Compares throttle times with Apache Kafka's own classes, over thousands of quota samples."""

from __future__ import annotations

import random

import pytest

from broker.security.quotas.rates import THROTTLE_MAX_MS, Rate, TokenBucket, Windows
from tests.support.kafka_tools import run_java

pytestmark = pytest.mark.extended

HISTORIES, USES = 300, 40
BEGIN_MS = 1_700_000_000_000


@pytest.mark.parametrize("kind", ["rate", "tokens"])
def test_throttle_times_match_kafka(kind: str) -> None:
    numbers = random.Random(kind)
    questions, expected = [], []
    for _ in range(HISTORIES):
        windows = Windows(numbers.randint(1, 12), 1000 * numbers.choice((1, 1, 2, 10)))
        limit = numbers.choice((0.5, 3.0, 1000.0, 1e6))
        now_ms, uses, pauses = BEGIN_MS, [], []
        rate, bucket = Rate(windows), TokenBucket(windows)
        for _ in range(USES):
            now_ms += numbers.choice((0, 1, 10, 700, 1000, 5000, numbers.randint(0, 40_000)))
            value = round(limit * numbers.choice((0.1, 1, 5, 30)) * numbers.random(), 3)
            uses.append(f"{now_ms}:{value}")
            if kind == "rate":
                rate.record(value, now_ms)
                pauses.append(rate.throttle_ms(limit, now_ms))
            else:
                bucket.take(value, limit, now_ms)
                pauses.append(bucket.throttle_ms(limit, now_ms))
        questions.append(f"{kind} {windows.samples} {windows.length_ms // 1000} {limit} {' '.join(uses)}")
        expected.append(pauses)
    answers = run_java("QuotaOracle", stdin="\n".join(questions).encode() + b"\n").splitlines()
    assert len(answers) == HISTORIES
    assert any(max(map(int, answer.split())) > 0 for answer in answers)
    for question, answer, ours in zip(questions, answers, expected, strict=True):
        theirs = [min(int(pause), THROTTLE_MAX_MS) for pause in answer.split()]
        # Sums of fractions are rounded in another order.
        assert all(abs(one - other) <= 1 for one, other in zip(theirs, ours, strict=True)), (question, theirs, ours)
