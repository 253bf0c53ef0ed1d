"""The history of changes: its limits, its filters, its file, and the time since which it claims to be complete."""

import asyncio
import random

import msgspec
import pytest
from msgspec.structs import replace

from admin.audit import merge_replies
from broker.environment.time_slicing import run_to_completion
from broker.security import audit, audit_history
from broker.security.audit import BEGAN, REMOVED_NODE, AuditLog, change
from broker.security.audit_history import FULL
from broker.security.audit_persister import DAMAGED, LOADING, NOT_CLOSED, AuditPersister, open_audit_file
from broker.security.origin import Origin
from protocol.extensions.audit_call import COUNT_MAX, AuditReply, Completeness, ReadAudit
from protocol.extensions.files import AUDIT_HISTORY
from protocol.extensions.serialization import to_msgpack
from tests.support.clock import ManualClock
from tests.support.loop_executor import LoopExecutor, Slowness
from tests.support.memory_files import MemoryFiles

pytestmark = pytest.mark.virtual_time

ALICE = Origin(1, "cli", "User:alice", "10.0.0.7", "PLAINTEXT")
APP = replace(ALICE, principal="User:app")
PATH = f"/data/{AUDIT_HISTORY}"


class Node:
    def __init__(self):
        self.clock, self.files, self.slowness = ManualClock(), MemoryFiles(), Slowness(0)
        self.files.make_dirs("/data")
        self.offset, self.has_room = 0, True

    async def start(self, node_id=1):
        self.clock.now_s += 60
        self.started_ms = self.clock.wall_ms()
        self.log = AuditLog(self.clock, lambda: self.offset)
        file = open_audit_file(self.files, "/data", "cluster", node_id)
        executor = LoopExecutor(random.Random(0), self.slowness, 1)
        self.persister = AuditPersister(self.log.history, file, executor, lambda: self.has_room, self.offset)
        self.log.on_entry = self.persister.save
        self.offset += 1  # The node registers.
        await asyncio.sleep(1)
        return self

    async def stop(self):
        await self.persister.close(self.offset)

    async def kill(self):
        await self.persister.close(None)

    async def restart(self):
        await self.stop()
        await self.start()

    async def create(self, *topics, origin=ALICE, action="create-topic", **fields):
        for topic in topics:
            self.clock.now_s += 1
            self.log.record(origin, [change(action, topic=topic, **fields)])
        await asyncio.sleep(1)

    def read(self, count=COUNT_MAX, **filters):
        reply = run_to_completion(self.log.history.read(ReadAudit(count=count, **filters), []))
        return msgspec.msgpack.decode(to_msgpack(reply), type=AuditReply)

    def topics(self, **filters):
        return [dict(each.fields).get("topic") for each in self.read(**filters).entries]


@pytest.fixture
async def node(monkeypatch):
    monkeypatch.setattr(audit_history, "ENTRIES_MAX", 50)
    monkeypatch.setattr(audit_history, "ROUTINE_ENTRIES_MAX", 5)
    started = await Node().start()
    yield started
    await started.kill()


async def test_clean_restarts_leave_no_gap(node):
    first_ms = node.started_ms
    for topic in "abc":
        await node.create(topic)
        await node.restart()
    assert node.topics() == ["a", "b", "c"] and node.read().complete == Completeness(first_ms, BEGAN)


async def test_a_full_history_is_complete_only_after_its_newest_dropped_entry(node):
    await node.create(*map(str, range(60)))
    for _ in range(2):
        reply = node.read()
        assert node.topics() == list(map(str, range(10, 60)))
        assert reply.complete == Completeness(reply.entries[0].time_ms - 999, FULL)
        node.files.remove(PATH)  # The next file lacks the dropped entries.
        await node.restart()


async def test_large_entries_stay_within_the_bytes_of_memory_and_file(node):
    await node.create(*map(str, range(300)), **{f"key{each}": "x" * 30_000 for each in range(20)})
    assert sum(map(len, node.log.history)) <= 50 * audit_history.BYTES_PER_ENTRY
    assert node.read().entries[-1].fields[-1] == ("omitted_fields", "16") and node.read().complete.reason == FULL
    for _ in range(150):
        await node.create("t", **{f"key{each}": "x" * 2000 for each in range(4)})
    assert node.files.file_size(PATH) < 1_100_000


async def kill(node):
    await node.kill()


async def lose_the_last_run(node):
    """The file is as an earlier stop left it, as after a power failure."""
    await node.stop()
    earlier = node.files.read_bytes(PATH)
    await node.start()
    await node.create("lost")
    await node.stop()
    node.files.tamper(PATH, earlier)


async def run_another_release(node):
    await node.stop()
    node.offset += 1


async def delete_the_file(node):
    await node.stop()
    node.files.remove(PATH)


async def damage_the_second_entry(node):
    await node.stop()
    node.files.tamper(PATH, node.files.read_bytes(PATH).replace(b"second", b"Second"))


async def copy_from_another_node(node):
    await node.stop()
    node.files.tamper(PATH, node.files.read_bytes(PATH).replace(b"cluster 1", b"cluster 2"))


async def fail_writes(node):
    node.files.fail("write", times=None)
    await node.create("lost")
    assert node.topics()[-1] == "lost"
    await node.stop()
    node.files.heal()


async def fill_the_disk(node):
    node.has_room = False
    await node.create("lost")
    await node.stop()
    node.has_room = True


async def hang(node):
    node.slowness.perform = lambda call, report: None
    await node.create("lost")
    assert node.topics()[-1] == "lost"
    await node.stop()
    node.slowness.perform = None


@pytest.mark.parametrize(
    ("event", "reason", "kept"),
    [
        *((each, NOT_CLOSED, 2) for each in (kill, lose_the_last_run, run_another_release)),
        *((each, NOT_CLOSED, 2) for each in (fail_writes, fill_the_disk, hang)),
        (delete_the_file, BEGAN, 0),
        (damage_the_second_entry, DAMAGED, 1),
        (copy_from_another_node, DAMAGED, 0),
    ],
)
async def test_whatever_may_have_lost_an_entry_leaves_a_gap_that_stays(node, event, reason, kept):
    await node.create("first", "second")
    await event(node)
    await node.start()
    gap = Completeness(node.started_ms, reason)
    await node.create("later")
    for _ in range(2):
        assert node.topics() == [*["first", "second"][:kept], "later"] and node.read().complete == gap
        await node.restart()


async def test_a_power_failure_after_a_rewrite_keeps_the_history(node):
    await node.create("a", "b")  # The first write of a file is a rewrite.
    await node.kill()
    for directory in ("/", "/data"):
        node.files.sync_dir(directory)
    node.files.power_cut()
    await node.start()
    assert node.topics() == ["a", "b"]


async def test_writing_resumes_after_a_failure_without_a_gap(node):
    node.files.fail("write", times=None)
    await node.create("a")
    node.files.heal()
    await node.restart()
    assert node.topics() == ["a"] and node.read().complete.reason == BEGAN


async def test_changes_during_a_slow_load_follow_the_loaded_ones(node):
    await node.create("earlier")
    await node.stop()
    calls = []
    node.slowness.perform = lambda call, report: calls.append((call, report))
    await node.start()
    await node.create("meanwhile")
    assert node.topics() == ["meanwhile"] and node.read().complete == Completeness(node.started_ms, LOADING)
    node.slowness.perform = None
    ((call, report),) = calls
    report(call(), None)
    await node.restart()
    assert node.topics() == ["earlier", "meanwhile"] and node.read().complete.reason == BEGAN


@pytest.mark.parametrize(
    "made", [change("remove-voter", node=3), change("unknown-outcome", request="UnregisterBroker")]
)
async def test_a_removed_node_takes_its_history_along(node, made):
    node.clock.now_s += 5
    node.log.record(ALICE, [made])
    gap = Completeness(node.clock.wall_ms(), REMOVED_NODE)
    await node.restart()
    assert node.read().complete == gap


async def test_purges_do_not_push_other_changes_out(node):
    await node.create("orders", action="delete-records")
    await node.create(*(f"app-{each}-repartition" for each in range(200)), origin=APP, action="delete-records")
    await node.create(*["jobs"] * 200, origin=APP, action="delete-records")
    await node.create("jobs", origin=replace(APP, claimed_name="ann"), action="delete-records")
    await node.restart()
    assert node.topics() == ["orders", *["jobs"] * (audit.ROUTINE_REPEATS + 1)]
    assert node.read().complete.reason == BEGAN and node.read().hidden_routine == 5
    reply = node.read(with_routine=True)
    assert [each.is_routine for each in reply.entries[-7:]] == [False, *[True] * 5, False]
    assert reply.complete == Completeness(reply.entries[-6].time_ms - 999, FULL)


async def test_filters(node):
    await node.create("shop.orders", origin=replace(ALICE, claimed_name="ann"))
    await node.create("shop.mails", origin=APP)
    middle_ms = node.clock.wall_ms()
    for pattern, name in (("PREFIXED", "shop."), ("LITERAL", "shop."), ("LITERAL", "*")):
        node.log.record(ALICE, [change("create-acl", resource_type="TOPIC", pattern=pattern, resource=name)])
    assert node.topics(user="ann") == node.topics(until_ms=middle_ms) == ["shop.orders"]
    assert node.topics(user="app") == node.topics(user="User:app") == ["shop.mails"]
    assert node.topics(topic="shop.mails") == ["shop.mails", None, None]
    assert node.topics(topic="s*s") == ["shop.orders", "shop.mails", None, None]
    assert node.topics(topic="hr.*") == [None]
    assert len(node.topics(since_ms=middle_ms)) == 4
    assert node.read(count=4).has_more and not node.read(count=5).has_more


async def test_a_change_does_not_overtake_a_long_list(node):
    node.log.record(ALICE, (change("create-topic", topic=each) for each in range(500)))
    await node.create("last")
    assert node.topics()[-2:] == ["499", "last"]


async def test_reading_can_pause_after_each_entry_while_the_history_changes(node):
    await node.create(*map(str, range(50)))
    steps = 0
    for _ in node.log.history.read(ReadAudit(count=100, topic="none"), []):
        steps += 1
        node.log.record(ALICE, [change("create-topic")])
    assert steps == 50


async def test_the_order_follows_the_metadata_log_although_clocks_differ():
    nodes = {number: await Node().start() for number in (1, 2, 3)}
    nodes[2].clock.now_s -= 30
    nodes[3].clock.now_s -= 90
    for topic, number, offset, is_metadata in zip(
        "abcde", (1, 3, 2, 3, 1), (7, 7, 9, 9, 12), (1, 0, 1, 0, 1), strict=True
    ):
        nodes[number].offset = offset
        nodes[number].log.record(ALICE, [change("change", topic=topic)], is_metadata=is_metadata)
    merged = merge_replies({number: each.read(4) for number, each in nodes.items()}, [], 4)
    assert [each.to_row()["fields"]["topic"] for each in merged.changes] == list("bcde") and merged.has_more
    assert merged.last_gap == (nodes[3].started_ms, f"node 1 {BEGAN}")
    for each in nodes.values():
        await each.kill()
