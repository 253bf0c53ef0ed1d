"""Quota arithmetic, compared with a model of Apache Kafka's classes: SampledStat and Rate with their ring of samples,
QuotaUtils and TokenBucket. tests/kafka/oracle/metrics/test_quota_arithmetic.py runs the real classes."""

from __future__ import annotations

import math

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from broker.security.quotas.rates import THROTTLE_MAX_MS, Average, Rate, TokenBucket, Windows

BEGIN_MS = 1_000_000
WINDOWS = st.builds(Windows, st.integers(1, 12), st.sampled_from((1000, 2000, 5000)))


class _Sample:
    def __init__(self, now_ms: int) -> None:
        self.reset(now_ms)

    def reset(self, now_ms: int) -> None:
        self.start_ms = self.last_ms = now_ms
        self.value = 0.0


class KafkaRate:
    def __init__(self, windows: Windows) -> None:
        self.count, self.length_ms = windows
        self.samples: list[_Sample] = []
        self.current = 0

    def record(self, value: float, now_ms: int) -> None:
        if not self.samples:
            self.samples.append(_Sample(now_ms))
        if now_ms - self.samples[self.current].start_ms >= self.length_ms:
            self.current = (self.current + 1) % (self.count + 1)
            if self.current >= len(self.samples):
                self.samples.append(_Sample(now_ms))
            else:
                self.samples[self.current].reset(now_ms)
        sample = self.samples[self.current]
        sample.value += value
        sample.last_ms = now_ms

    def window_ms(self, now_ms: int) -> int:
        for sample in self.samples:
            if now_ms - sample.last_ms >= self.count * self.length_ms:
                sample.reset(now_ms)
        elapsed_ms = now_ms - min((sample.start_ms for sample in self.samples), default=now_ms)
        full, least = elapsed_ms // self.length_ms, self.count - 1
        if full < least:
            elapsed_ms += (least - full) * self.length_ms
        return max(elapsed_ms, 1)

    def measure(self, now_ms: int) -> float:
        window_s = self.window_ms(now_ms) / 1000
        return sum(sample.value for sample in self.samples) / window_s

    def throttle_ms(self, bound: float, now_ms: int) -> int:
        value = self.measure(now_ms)
        return 0 if value <= bound else math.floor((value - bound) / bound * self.window_ms(now_ms) + 0.5)


@given(
    WINDOWS,
    st.lists(st.tuples(st.integers(0, 30_000), st.integers(0, 1_000_000)), min_size=1, max_size=60),
    st.integers(1, 2_000_000),
)
def test_rates_and_pauses_are_kafkas(windows: Windows, uses: list[tuple[int, int]], bound: int) -> None:
    ours, kafkas, now_ms = Rate(windows), KafkaRate(windows), BEGIN_MS
    for pause_ms, size in uses:
        now_ms += pause_ms
        ours.record(size, now_ms)
        kafkas.record(size, now_ms)
        assert ours.of(now_ms) == pytest.approx(kafkas.measure(now_ms))
        expected_ms = min(kafkas.throttle_ms(bound, now_ms), THROTTLE_MAX_MS)
        assert ours.throttle_ms(bound, now_ms) == pytest.approx(expected_ms, abs=1)


@settings(max_examples=25)
@given(st.integers(10_000, 1_000_000))
def test_a_client_that_honours_throttling_stays_within_5_percent_of_its_quota(size: int) -> None:
    rate, now_ms, bound, used = Rate(Windows()), BEGIN_MS, 1_000_000, 0
    settled_ms = BEGIN_MS + 20_000
    while now_ms < settled_ms + 400_000:
        rate.record(size, now_ms)
        used += size if now_ms >= settled_ms else 0
        now_ms += max(rate.throttle_ms(bound, now_ms), 1)
    assert used / (now_ms - settled_ms) * 1000 == pytest.approx(bound, rel=0.05)


def test_a_new_client_may_use_the_quota_of_all_windows() -> None:
    rate = Rate(Windows(11, 1000))
    rate.record(10_000, BEGIN_MS)
    assert rate.throttle_ms(1000, BEGIN_MS) == 0
    rate.record(2_000, BEGIN_MS)
    assert rate.throttle_ms(1000, BEGIN_MS) == 2000


def test_a_throttle_time_always_fits_into_a_response() -> None:
    rate = Rate(Windows())
    rate.record(10**12, BEGIN_MS)
    assert rate.throttle_ms(1, BEGIN_MS) == THROTTLE_MAX_MS


def test_a_refunded_charge_leaves_no_trace() -> None:
    rate = Rate(Windows())
    rate.record(0.1, BEGIN_MS)
    rate.record(0.2, BEGIN_MS)
    rate.record(-0.2, BEGIN_MS)
    rate.record(-0.1, BEGIN_MS)
    assert rate.of(BEGIN_MS) == pytest.approx(0, abs=1e-12)
    assert rate.of(BEGIN_MS + 60_000) == 0


@given(WINDOWS, st.lists(st.tuples(st.integers(0, 30_000), st.integers(0, 500)), max_size=40), st.integers(1, 50))
def test_the_bucket_is_kafkas(windows: Windows, uses: list[tuple[int, int]], bound: int) -> None:
    bucket, now_ms = TokenBucket(windows), BEGIN_MS
    most = windows.samples * windows.length_ms / 1000 * bound
    tokens, updated_ms = 0.0, 0  # as Apache Kafka begins, long after 1970
    for pause_ms, count in uses:
        now_ms += pause_ms
        tokens = min(most, tokens + bound * (now_ms - updated_ms) / 1000) if updated_ms else most
        updated_ms = now_ms
        expected_ms = math.floor(-tokens / bound * 1000 + 0.5) if tokens < 0 else 0
        assert bucket.throttle_ms(bound, now_ms) == pytest.approx(expected_ms, abs=1)
        tokens = min(most, tokens - count)
        bucket.take(count, bound, now_ms)
        assert bucket.tokens(bound, now_ms) == pytest.approx(tokens)


def test_the_average_is_of_the_last_minute() -> None:
    average = Average()
    assert math.isnan(average.of(BEGIN_MS))
    average.record(100, BEGIN_MS)
    average.record(200, BEGIN_MS + 20_000)
    assert average.of(BEGIN_MS + 20_000) == 150
    average.record(50, BEGIN_MS + 79_000)
    assert average.of(BEGIN_MS + 80_000) == 50
