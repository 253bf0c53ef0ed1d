"""Random crashes and power failures, also of all nodes with default settings, against docs/run/durability.md.

The checkers of `World` assume that no acknowledged record is ever lost, so these seeds have clients and checks of their
own.
"""

import asyncio
import random
from itertools import count

from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from tests.faults.simulation.check_comparison import ComparisonCheck
from tests.faults.simulation.choice_world import ChoiceWorld
from tests.faults.simulation.clients import last_epoch
from tests.faults.simulation.distance_world import DistanceWorld
from tests.faults.simulation.group_client import OF_ONE_GROUP
from tests.faults.simulation.plan import CHOICES, DISTANCE, POWER
from tests.faults.simulation.power_cluster import DURABLE, LEDGER, WITHOUT_SYNCS, PowerCluster, try_commit
from tests.faults.simulation.scenario import Scenario
from tests.faults.simulation.stable_reads import stable_records
from tests.faults.simulation.transaction_history import Outcome
from tests.faults.simulation.transactional_producer import NEWER, OLDER, FencedError, MustAbortError
from tests.faults.simulation.world import World
from tests.support.requests_in_memory import TOPIC_RESOURCE

FAULTS = 4
FIRST_NUMBER = 1000
"""A transaction commits its number as the leader epoch of offset 0, where no loss changes it."""
MODES = ("default", "default", "default", "durable", "synced ledger", "without syncs", "only crashes")


def new_world(seed, log=None):
    scenarios = {POWER: PowerWorld, CHOICES: ChoiceWorld, DISTANCE: DistanceWorld}
    return next((each for seeds, each in scenarios.items() if seed in seeds), World)(seed, log=log)


class PowerWorld(Scenario):
    def __init__(self, seed, log=None):
        self.rng = rng = random.Random(seed)
        self.size = 1 if seed % 2 else 3
        self.mode = MODES[seed % len(MODES)]
        settings = {"durable": DURABLE, "without syncs": WITHOUT_SYNCS}.get(self.mode, {})
        settings = settings | {"min.insync.replicas": str(min(self.size, rng.choice((1, 2, 2))))}
        settings["barnabas.scrub.interval.ms"] = "5000"
        super().__init__(seed, PowerCluster(self.size, settings, seed=seed, has_elr=rng.random() < 0.8), log)
        self.loop, self.brokers, self.sleep = self.cluster.loop, self.cluster.machines, asyncio.sleep
        self._comparison_check = ComparisonCheck(self)
        self._is_stopping = False
        self._acknowledged = []
        self._at_risk = set()
        """The records and transactions that the table allows to be lost."""
        self._written_back = 0
        """The number of acknowledged records that have reached a disk that the next election waits for."""
        self._may_adjust = False
        self._consumed = set()
        self._transactions = {}
        """The outcome by value; FAIL until a commit is requested."""

    def run(self):
        with self._comparison_check.listening():
            result = super().run()
        result.counts["acknowledged"] = len(self._acknowledged)
        return result

    async def _main(self):
        self.say(f"{self.size} nodes, {self.mode}")
        if self.mode == "synced ledger":
            await self.cluster.configure(TOPIC_RESOURCE, LEDGER, {"flush.messages": 1})
            await asyncio.sleep(1)
        writers = asyncio.gather(self._produce(), self._transact("older", OLDER), self._transact("newer", NEWER))
        consumer = asyncio.ensure_future(self._consume())
        for _ in range(FAULTS):
            await self._make_progress(writers)
            await self._strike()
        await self._make_progress(writers)
        self._is_stopping = True
        await writers
        await self._check_records()
        await self._check_transactions()
        assert not consumer.done(), consumer
        consumer.cancel()
        if not self._may_adjust:
            assert not any(each.losses for each in self.cluster.all_partitions()), "a loss is stored"
            assert not self.counts["fencings"], "a producer was fenced although nothing was lost"
        await self._comparison_check.plant_difference()

    async def _make_progress(self, writers):
        records, commits = len(self._acknowledged) + 5, self.counts["commits"] + 2
        await self.cluster.until(
            lambda: writers.done() or (len(self._acknowledged) >= records and self.counts["commits"] >= commits)
        )
        assert not writers.done(), writers.exception()

    # Faults.

    async def _strike(self):
        cluster, rng = self.cluster, self.rng
        nodes = rng.sample(list(cluster.nodes), self.size if rng.random() < 0.75 else 1)
        loses_power = self.mode != "only crashes" and rng.random() < 0.8
        if rng.random() < 0.5:
            cluster.write_back(nodes=[rng.choice(list(cluster.nodes))])
            self._written_back = len(self._acknowledged)
        await asyncio.sleep(rng.uniform(0, 0.5))
        for _ in range(rng.randrange(3)):
            cluster.write_back(str(rng.choice(list(cluster.running[0].directories.logs))))
            await asyncio.sleep(rng.uniform(0, 0.1))
        self.counts["faults"] += 1
        self.say(f"{'power failure' if loses_power else 'kill -9'} of {nodes}")
        await self._crash(nodes, loses_power)
        if len(nodes) == self.size and rng.random() < 0.3:
            await cluster.boot(*nodes)
            await asyncio.sleep(rng.uniform(0, 0.3))
            self.say("again, during the recovery")
            await self._crash(nodes, loses_power)
        await cluster.boot(*nodes, pause_s=rng.choice((0, 0, 1, 12)) if len(nodes) > 1 else 0)
        await cluster.until_healthy()
        self.say(f"healthy: {cluster.adjustments}")
        assert not cluster.unclean_elections

    async def _crash(self, nodes, loses_power):
        await self.cluster.crash(*nodes, loses_power=loses_power, keeps_some=True)
        if not loses_power or len(nodes) < self.size or self.mode == "durable":
            return
        self._may_adjust = True
        self._at_risk.update(self._acknowledged[self._written_back :])
        if self.mode == "without syncs" or (self.size > 1 and self.mode != "synced ledger"):
            self._at_risk.update(self._transactions)

    # Clients, which survive every fault.

    async def _produce(self):
        client = self.cluster.client()
        producer_id, epoch = await client.begin_producing()
        for sequence in count():
            value = b"%d" % sequence
            result = await self.cluster.write(
                [value], client, producer_id=producer_id, producer_epoch=epoch, base_sequence=sequence
            )
            assert not result.error_code, f"sequence {sequence} is refused"
            self._acknowledged.append(value)
            if self._is_stopping:
                return
            await client.pause(0.4)

    async def _consume(self):
        group, sends_epochs = self.cluster.group(), self.rng.random() < 0.5
        while True:
            await group.pause(0.4)
            offsets = await group.awaited_offsets([0])
            fetched = await group.fetch(0, max(offsets[0], 0), 1 << 20, 500)
            # A client without a membership has to notice by itself that its position has moved.
            if fetched is not None and fetched.records and await group.committed([0]) == offsets:
                records, position = stable_records(fetched, offsets[0])
                self._consumed.update(bytes(each.value) for each in records)
                epoch = last_epoch(fetched) if sends_epochs else -1
                self.counts["offsets committed"] += await try_commit(group, position, epoch)

    async def _transact(self, name, dialect):
        numbers = count(FIRST_NUMBER)
        while True:
            producer = await self.cluster.transactional_producer(dialect, name)
            try:
                while not self._is_stopping and await self._run_transaction(producer, name, next(numbers)):
                    await producer.pause(0.6)
                if self._is_stopping:
                    return await self.cluster.transactional_producer(dialect, name)
            except (FencedError, MustAbortError) as error:
                self.say(f"{name}: {error!r}")
            self.counts["fencings"] += producer.is_fenced

    async def _run_transaction(self, producer, name, number):
        value = f"{name} {number}".encode()
        self._transactions[value] = Outcome.FAIL
        await producer.renew()
        for partition in (0, 1, 0):
            await producer.send(partition, [value])
            await producer.pause(0.05)
        await producer.commit_offsets(name, {0: (0, number)})
        is_commit = producer.rng.random() < 0.75
        outcome = await producer.end(is_commit=is_commit)
        if is_commit:
            self._transactions[value] = outcome
        self.say(f"{value}: {'commit' if is_commit else 'abort'} {outcome}")
        return outcome is Outcome.OK

    # Checks.

    async def _check_records(self):
        values = await self.cluster.read()
        assert values == sorted(set(values), key=int), "records are duplicated or out of order"
        lost = set(self._acknowledged) - set(values)
        assert lost <= self._at_risk, f"lost: {sorted(lost - self._at_risk)}"
        self.counts["lost records"] = len(lost)
        await self.cluster.until(lambda: values[-1] in self._consumed)
        assert self._consumed >= set(values), f"the group has skipped {sorted(set(values) - self._consumed)}"

    async def _check_transactions(self):
        first, second = await self.cluster.read_ledger()
        allowed = {Outcome.OK: [(2, 1)], Outcome.INFO: [(2, 1), (0, 0)], Outcome.FAIL: [(0, 0)]}
        for value, outcome in self._transactions.items():
            found = first.count(value), second.count(value)
            if outcome is Outcome.FAIL or value not in self._at_risk:
                assert found in allowed[outcome], f"{value} ended with {outcome}, and has {found} records"
        for name in ("older", "newer"):
            group = self.cluster.group(name)
            await group.awaited_offsets([0], is_stable=True)
            request = OffsetFetchRequest(group_id=name, topics=None)
            response = await group.coordinator.ask(request, OffsetFetchResponse, OF_ONE_GROUP)
            stored = [f"{name} {each.partitions[0].committed_leader_epoch}".encode() for each in response.topics]
            last = [each for each in second if each.startswith(name.encode())][-1:]
            assert stored == last or self._at_risk.issuperset(stored + last), f"offsets of {stored}, records of {last}"
