"""The advice of `explain group` for jobs that outlast a lock or a poll interval."""

import pytest

from admin.diagnosis.explain.queue import InFlightRange, LockTimeout, SharePartitionFacts, sentences


def explain(**facts):
    share = SharePartitionFacts(partition="jobs-0", start_offset=0, records=1, members=1, has_leader=True, **facts)
    return " ".join(sentences("workers", [share]))


@pytest.mark.parametrize(
    ("lock_ms", "limit_ms", "advice", "needs_poll_interval"),
    [
        (45_000, 60_000, "share.record.lock.duration.ms=60000", False),
        (60_000, 60_000, "restart each with group.share.max.record.lock.duration.ms=3600000", False),
        (200_000, 3_600_000, "share.record.lock.duration.ms=400000", True),
        (3_600_000, 3_600_000, "renew their locks, or be split", False),
        (None, None, "first restart the nodes", True),
    ],
)
def test_the_advised_lock_is_one_that_the_nodes_accept(lock_ms, limit_ms, advice, needs_poll_interval):
    timeout = LockTimeout(ago_ms=0, records=1, max_records=1, is_strict=False, lock_ms=lock_ms, lock_limit_ms=limit_ms)
    text = explain(runs=[], lock_timeout=timeout)
    assert advice in text and ("max.poll.interval.ms" in text) == needs_poll_interval


@pytest.mark.parametrize(("member", "is_advised"), [("a member that has left", True), ("worker-1", False)])
def test_a_lock_of_a_worker_that_has_left_points_to_the_poll_interval(member, is_advised):
    text = explain(runs=[InFlightRange(first=0, last=0, deliveries=1, member=member)])
    assert ("max.poll.interval.ms" in text) == is_advised
