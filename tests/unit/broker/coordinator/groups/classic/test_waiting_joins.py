"""After a reload, a join with another assignor waits for the members' protocols, and is always answered."""

from broker.coordinator.groups.classic.classic_group import GroupState
from broker.coordinator.groups.classic.waiting_joins import RETRY_MS, WAITING_PER_GROUP_MAX
from protocol.errors import ErrorCode
from tests.unit.broker.coordinator.groups.bench import REBALANCE_MS, is_parked, now, started

BOTH = [("range", b""), ("sticky", b"")]
STICKY = [("sticky", b"")]


async def start_reloaded(**options):
    bench = await started()
    ids, _ = bench.stable(2, static=True, protocols=BOTH, **options)
    await bench.fail_over()
    return bench, ids


async def test_the_newcomer_is_rejected_once_one_member_is_known_to_lack_its_assignor():
    bench, ids = await start_reloaded()
    newcomer = bench.join(instance_id="new", protocols=STICKY)
    first = bench.join(ids[0], instance_id="i0", protocols=BOTH)
    bench.time.pass_ms(2 * RETRY_MS)
    assert is_parked(newcomer)
    second = bench.join(ids[1], instance_id="i1")
    bench.time.pass_ms(2 * RETRY_MS)
    assert [now(each).error_code for each in (newcomer, first, second)] == [ErrorCode.INCONSISTENT_GROUP_PROTOCOL, 0, 0]


async def test_an_absent_member_causes_retriable_errors_but_no_second_rebalance():
    bench, ids = await start_reloaded(session_ms=10 * REBALANCE_MS)
    newcomer = bench.join(instance_id="new", protocols=STICKY)
    bench.join(ids[0], instance_id="i0", protocols=BOTH)
    bench.time.pass_ms(REBALANCE_MS + RETRY_MS)
    assert now(newcomer).error_code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert now(bench.join(instance_id="new", protocols=STICKY)).error_code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert bench.group().state is GroupState.COMPLETING_REBALANCE


async def test_a_later_join_of_the_same_instance_ends_the_wait():
    bench, _ = await start_reloaded()
    earlier, later = (bench.join(instance_id="new", protocols=STICKY) for _ in range(2))
    assert now(earlier).error_code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert is_parked(later)


async def test_waiting_joins_are_limited_and_end_with_the_shard():
    bench, _ = await start_reloaded()
    *waiting, last = (bench.join(protocols=STICKY) for _ in range(WAITING_PER_GROUP_MAX + 1))
    assert now(last).error_code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    await bench.fail_over()
    assert {now(each).error_code for each in waiting} == {ErrorCode.NOT_COORDINATOR}
