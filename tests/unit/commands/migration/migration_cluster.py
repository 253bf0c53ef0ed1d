"""A destination in virtual time, with a `RandomSource`."""

import random
from unittest.mock import patch

from client.addresses import Address
from client.any_group import find_group, positions_of
from client.client import Client
from client.groups import CLASSIC
from protocol.ids import TopicPartition
from protocol.messages.produce import ProduceResponse
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.simulation.power_cluster import DURABLE, PowerCluster
from tests.support.virtual_cluster import PORT
from tests.support.virtual_commands import run_blocking, run_command, suspend_for
from tests.unit.broker.mini_node import produce_request
from tests.unit.commands.migration.random_source import HOST, RandomSource

ASK_AT = Client.ask_at
ORDERS = TopicPartition("orders", 0)


class KilledError(BaseException):
    pass


class MigrationCluster(PowerCluster):
    def __init__(self, size=1, settings=None, *, seed=0):
        defaults = {"default.replication.factor": str(size), "log.retention.check.interval.ms": "5000"}
        super().__init__(size, DURABLE | defaults | (settings or {}), seed=seed)
        self.source = RandomSource(random.Random(seed), self.clock.wall_ms)
        self.loop.steps_max = 20_000_000

    async def migrate(self, *options, patterns=("*",), killed_after=None, meanwhile=None):
        """Returns None if the command is killed, which happens after that many responses of the destination.

        `meanwhile` is (a number of responses, a coroutine function): the command is suspended while that runs.
        """
        count = 0

        def ask_unless_killed(*arguments, **named):
            nonlocal count
            if count == killed_after:
                raise KilledError
            count += 1
            if meanwhile is not None and count - 1 == meanwhile[0]:
                suspend_for(meanwhile[1])
            return ASK_AT(*arguments, **named)

        with (
            patch("commands.migration.command.open_client", self.source.new_client),
            patch("admin.migration.migration.Migration.read_clock_ms", staticmethod(self.clock.wall_ms)),
            patch("admin.migration.copier.run_in_parallel", lambda jobs: [job() for job in jobs]),
            patch.object(Client, "ask_at", ask_unless_killed),
        ):
            try:
                return await run_command(self, "migrate", "topics", *patterns, "--from", f"{HOST}:1", *options)
            except KilledError:
                return None

    async def succeed(self, *options, **named):
        done = await self.migrate(*options, **named)
        assert done.code == 0, done.stderr
        return done

    async def fail(self, *options, **named):
        done = await self.migrate(*options, **named)
        assert done.code == 1, done
        return done.stderr

    async def command(self, *words):
        done = await run_command(self, *words)
        assert done.code == 0, done
        return done.rows

    async def read_offsets(self, group):
        """Returns the group's offsets, or a queue's start offsets."""

        def read():
            with Client([Address(self.machines[0].host, PORT)]) as client:
                found = find_group(client, group) if group else None
                return positions_of(client, group, CLASSIC if found is None else found.type)

        return {key: each.offset for key, each in (await run_blocking(self, read)).items()}

    def settings_of(self, topic):
        return self.controller.node.quorum.cache.image.configs.of_topic(topic)

    def logs_of(self, topic, number=0):
        return [node.broker.replicas.find(topic, number).log for node in self.running]

    def assert_copied(self, name):
        """Compares every replica with the model, without the command's own comparison."""
        topic = self.source.topics[name]
        for number, source in enumerate(topic.logs):
            for log in self.logs_of(name, number):
                where = TopicPartition(name, number), log
                batches = read_batches(log)
                records = read_records(log)
                assert log.log_end_offset == source.stable_end and log.log_start_offset <= source.start, where
                assert not any(each.has_producer_id for each in batches), where
                assert not batches or batches[-1].records_count, where
                assert all(source.history.get(each.offset) == each for each in records), where
                kept = [each for each in records if each.offset >= source.start]
                assert {each.offset for each in source.committed()} <= {each.offset for each in kept}, where
                if "compact" in topic.settings["cleanup.policy"]:
                    assert latest_values(kept) == latest_values(source.committed()), where
                elif not topic.has_gaps:
                    assert [each.offset for each in records] == sorted(
                        offset for offset in source.history if offset >= log.log_start_offset
                    ), where
                for batch in batches:
                    assert all(each.timestamp <= batch.max_timestamp for each in batch.records()), where
                assert log.damage.find_missing(log.log_start_offset) is None and not log.needs_repair, where


def fill(cluster, log, count=30, age_ms=0):
    for number in range(count):
        log.write(cluster.clock.wall_ms() - age_ms, pairs=[(b"k%d" % log.end, b"v%d" % number)])
    return log


def add_orders(cluster, age_ms=0, **settings):
    return fill(cluster, cluster.source.add("orders", **settings)[0], age_ms=age_ms)


async def write_key(cluster, topic):
    """Writes a record that a compacted topic accepts too, as an application that has moved."""
    batch = build_batch([Record(0, cluster.clock.wall_ms(), b"own", b"new")])
    writer = await cluster.connect(cluster.nodes[cluster.partition(topic, 0).leader])
    response = await writer.ask(produce_request({(topic, 0): batch}), 9, ProduceResponse)
    assert not response.responses[0].partition_responses[0].error_code


def read_batches(log):
    data = b"".join(bytes(each.file().pread(each.size, 0)) for each in log.segments if each.size)
    return [each for each in iter_batches(data) if each.next_offset > log.log_start_offset]


def read_records(log):
    data = (each for each in read_batches(log) if not each.is_control)
    return [record for each in data for record in each.records() if record.offset >= log.log_start_offset]


def latest_values(records):
    return {key: value for key, value in {each.key: each.value for each in records}.items() if value is not None}
