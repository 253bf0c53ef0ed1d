"""Every library gets each remaining record of an old log once, and then becomes idle."""

import random
from contextlib import closing

import pytest

from tests.faults.client_events.aged.aging import WITHOUT_AGING, AgingCluster
from tests.faults.client_events.aged.known_failures import find_readable_start
from tests.faults.client_events.aged.profiles import choose_profiles
from tests.faults.client_events.aged.readers import USUAL_FETCH_BYTES, Consumer, read_logs, running_behind_proxy
from tests.faults.client_events.aged.stored import load_log
from tests.faults.client_events.libraries import LIBRARIES
from tests.support.releases import choose_current_checkout
from tests.support.seeds import SEED
from tests.support.tiering import LATEST, offset_at
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.extended, pytest.mark.xdist_group("aged")]

SMALL_FETCH_BYTES = 400
"""About two batches, so that responses begin and end all over a segment."""
CONSUMERS = [
    ("beginning", "read_committed", USUAL_FETCH_BYTES),
    ("beginning", "read_uncommitted", SMALL_FETCH_BYTES),
    ("middle", "read_committed", SMALL_FETCH_BYTES),
    ("middle", "read_uncommitted", USUAL_FETCH_BYTES),
]


def choose_middle(log, rng):
    """Prefers the offsets that have lost their records."""
    offsets = range(log.start_offset, log.end_offset) or [log.end_offset]
    stored = log.read(with_markers=True)
    gaps = [each for each in offsets if each not in stored]
    return rng.choice(gaps if gaps and rng.random() < 0.7 else offsets)


def choose_consumers(logs, rng):
    for place, isolation, fetch_bytes in CONSUMERS:
        offsets = [choose_middle(each, rng) if place == "middle" else each.start_offset for each in logs]
        for library in (each.name for each in LIBRARIES):
            starts = {
                log.topic: find_readable_start(library, isolation, log, offset)
                for log, offset in zip(logs, offsets, strict=True)
            }
            yield Consumer(library, f"{library}-{place}-{isolation}", isolation, fetch_bytes, starts)


def read_with_all_libraries(node, topics, store, rng):
    """Returns the logs, and a paragraph for each log in which a consumer has a problem."""
    node.extra |= WITHOUT_AGING
    with running_behind_proxy(node) as proxied:
        wait_until(lambda: all(offset_at(node.bootstrap, each, LATEST) >= 0 for each in topics), "all logs are online")
        logs = [load_log(node, each, store) for each in topics]
        problems = read_logs(proxied, logs, list(choose_consumers(logs, rng)))
    paragraphs = []
    for log in logs:
        lines = [
            f"  {each.consumer.name} from {each.consumer.starts[log.topic]}: {each.text}"
            for each in problems
            if each.topic == log.topic
        ]
        paragraphs += ["\n".join([f"{log.topic} in {node.directory}: {log.describe()}", *lines])] if lines else []
    return logs, paragraphs


def check_stored_records(log, writer):
    """The files are the judge of the libraries, so they must have what was written."""
    stored, profile = log.read(), writer.profile
    assert stored.items() <= writer.written.items(), log.topic
    if profile.loses_records:
        return
    latest = set(writer.find_latest().values())
    committed = writer.written.keys() - writer.aborted
    is_compacted = profile.policy not in ("kept", "expiring", "tiered")
    required = {each for each in latest if writer.written[each][1] is not None} if is_compacted else committed
    assert {each for each in required if each >= log.start_offset} <= log.read(with_aborted=False).keys(), log.topic
    assert log.read(with_aborted=False).keys() <= committed, log.topic
    if profile.policy == "deadline":
        deleted = {writer.written[each][0] for each in latest if writer.written[each][1] is None}
        before_last_batch = {key for offset, (key, _) in stored.items() if offset < log.batches[-1].base_offset}
        assert not deleted & before_last_batch, log.topic


def check(directory, seed, days, *, all_pairs):
    rng = random.Random(seed)
    profiles = choose_profiles(rng, all_pairs=all_pairs)
    topics = [each.topic for each in profiles]
    with closing(AgingCluster(directory, choose_current_checkout(), profiles, seed)) as cluster:
        cluster.age(days)
        copy = cluster.restore_damaged_backup()
        logs, problems = read_with_all_libraries(cluster.node, topics, cluster.store, rng)
        restored, more_problems = read_with_all_libraries(copy, topics, None, rng)
    for log, restored_log, writer in zip(logs, restored, cluster.writers, strict=True):
        check_stored_records(log, writer)
        assert restored_log.read().items() <= writer.written.items(), log.topic
        assert restored_log.end_offset >= log.end_offset, log.topic
    for kind in (logs, restored):
        assert any(not batch.records_count for log in kind for batch in log.batches), "or it would prove nothing"
    if problems or more_problems:
        pytest.fail("\n".join([*problems, *more_problems]), pytrace=False)


def test_all_libraries_read_logs_that_have_aged_for_a_week(tmp_path):
    check(tmp_path, SEED, days=8, all_pairs=False)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(SEED + 1, SEED + 5))
def test_all_libraries_read_every_kind_of_log_after_a_month(tmp_path, seed):
    check(tmp_path, seed, days=30, all_pairs=True)
