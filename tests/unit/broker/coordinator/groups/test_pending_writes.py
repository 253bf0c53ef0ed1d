"""What readers get while the coordinator's writes are not replicated."""

from random import Random

import pytest

from broker.coordinator.groups import replicated_offsets
from protocol.errors import ErrorCode
from tests.unit.broker.coordinator.groups import test_transactional_offsets as transactions
from tests.unit.broker.coordinator.groups.bench import GROUP, PARTITION, T0, T1, U0, is_parked, now, started
from tests.unit.broker.coordinator.groups.consumer.member import Member
from tests.unit.broker.coordinator.groups.test_lost_offsets import lose_records
from tests.unit.broker.coordinator.groups.test_new_partitions import committed_in_t, grow, read, run_classic

GROUPS = (GROUP, "other")


def offsets_in(response):
    found = ((topic.name, each) for topic in now(response).topics for each in topic.partitions)
    return {(name, each.partition_index): each.committed_offset for name, each in found if each.committed_offset >= 0}


@pytest.mark.parametrize("seed", range(8))
async def test_a_fetch_shows_the_offsets_at_the_high_watermark_or_waits_for_a_deletion_or_marker(seed):
    bench, random = await started(), Random(seed)
    bench.log.is_held = True
    log, store = bench.log.partition(PARTITION), bench.shard.store
    offsets_at, waits_until, rewound_count = {0: {}}, dict.fromkeys(GROUPS, 0), 0
    for step in range(1, 400):
        group, choice, end_before = random.choice(GROUPS), random.random(), max(offsets_at)
        offsets = dict.fromkeys(random.sample([T0, T1, U0], random.randint(1, 3)), step)
        if choice < 0.55:
            # A retention time takes the general path.
            bench.commit(offsets, group_id=group, retention_ms=random.choice([-1, 10**9]))
        elif choice < 0.62:
            transactions.ask(bench, transactions.request_of(offsets, group_id=group))
        elif choice < 0.67:
            changed = list(store.open_producers) if (is_commit := random.random() < 0.7) else []
            transactions.end(bench, is_commit=is_commit)
            waits_until |= dict.fromkeys(changed, end_before + 1)
        elif choice < 0.72:
            bench.delete_offsets({"t": [0]}, group_id=group)
            waits_until[group] = log.end_offset if log.end_offset > end_before else waits_until[group]
        else:
            bench.log.advance(PARTITION, random.choice([each for each in offsets_at if each >= log.high_watermark]))
        offsets_at[log.end_offset] = {(*key,): stored.committed_offset for *key, stored in store.committed}
        for each in GROUPS:
            fetched = bench.fetch(random.choice([None, {"t": [0, 1, 2], "u": [0]}]), group_id=each)
            assert is_parked(fetched) == (waits_until[each] > log.high_watermark)
            if not is_parked(fetched):
                expected = {key[1:]: value for key, value in offsets_at[log.high_watermark].items() if key[0] == each}
                assert offsets_in(fetched) == expected
                rewound_count += offsets_at[log.high_watermark] != offsets_at[log.end_offset]
    assert rewound_count > 100


async def test_lists_and_descriptions_show_the_current_state():
    bench = await started()
    bench.log.is_held = True
    assert is_parked(bench.commit({T0: 1}))
    assert await bench.list() == [(GROUP, "", "Empty", "classic")]
    assert [each.group_state for each in now(bench.describe(GROUP, "unknown"))] == ["Empty", "Dead"]


async def test_a_pending_change_of_the_members_does_not_delay_the_offsets():
    bench = await committed_in_t()
    bench.log.is_held = True
    assert is_parked(Member(bench, "a", "t").ask())
    assert bench.offsets() == {T0: 7}
    assert is_parked(bench.fetch(require_stable=True))


async def test_only_offsets_and_absence_wait_for_what_a_new_coordinator_has_loaded():
    bench = await committed_in_t()
    bench.log.is_held = True
    bench.commit({T0: 8})
    await bench.fail_over()
    fetched, unknown = bench.fetch(), bench.describe("other")
    assert is_parked(fetched) and is_parked(unknown)
    assert now(bench.describe(GROUP))[0].error_code == ErrorCode.NONE
    assert [group_id for group_id, *_ in await bench.list()] == [GROUP]
    bench.log.advance(PARTITION)
    await bench.run_tasks()
    assert offsets_in(fetched) == {T0: 8} and not is_parked(unknown)


async def test_an_added_partition_is_not_shown_without_its_pending_start():
    bench = await committed_in_t()
    run_classic(bench)
    bench.log.is_held = True
    grow(bench)
    bench.time.pass_ms(0)
    fetched = bench.fetch({"t": [3]})
    assert is_parked(fetched) and read(bench.fetch({"t": [0]})) == [7]
    bench.log.advance(PARTITION)
    assert read(fetched) == [0]


async def test_an_offset_beyond_a_loss_is_corrected_while_its_correction_is_pending():
    bench, _ = await lose_records(commits=3, is_held=True)
    assert bench.shard.store.committed.get(GROUP, *T0).record_offset >= bench.log.partition(PARTITION).high_watermark
    assert bench.offsets() == {("t", index): 5 for index in range(3)}


async def test_the_kept_offsets_are_limited_and_later_commits_are_awaited(monkeypatch):
    monkeypatch.setattr(replicated_offsets, "REPLACED_MAX", 10)
    bench = await committed_in_t()
    bench.log.is_held = True
    for offset in range(8, 18):
        bench.commit({T0: offset})
        assert bench.offsets() == {T0: 7}
    for offset in range(18, 30):
        bench.commit({T0: offset})
    fetched = bench.fetch()
    assert is_parked(fetched)
    bench.log.advance(PARTITION)
    assert offsets_in(fetched) == {T0: 29}
