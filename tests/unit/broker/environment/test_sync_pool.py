"""Each sync on a thread of the C extension gets its own result, exactly once."""

import errno
import gc
import os
from collections import Counter

import pytest

from broker.environment.sync_pool import HAS_SYNC_POOL, SyncPool
from tests.support.waiting import until

pytestmark = pytest.mark.skipif(not HAS_SYNC_POOL, reason="needs Linux and the C extension")


@pytest.fixture
def descriptors(tmp_path):
    """One that can be synced, and one that cannot."""
    opened = [os.open(tmp_path / "file", os.O_CREAT | os.O_RDWR), *os.pipe()]
    yield opened[:2]
    for each in opened:
        os.close(each)


async def test_every_sync_has_its_own_result(descriptors):
    results = Counter()

    def on_synced(number, code, duration_s):
        results[number, code, duration_s >= 0] += 1
        if number < 1500:
            pool.start(descriptors[(number + 501) % 2], number + 501)  # while other results are arriving

    pool = SyncPool(4, on_synced)
    for number in range(501):
        pool.start(descriptors[number % 2], number)
    await pool.wait_until_idle()
    assert results == Counter((number, errno.EINVAL * (number % 2), True) for number in range(2001))
    assert pool.oldest_s() == 0
    pool.close()


async def test_a_failing_callback_loses_no_other_result(descriptors, caplog):
    seen = []

    def on_synced(number, *_):
        seen.append(number)
        raise ValueError(number)

    pool = SyncPool(1, on_synced)
    for number in range(20):
        pool.start(descriptors[0], number)
    await pool.wait_until_idle()
    pool.close()
    assert seen == list(range(20)) and caplog.text.count("could not be applied") == 20


async def test_threads_are_limited_and_end_with_their_pool(descriptors):
    def threads():
        return set(os.listdir("/proc/self/task"))

    before = threads()
    pool = SyncPool(3, lambda *_: None)
    for number in range(100):
        pool.start(descriptors[0], number)
    assert 1 <= len(threads() - before) <= 3
    await pool.wait_until_idle()
    pool.close()
    del pool
    gc.collect(0)
    await until(lambda: threads() <= before)
