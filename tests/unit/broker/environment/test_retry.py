"""The backoff grows with each retry, until an attempt succeeds."""

from __future__ import annotations

import logging

from broker.environment.retry import RetryBackoff


async def test_backoff_grows_up_to_a_limit_and_resets() -> None:
    retry = RetryBackoff(logging.getLogger("test"), "this", first_s=0.05, longest_s=0.3)
    assert [retry.failed("why") for _ in range(5)] == [0.05, 0.1, 0.2, 0.3, 0.3]
    retry.succeeded()
    assert retry.failed("why") == 0.05
