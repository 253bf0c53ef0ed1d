"""`topic trim --read` deletes only what every group and queue has read. In virtual time."""

import asyncio
import random
from unittest.mock import patch

import pytest

from admin.effects.freed_space import estimate_bytes
from admin.effects.read_records import Hold, Reason, choose_holds
from admin.effects.readers import Reader, Readers
from client.errors import ClientError
from client.groups import CLASSIC, SHARE, commit
from client.producer import NewRecord, Producer
from client.share_consumer import Acknowledgement, ShareConsumer
from client.share_groups import alter_start_offsets
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC
from protocol.ids import TopicPartition
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.produce import ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.hanging_transaction import UNVERIFIED, VERSION
from tests.support.queues import queue_with_dead_letters, reject_all
from tests.support.secured_cluster import AUTHORIZER
from tests.support.virtual_cluster import DATA
from tests.support.virtual_commands import suspend_for
from tests.support.virtual_consumers import ClassicConsumer, ModernConsumer
from tests.unit.broker.mini_node import produce_request
from tests.unit.commands.client.test_group_effects import FIRST, SECOND, Shop, with_shop

TRIM = "topic trim orders --read"


def read_starts(shop, topic="orders", count=2):
    return [shop.machines[0].node.broker.replicas.find(topic, each).log.log_start_offset for each in range(count)]


def while_asking(function):
    """Runs a coroutine function between the question and its answer, which is yes."""
    return patch("commands.client.deletions.confirm", lambda *_, **__: suspend_for(function))


def test_it_names_who_holds_the_rest_back():
    async def test(shop):
        await shop.call(commit, "mailers", {FIRST: 20, SECOND: 7})
        dry = await shop.say(f"{TRIM} --dry-run")
        *sentences, space, unseen = dry.stderr.splitlines()
        assert sentences == [
            "billing holds back 26 records of orders, which it has not read.",
            "billing holds back 10 records of orders, because it has no offset in orders-1.",
            "This deletes 4 records of orders.",
        ]
        assert space.startswith("Only whole segments are freed: about 0 bytes to ") and "offsets have expired" in unseen
        (effect,) = dry.rows
        assert (effect["records"], effect["freed_bytes_min"]) == (4, 0) and effect["freed_bytes_max"] > 0
        assert effect["holds"] == [
            {"topic": "orders", "partition": 0, "records": 26, "group": "billing", "reason": "unread"},
            {"topic": "orders", "partition": 1, "records": 10, "group": "billing", "reason": "no-offset"},
        ]
        assert (await shop.say(TRIM, 1)).stderr.startswith(dry.stderr) and read_starts(shop) == [0, 0]
        await shop.say("group delete billing -y")
        assert [each["deleted"] for each in (await shop.say(f"{TRIM} -p 1 -y")).rows] == [7]
        done = await shop.say(f"{TRIM} -y")
        assert done.stderr == "mailers holds back 13 records of orders, which it has not read.\n"
        assert (await shop.say(TRIM)).stderr == done.stderr and read_starts(shop) == [20, 7]
        await shop.say("group delete mailers -y")
        assert "because no group or queue has offsets" in (await shop.say(TRIM)).stderr and read_starts(shop) == [20, 7]

    with_shop(test)


def test_what_is_unknown_holds_everything():
    def find(members=None, letters=None):
        readers = Readers([Reader("a", CLASSIC, {FIRST: 5}), Reader("q", SHARE, {FIRST: 7})], members=members or {})
        return choose_holds({FIRST: 9}, {FIRST: 9}, readers, letters or {})[FIRST]

    assert find() == find({"a": None, "b": {"clicks"}}) == Hold(5, Reason.UNREAD, "a")
    assert find({"b": None}) == Hold(0, Reason.UNKNOWN_TOPICS, "b")
    assert find(letters={"q": ClientError()}) == Hold(0, Reason.UNKNOWN_LETTERS, "q")


def test_an_idle_queue_holds_back_only_the_partitions_with_unfinished_records():
    def work(client):
        alter_start_offsets(client, "jobs", {FIRST: 0, SECOND: 0})
        worker = ShareConsumer(client, "jobs", ["orders"])
        assert sum(len(worker.poll(1, 100)) for _ in range(6)) == 2
        worker.acknowledge(FIRST, dict.fromkeys(range(30), Acknowledgement.ACCEPT))
        worker.acknowledge(SECOND, dict.fromkeys(range(1, 10), Acknowledgement.ACCEPT))

    async def test(shop):
        await shop.say("group delete billing -y")
        await shop.call(work)
        assert "has not finished up to" not in (await shop.say(f"{TRIM} --dry-run")).stderr
        assert "The queue jobs holds back 10 records" in (await shop.say(f"{TRIM} -y")).stderr
        assert read_starts(shop) == [30, 0]

    with_shop(test)


def test_a_queue_has_not_read_the_records_that_replace_lost_ones():
    async def test(shop):
        (machine,) = shop.machines
        await shop.say("group delete billing -y")
        await shop.say("group seek jobs --share -t orders --to start -y")
        await asyncio.sleep(5)
        machine.disk.write_back("/")
        for _ in range(5):
            await shop.produce("orders")
        await shop.say("group seek jobs --share -t orders --to end -y")
        machine.disk.write_back(f"{DATA}/{SHARE_STATE_TOPIC}-0")
        machine.disk.write_back(f"{DATA}/{GROUP_METADATA_TOPIC}-0")
        machine.end(with_power=False)
        await asyncio.sleep(1)
        await shop.start(machine)
        await asyncio.sleep(30)
        for _ in range(5):
            assert not await shop.produce("orders")
        assert await shop.export("jobs") == [35, 10]
        assert "The queue jobs holds back 5 records" in (await shop.say(f"{TRIM} -y")).stderr
        assert read_starts(shop) == [30, 10]

    with_shop(test)


def test_a_rebalancing_group_may_read_the_topic():
    async def test(shop):
        consumer = ClassicConsumer(shop, "late", {"orders": 2})
        await asyncio.sleep(1)
        assert "late holds back" in (await shop.say(f"{TRIM} -y")).stderr and read_starts(shop) == [0, 0]
        consumer.crash()

    with_shop(test)


@pytest.mark.parametrize("copies", [False, True])
def test_a_dead_letter_without_a_copy_keeps_its_record_until_the_replay(copies):
    def fail_a_job(client):
        queue_with_dead_letters(client, "workers", "jobs", copies=copies)
        reject_all(client, "workers", "jobs", [NewRecord(b"key", b"job")])

    async def test(shop):
        with patch.object(Producer.__init__, "__defaults__", (0, lambda: shop.clock.wall_ms() / 1000)):
            await shop.call(fail_a_job)
            await asyncio.sleep(5)
            done = await shop.say("topic trim jobs --read -y")
            assert ("replaying its dead letters" in done.stderr, read_starts(shop, "jobs", 1)) == (not copies, [copies])
            await shop.say("group replay workers -y")
            assert "dead letters" not in (await shop.say("topic trim jobs --read -y")).stderr

    with_shop(test)


def test_it_refuses_if_a_group_could_be_hidden():
    async def without_permission(shop):
        await shop.say("acl allow User:other describe cluster")
        await asyncio.sleep(1)
        assert "no right to describe cluster. Nothing was deleted." in (await shop.say(f"{TRIM} -y", 1)).stderr
        assert read_starts(shop) == [0, 0]

    async def without_coordinator(shop):
        async def stop_others():
            await shop.stop(*shop.machines[1:])

        with while_asking(stop_others):
            assert "Not all groups could be checked" in (await shop.say(TRIM, 1)).stderr
        assert read_starts(shop) == [0, 0]

    with_shop(
        without_permission, settings={"authorizer.class.name": AUTHORIZER, "allow.everyone.if.no.acl.found": "true"}
    )
    with_shop(
        without_coordinator,
        size=2,
        settings={"offsets.topic.replication.factor": "1", "offsets.topic.num.partitions": "2"},
    )


def test_only_whole_segments_count_unless_a_full_disk_loses_all_records():
    assert estimate_bytes(1000, range(100, 200), 175, 300, False) == (600, 750)
    assert estimate_bytes(1000, range(100, 200), 200, 3000, False) == (0, 1000)
    assert estimate_bytes(1000, range(100, 200), 200, 3000, True) == (1000, 1000)
    assert estimate_bytes(1000, range(100, 200), 50, 300, True) == (0, 0)


class RandomReaders:
    """Makes random readers of one topic. `limits` has, for each, the offsets before which it has read everything."""

    def __init__(self, shop, rng, topic):
        self.shop, self.rng, self.topic = shop, rng, topic
        self.ends = {TopicPartition(topic, each): rng.randint(1, 12) for each in range(rng.randint(1, 3))}
        self.stable = dict(self.ends)
        self.limits, self.consumers = {}, []

    async def set_up(self):
        shop, rng = self.shop, self.rng
        await shop.create(self.topic, *[[1]] * len(self.ends))
        records = [NewRecord(None, b"x", key.partition) for key, end in self.ends.items() for _ in range(end)]
        await shop.call(Producer(clock=lambda: shop.clock.wall_ms() / 1000).write, self.topic, records)
        if rng.random() < 0.3:
            await self.open_transaction()
        kinds = [self.add_group, self.add_queue, self.add_member]
        for add in rng.choices(kinds, [6, 3, 1], k=rng.randint(0, 3)):
            await add(f"{self.topic}-{len(self.limits)}")

    async def open_transaction(self):
        key = TopicPartition(self.topic, 0)
        found = await self.shop.ask(InitProducerIdRequest(transactional_id=None), 1, InitProducerIdResponse)
        records = [Record(at, self.shop.clock.wall_ms(), None, b"x") for at in range(9)]
        batch = build_batch(
            records, producer_id=found.producer_id, producer_epoch=0, base_sequence=0, is_transactional=True
        )
        request = produce_request({key: batch})
        request.transactional_id = "open"
        assert (
            not (await self.shop.ask(request, VERSION, ProduceResponse)).responses[0].partition_responses[0].error_code
        )
        self.ends[key] += len(records)

    async def add_group(self, name):
        rng = self.rng
        offsets = {key: rng.randint(0, end + 2) for key, end in self.ends.items() if rng.random() < 0.9}
        if offsets:
            await self.shop.call(commit, name, offsets)
            self.limits[name] = {key: each for key, each in offsets.items() if each <= self.ends[key]}

    async def add_member(self, name):
        self.consumers.append(
            self.rng.choice([ClassicConsumer, ModernConsumer])(self.shop, name, {self.topic: len(self.ends)})
        )
        self.limits[name] = {}
        await self.shop.until(lambda: self.consumers[-1].epoch > 0)

    async def add_queue(self, name):
        def work(client):
            alter_start_offsets(client, name, dict.fromkeys(self.ends, 0))
            worker, done = ShareConsumer(client, name, [self.topic]), {key: set() for key in self.ends}
            share = self.rng.choice([0.8, 1])
            for _ in range(6):
                for each in worker.poll(1, 100):
                    accepted = [
                        at
                        for run in each.runs
                        for at in range(run.first_offset, run.last_offset + 1)
                        if self.rng.random() < share
                    ]
                    worker.acknowledge(each.partition, dict.fromkeys(accepted, Acknowledgement.ACCEPT))
                    done[each.partition].update(accepted)
            worker.close()
            return {key: min(set(range(self.ends[key] + 1)) - done[key]) for key in done}

        self.limits[name] = await self.shop.call(work)

    async def change(self):
        """A group moves back or forth, or a new one appears."""
        groups = [each["group"] for each in (await self.shop.say("group list --type classic --state empty")).rows]
        name = self.rng.choice([f"{self.topic}-new", *(each for each in groups if each in self.limits)])
        offsets = {key: self.rng.randint(0, end) for key, end in self.ends.items()}
        await self.shop.call(commit, name, offsets)
        self.limits[name] = offsets

    def list_read(self):
        limits = self.limits.values()
        return [
            min(stable, min((each.get(key, 0) for each in limits), default=0)) for key, stable in self.stable.items()
        ]


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.long) for each in range(1, 12))])
def test_it_deletes_only_what_random_readers_have_read(seed):
    shop, rng = Shop(1, {UNVERIFIED: "false"}), random.Random(seed)

    async def test():
        await shop.fill()  # The members need a coordinator at once.
        deleted = 0
        for number in range(20):
            readers = RandomReaders(shop, rng, f"t{number}")
            await readers.set_up()
            shown = readers.list_read()
            with while_asking(readers.change if rng.random() < 0.4 else lambda: asyncio.sleep(0)):
                done = await shop.say(f"topic trim {readers.topic} --read")
            starts = read_starts(shop, readers.topic, len(shown))
            read = list(map(min, shown, readers.list_read(), strict=False))
            assert list(map(min, starts, read, strict=False)) == starts, (done.stderr, readers.limits)
            # A queue's start offset can be one acknowledgement behind.
            assert starts == read or "The queue" in done.stderr, (done.stderr, readers.limits)
            deleted += sum(starts)
            for each in readers.consumers:
                await each.close()
        assert deleted

    shop.run(test)
