"""A follower with other records copies its leader's log on request, stays in sync meanwhile, and keeps the old log."""

import asyncio
import itertools
from contextlib import contextmanager
from types import SimpleNamespace
from unittest.mock import Mock, patch

import msgspec
import pytest

from broker.node.run_state import RunStateFile
from broker.repair.peers import Peers
from broker.repair.recopy import JOIN_WAIT_S, DifferentLogRecopy
from protocol.errors import ErrorCode
from protocol.extensions.private_api import PrivateCallRequest, PrivateCallResponse
from protocol.extensions.recopy_call import RecopyLog, RecopyReply
from protocol.extensions.safeguards import Reason
from protocol.ids import TopicPartition
from storage.failures import DiskFullError
from tests.faults.repair.cluster import VALUES, on_cluster
from tests.faults.simulation.clients import TOPIC
from tests.support.other_records import replace_in_batches
from tests.support.snapshot_cluster import check_equal_replicas, read_values
from tests.unit.broker.tiering.tiered_cluster import TieredCluster

STRAY = r"events-0\..*-stray"
ODD = b"odd" * 60
STATE = SimpleNamespace(leader_id=1, leader_epoch=0)


async def make_difference(cluster):
    await cluster.fill()
    cluster.folder(3).change(0, lambda data: replace_in_batches(data, VALUES[2], ODD))


async def ask(cluster, machine, replica, **changes):
    state = replica.state
    fields = {"offset": 2, "leader_id": state.leader_id, "leader_epoch": state.leader_epoch} | changes
    call = RecopyLog(topic_id=replica.topic_id, partition=0, **fields)
    client = await cluster.connect(machine)
    response = await client.ask(PrivateCallRequest(call=msgspec.msgpack.encode(call)), 0, PrivateCallResponse)
    client.close()
    return msgspec.msgpack.decode(response.reply, type=RecopyReply)


async def call(cluster, node=3, **changes):
    leader = cluster.nodes[cluster.partition(TOPIC).leader]
    return await ask(cluster, cluster.nodes[node], leader.node.broker.replicas.find(TOPIC, 0), **changes)


async def copy(cluster):
    reply = await call(cluster, starts=True)
    while reply.state == "copying":
        await asyncio.sleep(0.2)
        reply = await call(cluster)
    return reply


def slow_fetches(pause_s):
    fetch = Peers.fetch_partition

    async def fetch_slowly(*arguments):
        response = await fetch(*arguments)
        await asyncio.sleep(pause_s)
        return response

    return patch.object(Peers, "fetch_partition", fetch_slowly)


@on_cluster(3, {"min.insync.replicas": "3"})
async def test_no_write_fails_and_the_new_log_has_all_that_the_follower_had_reported(cluster):
    await make_difference(cluster)
    assert (await call(cluster)).state == "idle" and not read_values(cluster, 3, STRAY)
    written, ends = [], []
    partition_epoch = cluster.partition(TOPIC).partition_epoch
    replace_log = DifferentLogRecopy._replace_and_record

    async def note_ends(recopy, new):
        ends.append((cluster.log(3).log_end_offset, new.log_end_offset))
        return await replace_log(recopy, new)

    async def write():
        while not copying.done():
            written.append(b"later-%d" % len(written))
            assert await cluster.put(None, written[-1]) == ErrorCode.NONE
            await asyncio.sleep(0.1)

    with slow_fetches(0.3), patch.object(DifferentLogRecopy, "_replace_and_record", note_ends):
        copying = asyncio.ensure_future(copy(cluster))
        await write()
    reply = copying.result()
    [(old_end, new_end)] = ends
    assert reply.state == "done" and new_end == old_end > len(VALUES)
    assert cluster.partition(TOPIC).partition_epoch == partition_epoch
    await check_equal_replicas(cluster)
    assert read_values(cluster, 3) == VALUES + written
    assert read_values(cluster, 3, reply.stray_path.rpartition("/")[2])[:4] == [*VALUES[:2], ODD, VALUES[3]]
    assert Reason.STRAY_LOG in cluster.safeguards(3)
    assert (await copy(cluster)).stray_path == reply.stray_path


@on_cluster()
async def test_the_old_log_stays_without_space_or_under_another_leader(cluster):
    await make_difference(cluster)
    assert "leads" in (await call(cluster, 1, starts=True)).problem
    assert "has just changed" in (await call(cluster, starts=True, leader_id=2)).problem
    assert "offline" in (await ask(cluster, cluster.nodes[3], SimpleNamespace(topic_id=b"x" * 16, state=STATE))).problem
    with patch("broker.repair.recopy.check_space_for_copy", side_effect=DiskFullError("/data", "no space")):
        assert "no space" in (await copy(cluster)).problem
    with slow_fetches(5):
        assert (await call(cluster, starts=True)).state == "copying"
        await cluster.stop(cluster.nodes[1])
        await asyncio.sleep(15)
    assert ODD in read_values(cluster, 3) and not read_values(cluster, 3, STRAY)
    await cluster.write([b"later"])
    assert (await copy(cluster)).state == "done"
    assert read_values(cluster, 3) == [*VALUES, b"later"]


@on_cluster(3, {"log.flush.interval.messages": "1"})
async def test_after_a_power_failure_during_the_exchange_a_missing_log_never_counts_as_complete(cluster):
    await cluster.write([b"kept"])
    await cluster.write([b"kept"])
    machine = cluster.nodes[3]
    replace_log = DifferentLogRecopy._replace_and_record
    finished, were_missing = [], []

    async def crash_meanwhile(*arguments):
        machine.disk.crash_at_step = machine.disk.steps + step
        finished.append(await replace_log(*arguments))
        return finished[-1]

    for step in itertools.count(1, 3):  # noqa: B007
        with patch.object(DifferentLogRecopy, "_replace_and_record", crash_meanwhile):
            await call(cluster, starts=True, offset=0)
            await cluster.until(lambda: not machine.is_alive or finished)
        if finished:
            break
        await asyncio.sleep(0.1)
        machine.disk.power_cut()
        is_missing = not machine.disk.exists("/data/events-0")
        assert read_values(cluster, 3, STRAY if is_missing else "events-0")[:2] == [b"kept"] * 2
        with spy_on_shortened_logs() as shortened:
            await cluster.boot(3)
        assert (TopicPartition(TOPIC, 0) in shortened) == is_missing
        were_missing.append(is_missing)
        await check_equal_replicas(cluster)
    machine.disk.crash_at_step = None
    assert any(were_missing)


@contextmanager
def spy_on_shortened_logs():
    find, found = RunStateFile._find_shortened_logs, set()
    with patch.object(RunStateFile, "_find_shortened_logs", lambda self: found.update(find(self)) or found):
        yield found


@pytest.mark.parametrize(
    ("copied", "old_end", "isr", "elr", "waited_s", "is_complete", "may_replace"),
    [
        (9, 9, (), (), 0, False, True),  # below the high watermark
        (20, 25, (3,), (), 0, True, False),
        (20, 25, (), (), 0, True, False),
        (15, 15, (3,), (), 0, True, True),  # The old log was truncated.
        (15, 20, (3,), (), JOIN_WAIT_S, False, False),
        (15, 20, (), (3,), JOIN_WAIT_S, False, False),
        (15, 20, (), (), 0, False, True),
        (15, 20, (), (), JOIN_WAIT_S, True, True),
        (15, 20, None, None, 0, False, True),  # The metadata no longer has the partition.
    ],
)
def test_only_a_follower_that_stays_out_of_sync_gets_a_shorter_log(
    copied, old_end, isr, elr, waited_s, is_complete, may_replace
):
    old, new = SimpleNamespace(log_end_offset=20, log_dir="/data"), SimpleNamespace(log_end_offset=copied)
    replica = SimpleNamespace(log=old, is_stopped=False, state=SimpleNamespace(local_id=3, **vars(STATE)))
    registration = None if isr is None else SimpleNamespace(isr=isr, elr=elr)
    manager = Mock(**{"registration.return_value": registration, "clock.monotonic.return_value": 0})
    recopy = DifferentLogRecopy(manager, replica, None, 0)
    old.log_end_offset = old_end
    recopy._is_complete(new, 10)
    manager.clock.monotonic.return_value = waited_s
    assert (recopy._is_complete(new, 10), recopy._may_replace(new)) == (is_complete, may_replace)
    replica.is_stopped = True
    assert not recopy._may_replace(new)


def test_a_tiered_log_is_copied_from_the_leaders_first_local_offset():
    cluster = TieredCluster(2)

    async def test():
        await cluster.create()
        await cluster.write_remote(2)
        follower = cluster.machines[1]
        await ask(cluster, follower, cluster.replica(), starts=True, offset=cluster.end_offset - 1)
        await asyncio.sleep(3)
        assert (await ask(cluster, follower, cluster.replica())).state == "done"
        log, leaders = cluster.replica(follower).log, cluster.log
        assert (log.log_start_offset, log.log_end_offset) == (0, leaders.log_end_offset)
        assert log.local_start_offset == leaders.local_start_offset > 0
        assert log.leader_epochs.entries == leaders.leader_epochs.entries

    cluster.run(test)
