"""The tracking of clients' usage, and which clients are remembered."""

from __future__ import annotations

import math

import pytest

from broker.security.quotas import client_quotas
from broker.security.quotas.client_quotas import IDLE_MS, NO_CHARGE, MutationQuota, Quota, QuotaKey
from broker.security.quotas.rates import Windows
from protocol.errors import ApiError, ErrorCode
from tests.support.clock import ManualClock

BYTES, CHANGES = "producer_byte_rate", "controller_mutation_rate"


def set_limits(quota: Quota, key: str, **limits: float) -> None:
    """Sets the limits of client ids, or removes those that are 0; `default` is that of all others."""
    for name, value in limits.items():
        quota.change((("client-id", None if name == "default" else name),), {key: value} if value else {})


def quota(clock: ManualClock, **limits: float) -> Quota:
    made = Quota(BYTES, clock, Windows())
    set_limits(made, BYTES, **limits)
    return made


def test_nothing_is_counted_without_a_limit() -> None:
    made = quota(ManualClock())
    assert not made.is_active
    assert made.record("u", "c", 10**9) == 0
    assert made.most_at_once("u", "c") == math.inf
    assert list(made.usages()) == []


def test_each_client_has_its_own_limit() -> None:
    made = quota(ManualClock(), default=1000, fast=10_000)
    assert made.record("u", "slow", 20_000) == 10_000
    assert made.record("u", "slow too", 10_000) == 0
    assert made.record("u", "fast", 100_000) == 0
    assert made.record("u", "fast", 10_000) == 1000
    assert made.most_at_once("u", "fast") == 100_000


def test_a_new_limit_applies_to_earlier_usage() -> None:
    made = quota(ManualClock(), c=1000)
    assert made.record("u", "c", 10_000) == 0
    set_limits(made, BYTES, c=500)
    assert made.record("u", "c", 0) == 10_000
    set_limits(made, BYTES, c=0)
    assert made.record("u", "c", 10**9) == 0


def test_the_throttle_time_can_be_capped() -> None:
    made = Quota(BYTES, ManualClock(), Windows(), throttle_max_ms=1000)
    set_limits(made, BYTES, c=1)
    assert made.record("u", "c", 10**9) == 1000


def test_the_number_of_tracked_clients_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client_quotas, "TRACKED_MAX", 3)
    made = quota(ManualClock(), default=1)
    for name in ("a", "b", "c", "a", "d"):
        made.record("u", name, 1)
    assert [share.client_id for share, _ in made.usages()] == ["c", "a", "d"]


def test_idle_clients_are_forgotten() -> None:
    clock = ManualClock()
    made = quota(clock, default=1)
    made.record("u", "a", 1)
    clock.now_s += IDLE_MS / 2000
    made.record("u", "b", 1)
    clock.now_s += IDLE_MS / 2000
    assert [share for share, _ in made.usages()] == [QuotaKey("", "b")]


# Changes to topics.


def mutations(clock: ManualClock, limit: float) -> MutationQuota:
    made = MutationQuota(CHANGES, clock, Windows())
    set_limits(made, CHANGES, c=limit)
    return made


def test_a_strict_charge_is_refused_once_the_quota_is_used_up() -> None:
    clock = ManualClock()
    made = mutations(clock, 2)
    charge = made.charge("u", "c", is_strict=True)
    charge.take(30)  # 22 are saved up, and one change may go beyond
    assert charge.throttle_ms == 0
    with pytest.raises(ApiError) as refused:
        charge.take(1)
    assert refused.value.code == ErrorCode.THROTTLING_QUOTA_EXCEEDED
    assert charge.throttle_ms == 4000
    clock.now_s += 1
    assert charge.throttle_ms == 3000
    clock.now_s += 3
    made.charge("u", "c", is_strict=True).take(1)


def test_a_client_that_cannot_be_refused_is_throttled() -> None:
    charge = mutations(ManualClock(), 2).charge("u", "c", is_strict=False)
    charge.take(30)
    assert charge.throttle_ms == 4000
    charge.take(2)
    assert charge.throttle_ms == 5000


def test_a_client_without_a_limit_is_not_charged() -> None:
    made = mutations(ManualClock(), 2)
    charge = made.charge("u", "other", is_strict=True)
    for _ in range(10):
        charge.take(100)
    assert charge.throttle_ms == 0
    set_limits(made, CHANGES, c=0)
    assert made.charge("u", "c", is_strict=True) is NO_CHARGE
