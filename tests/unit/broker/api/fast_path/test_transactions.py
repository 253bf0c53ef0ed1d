"""The first batch of a transaction and its commit marker have the same effect on the fast path and the general path."""

import asyncio
import random
from collections import Counter

import pytest

from protocol.coordinator.partitioning import TRANSACTION_STATE_TOPIC
from protocol.errors import ErrorCode
from protocol.messages.produce import ProduceRequest
from protocol.records.builder import build_batch
from protocol.records.record import Record
from protocol.records.walk import NATIVE
from storage.log import Log
from tests.support.needs import needs
from tests.support.wire import frame
from tests.unit.broker import transactions
from tests.unit.broker.api.fast_path.twins import NOW_MS, TRANSACTIONAL_ID, Time, twins

pytestmark = [pytest.mark.extended, pytest.mark.virtual_time]

STEPS = 500
PARTITIONS = (("usual", 0), ("usual", 1), ("small", 0), ("stamped", 0), ("packed", 0), ("pair", 0))


class Producer:
    """Follows the protocol, except that one value in twenty is off by one."""

    def __init__(self, producer_id, draw):
        self.id, self.epoch, self._draw = producer_id, 0, draw
        self.bumps_epoch = producer_id % 2 == 0
        self._coordinator_epoch = 1

    def _nearly(self, value):
        return max(0, value + self._draw.choices((0, -1, 1), (38, 1, 1))[0])

    def produce(self, node):
        topics = {}
        for topic, index in self._draw.sample(PARTITIONS, self._draw.choice((1, 1, 2))):
            entry = node.replicas.replica(topic, index).log.producer_state.producers.get(self.id)
            sequence = entry.last_sequence + 1 if entry is not None and entry.producer_epoch == self.epoch else 0
            batch = build_batch(
                [Record(offset, NOW_MS, b"k", bytes(300)) for offset in range(self._draw.randint(1, 3))],
                producer_id=self.id,
                producer_epoch=self._nearly(self.epoch),
                base_sequence=self._nearly(sequence),
                is_transactional=True,
            )
            topics.setdefault(topic, []).append(ProduceRequest.PartitionProduceData(index=index, records=batch))
        data = [ProduceRequest.TopicProduceData(name=name, partition_data=each) for name, each in topics.items()]
        request = ProduceRequest(transactional_id=TRANSACTIONAL_ID, acks=-1, timeout_ms=60_000, topic_data=data)
        return frame(request, 12 if self.bumps_epoch else 11)

    def end(self):
        self.epoch += self.bumps_epoch
        self._coordinator_epoch += self._draw.random() < 0.1
        return transactions.marker(
            *PARTITIONS,
            producer_id=self.id,
            epoch=self._nearly(self.epoch),
            coordinator_epoch=self._nearly(self._coordinator_epoch),
            is_commit=self._draw.random() < 0.8,
            transaction_version=2 if self.bumps_epoch else 0,
        )


def coordinator(node, error, is_remote, interruption):
    """`interruption` is a marker that arrives while the coordinator is asked."""

    def answer(_, partitions, __):
        if not is_remote:
            return dict.fromkeys(partitions, error)

        async def later():
            if interruption is not None:
                node.services.transaction_markers.write(transactions.WriteTxnMarkersRequest(markers=[interruption]))
            return dict.fromkeys(partitions, error)

        return asyncio.ensure_future(later())

    return answer


async def end(twin, marker):
    writing = asyncio.ensure_future(transactions.write(twin.node, marker))
    await asyncio.sleep(0)
    stable_offsets = [replica.log.last_stable_offset for replica in twin.node.replicas]
    twin._follow()
    return stable_offsets, await writing


def state_of(twin):
    for replica in twin.node.replicas:
        state = replica.log.producer_state
        yield repr(state.producers), state.undecided(), sorted(state._verifications)
        yield [segment.aborted for segment in replica.log.segments]
    yield from twin.state()


async def test_random_transactions(tmp_path, monkeypatch, seed):
    needs(NATIVE, "the C extension (ops/build_native.py)")
    draw, taken, append_next = random.Random(seed), Counter(), Log.append_next

    def only_on_one_node(log, data, batch, leader_epoch, now_ms, boundary=None):
        offset = (
            -1
            if log.log_dir.startswith(str(tmp_path / "general"))
            else append_next(log, data, batch, leader_epoch, now_ms, boundary)
        )
        taken[type(boundary).__name__] += offset >= 0
        return offset

    monkeypatch.setattr(Log, "append_next", only_on_one_node)
    producers = [Producer(producer_id, draw) for producer_id in range(4)]
    async with twins(tmp_path, monkeypatch, Time(), is_secured=False) as both:
        fast, general = both
        for twin in both:
            await twin.node.create_topic(TRANSACTION_STATE_TOPIC)
        for step in range(STEPS):
            producer = draw.choice(producers)
            if draw.random() < 0.3:
                marker = producer.end()
                assert await end(fast, marker) == await end(general, marker), step
            else:
                request, is_remote = producer.produce(general.node), draw.random() < 0.5
                error = ErrorCode.INVALID_TXN_STATE if draw.random() < 0.1 else ErrorCode.NONE
                interruption = producer.end() if is_remote and draw.random() < 0.2 else None
                for twin in both:
                    twin.node.add_partitions.local = coordinator(twin.node, error, is_remote, interruption)
                assert await fast.ask(request) == await general.ask(request), step
            assert list(state_of(fast)) == list(state_of(general)), step
        assert list(fast.files()) == list(general.files())
    assert min(taken["VerificationGuard"], taken["CommitMarker"]) > STEPS // 20, taken
