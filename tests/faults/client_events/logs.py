"""Writes and reads partitions with plain requests, so that no library under test is the judge of another."""

import itertools

from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.waiting import poll
from tests.support.wire import ask

DEADLINE_S = 180
NO_TIMESTAMP = -1


class Logs:
    def __init__(self, cluster):
        self._cluster = cluster
        self._numbers = itertools.count()
        self.start_offsets = {}
        """Of the partitions that were trimmed."""

    def describe(self, node=None):
        """Returns all partitions as a node sees them, by default the first that runs."""
        bootstrap = (node or self._cluster.running_brokers[0]).bootstrap
        topics = ask(bootstrap, MetadataRequest(topics=None), 9, MetadataResponse).topics
        return {TopicPartition(topic.name, each.partition_index): each for topic in topics for each in topic.partitions}

    def append(self, partitions, count=1):
        """Appends records with unique values to each partition, and returns the offset after them."""
        return self._ask_leaders(partitions, lambda bootstrap, led: self._produce(bootstrap, led, count))

    def read(self, partitions):
        """Returns the values of each partition by offset."""
        return self._ask_leaders(partitions, self._fetch)

    def _ask_leaders(self, partitions, request):
        results = {}

        def attempt():
            described = self.describe()
            problems = {each: "no running leader" for each in partitions if each not in results}
            for node in self._cluster.running_brokers:
                led = {}
                for each in problems:
                    if each in described and described[each].leader_id == node.id:
                        led.setdefault(each.topic, []).append(each.partition)
                for partition, error, result in request(node.bootstrap, led) if led else ():
                    if error:
                        problems[partition] = ErrorCode(error).name
                    else:
                        results[partition] = result
                        del problems[partition]
            return problems

        poll(attempt, lambda problems: not problems, "all leaders respond", DEADLINE_S, pause_s=0.2)
        return results

    def _produce(self, bootstrap, led, count):
        def build(index):
            records = [Record(offset, NO_TIMESTAMP, None, b"%d" % next(self._numbers)) for offset in range(count)]
            return ProduceRequest.PartitionProduceData(index=index, records=build_batch(records))

        topics = [ProduceRequest.TopicProduceData(name=name, partition_data=[*map(build, led[name])]) for name in led]
        request = ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=topics)
        for topic in ask(bootstrap, request, 9, ProduceResponse).responses:
            for each in topic.partition_responses:
                yield TopicPartition(topic.name, each.index), each.error_code, each.base_offset + count

    def _fetch(self, bootstrap, led, from_offset=None):
        def build(name, index):
            offset = from_offset or self.start_offsets.get((name, index), 0)
            return FetchRequest.FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=2**24)

        topics = [
            FetchRequest.FetchTopic(topic=name, partitions=[build(name, each) for each in led[name]]) for name in led
        ]
        for topic in ask(bootstrap, FetchRequest(topics=topics), 12, FetchResponse).responses:
            for each in topic.partitions:
                records = (record for batch in iter_batches(each.records or b"") for record in batch.records())
                values = {record.offset: bytes(record.value).decode() for record in records}
                error = each.error_code
                if values and (next_offset := max(values) + 1) < each.high_watermark:  # A fetch ends with its segment.
                    ((_, error, rest),) = self._fetch(bootstrap, {topic.topic: [each.partition_index]}, next_offset)
                    values |= rest
                yield TopicPartition(topic.topic, each.partition_index), error, values
