"""A command asks before it deletes records, and says who has not read them. In virtual time."""

import asyncio
import random
from collections import Counter
from unittest.mock import patch

import pytest

from client.client import Client
from client.configs import describe_configs
from client.errors import UnreachableError
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC
from protocol.messages.produce import ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.simulation.power_cluster import PowerCluster
from tests.faults.simulation.transactional_producer import OLDER
from tests.support.virtual_commands import run_command, suspend_for
from tests.unit.broker.mini_node import produce_request
from tests.unit.broker.tiering.tiered_cluster import PER_SEGMENT, TieredCluster
from tests.unit.commands.client.test_administration import AUTHORIZER
from tests.unit.commands.migration.migration_cluster import read_records

MINUTE_MS = 60_000
DAY_MS = 86_400_000
NOTHING = "This deletes no records now."
QUICK = {"log.retention.check.interval.ms": "2000", "log.initial.task.delay.ms": "0", "log.cleaner.backoff.ms": "2000"}


async def run(cluster, line):
    with patch("admin.effects.settings.now_ms", cluster.clock.wall_ms):
        return await run_command(cluster, *line.split())


async def succeed(cluster, *lines):
    for line in lines:
        done = await run(cluster, line)
        assert done.code == 0, (line, done)
        await asyncio.sleep(0.1)
    return done


async def predict(cluster, line):
    (effect,) = (await succeed(cluster, f"{line} --dry-run")).rows
    return effect


async def check_question(cluster, line, *sentences):
    """The dry run and the question have the same sentences."""
    assert (await predict(cluster, line))["sentences"] == list(sentences), line
    done = await run(cluster, line)
    if sentences == (NOTHING,):
        assert done.code == 0 and NOTHING not in done.stderr, (line, done)
    else:
        assert (done.code, done.rows) == (1, []) and "confirm with --yes" in done.stderr, (line, done)
        assert "\n".join(sentences) in done.stderr


async def write(cluster, topic, ages_ms, number=0, key=b"key", value=bytes(100)):
    """Writes one batch."""
    batch = build_batch(Record(at, cluster.clock.wall_ms() - age, key, value) for at, age in enumerate(ages_ms))
    response = await cluster.ask(
        produce_request({(topic, number): batch}), 9, ProduceResponse, cluster.partition(topic, number).leader
    )
    assert not response.responses[0].partition_responses[0].error_code


async def add_orders(cluster, options=""):
    """`orders` has 30 records of last month, and 10 new ones. `billing` has read 25 of them."""
    await succeed(cluster, f"config set topic {GROUP_METADATA_TOPIC} cleanup.policy=compact")
    await succeed(cluster, f"topic create orders -c retention.ms=90d {options}")
    await write(cluster, "orders", [30 * DAY_MS] * 30 + [0] * 10)
    await succeed(cluster, "group seek billing -t orders --to 25 -y", "group seek audit -t orders --to end -y")


def older(age):
    return f"This deletes about 30 records of orders that are older than {age}.", "billing has not read 5 of them."


def test_a_change_asks_if_it_deletes_records_now():
    cluster = PowerCluster(1, QUICK)
    all_unread = "billing has not read 15 of them."

    async def test():
        await add_orders(cluster)
        for line, *sentences in (
            ("config set topic orders retention.ms=6m", *older("6 minutes")),
            ("topic alter orders -c retention.ms=36h", *older("36 hours")),
            ("config unset topic orders retention.ms", *older("7 days")),
            ("topic alter orders --unset retention.ms", *older("7 days")),
            ("config set topic orders retention.ms=60d", NOTHING),
            ("config set topic orders retention.bytes=1MB", NOTHING),
            ("config set topic orders delete.retention.ms=0", NOTHING),
            ("config set cluster log.retention.ms=2d", NOTHING),
            ("config set broker 1 log.retention.ms=3d", NOTHING),
            ("config unset topic orders retention.ms", *older("3 days")),
            (
                "config set topic orders retention.bytes=0",
                "This deletes about 40 records of orders that exceed the limit of 0 bytes for each partition.",
                all_unread,
            ),
            (
                "config set cluster log.cleanup.policy=compact",
                "This deletes up to 40 records of orders that have no key or are not the latest of their key.",
                all_unread,
            ),
            ("topic trim orders --before 28", "This deletes 28 records of orders.", "billing has not read 3 of them."),
            ("topic trim orders --before 0", NOTHING),
        ):
            await check_question(cluster, line, *sentences)
        *first, last_use, last = (await predict(cluster, "topic delete orders"))["sentences"]
        assert first == [
            "This deletes the topic orders with 40 records.",
            all_unread,
            "Groups with offsets in it that are stopped or use assign(): audit, billing.",
        ]
        assert last_use.startswith("Last write: in the last 2 minutes.")
        assert last == "A running client can create a deleted topic again, because of auto.create.topics.enable."
        await asyncio.sleep(10)
        assert (await predict(cluster, "topic trim orders --before end"))["records"] == 40, "nothing was deleted"
        done = await run(cluster, "config set topic orders retention.ms=6m flush.ms=soon")
        assert done.code == 1 and "This deletes" not in done.stderr and "flush.ms" in done.stderr
        await succeed(cluster, "config set topic orders retention.bytes=0 -y")
        await cluster.until(lambda: cluster.running[0].broker.replicas.find("orders", 0).log.log_start_offset == 40)

    cluster.run(test)


def test_defaults_and_a_paused_retention_count_for_the_topics_that_inherit_them():
    cluster = PowerCluster(1, QUICK | {"log.retention.hours": "240", "auto.create.topics.enable": "false"})

    async def test():
        await add_orders(cluster)
        await succeed(cluster, "config set cluster log.retention.ms=-1", "config unset topic orders retention.ms")
        await check_question(cluster, "config set cluster log.retention.ms=1d", *older("1 day"))
        await check_question(cluster, "config set broker 1 log.retention.ms=2d", *older("2 days"))
        await check_question(cluster, "config unset cluster log.retention.ms", *older("10 days"))
        await succeed(cluster, "config set broker 1 log.retention.ms=50d", "config set cluster log.retention.ms=1d")
        await check_question(cluster, "config unset broker 1 log.retention.ms", *older("1 day"))
        await succeed(
            cluster, "config set cluster barnabas.retention.paused=true", "config unset broker 1 log.retention.ms -y"
        )
        await check_question(cluster, "config unset cluster barnabas.retention.paused", *older("1 day"))
        assert "running client" not in str(await predict(cluster, "topic delete orders"))

    cluster.run(test)


def test_a_compacted_topic_refuses_a_trim_once_and_before_any_question():
    cluster = PowerCluster(1)

    async def test():
        await add_orders(cluster, "-p 3 -c cleanup.policy=compact")
        await write(cluster, "orders", [0], 1)
        done = await run(cluster, "topic trim orders --before end")
        assert done.code == 1 and done.stderr.count("barnabas: ") == 1 and "--yes" not in done.stderr
        assert "orders: A compacted topic cannot be trimmed" in done.stderr
        await succeed(cluster, "topic trim orders --before 0", "config set topic orders retention.ms=1d")
        effect = await predict(cluster, "config set topic orders cleanup.policy=delete")
        assert effect["sentences"][0] == "This deletes up to 30 records of orders that are older than 1 day."
        effect = await predict(cluster, "config set topic orders delete.retention.ms=1h")
        assert (
            effect["sentences"][0] == "This deletes up to 30 records of orders that are tombstones older than 1 hour."
        )

    cluster.run(test)


def test_apply_prints_the_same_sentences_and_keeps_its_questions(tmp_path):
    cluster, file = PowerCluster(1), tmp_path / "cluster.yaml"

    async def test():
        await add_orders(cluster)
        file.write_text("topics: {orders: {config: {retention.ms: 6m, flush.ms: 5}}}")
        for option in ("--dry-run", ""):
            done = await run(cluster, f"apply {file} {option}")
            assert done.code == 1 and "\n".join(older("6 minutes")) in done.stderr
            assert ("confirm with --yes" in done.stderr) == (not option)
            assert [[each["records"] for each in row.get("deletions", ())] for row in done.rows] == [[30], []]
        await succeed(cluster, "config set cluster log.retention.ms=-1", "config unset topic orders retention.ms")
        file.write_text("cluster: {config: {log.retention.ms: 1d}}\ntopics: {orders: {config: {retention.ms: 60d}}}")
        done = await run(cluster, f"apply {file}")
        assert done.code == 1 and NOTHING in done.stderr and "confirm with --yes" in done.stderr

    cluster.run(test)


def test_what_cannot_be_seen_is_named():
    cluster = PowerCluster(1, {"authorizer.class.name": AUTHORIZER, "allow.everyone.if.no.acl.found": "true"})

    async def test():
        await add_orders(cluster)
        await succeed(cluster, "acl allow User:other describe group billing")
        hidden = "Groups may be hidden, because this login has no right to describe group billing."
        await check_question(cluster, "config set topic orders retention.ms=1d", older("1 day")[0], hidden)
        await succeed(cluster, f"acl allow User:other describe topic {GROUP_METADATA_TOPIC}")
        effect = await predict(cluster, "config set cluster log.retention.ms=1d")
        assert effect["needs_confirmation"] and not effect["are_records_known"]
        await succeed(cluster, "acl allow User:ANONYMOUS describe topic events")
        effect = await predict(cluster, "config set cluster log.retention.ms=1d")
        assert "events-0 this deletes: this login has no right to read the settings." in effect["sentences"][0]
        await check_question(cluster, "config set cluster log.retention.ms=30d", NOTHING)
        await succeed(cluster, "acl allow User:other describe cluster")
        effect = await predict(cluster, "config set topic orders retention.bytes=1GB")
        assert effect["topics"][0]["unknown_partitions"] == [0] and not effect["are_groups_known"]
        assert "the size is not reported" in effect["sentences"][0] and "describe cluster" in effect["sentences"][1]

    cluster.run(test)


def test_a_partition_without_a_leader_is_unknown_and_another_brokers_default_counts():
    cluster = PowerCluster(3)

    def fail_at_second_broker(*arguments, to, **named):
        if to == 2:
            raise UnreachableError("timed out")
        return describe_configs(*arguments, to=to, **named)

    async def test():
        await cluster.create("orders", [1, 2])
        await cluster.create("alone", [3])
        await succeed(cluster, "config set topic orders retention.ms=-1", "config set broker 1 log.retention.ms=90d")
        await write(cluster, "orders", [30 * DAY_MS] * 30)
        await check_question(cluster, "config unset topic orders retention.ms", older("7 days")[0])
        await succeed(cluster, "config set broker 2 log.retention.ms=90d")
        await check_question(cluster, "config unset topic orders retention.ms", NOTHING)
        with patch("admin.effects.settings.describe_configs", fail_at_second_broker):
            effect = await predict(cluster, "config set broker 2 log.retention.ms=1d")
        assert {each["topic"] for each in effect["topics"] if each["unknown_partitions"]} >= {"orders", "events"}
        assert "alone" not in str(effect)
        await cluster.crash(3)
        await cluster.until(lambda: not cluster.partition("alone").has_leader)
        await asyncio.sleep(1)
        unknown = "It is unknown how many records of alone-0 this deletes: there is no leader."
        await check_question(cluster, "config set topic alone retention.ms=1d", unknown)
        await check_question(cluster, "config set topic alone retention.ms=100d", NOTHING)

    cluster.run(test)


def test_a_tiered_topic_asks_only_if_records_leave_the_store():
    cluster = TieredCluster()

    async def test():
        await cluster.create({"local.retention.bytes": None})
        await cluster.write_segments(3)
        await check_question(cluster, "config set topic tiered local.retention.bytes=1 local.retention.ms=1", NOTHING)
        await cluster.until(lambda: cluster.log.local_start_offset == 3 * PER_SEGMENT)
        await check_question(cluster, "config set topic tiered retention.bytes=1MB", NOTHING)
        await check_question(
            cluster,
            "config set topic tiered remote.storage.enable=false remote.log.delete.on.disable=true",
            f"This deletes {3 * PER_SEGMENT} records of tiered that are only in the object store.",
        )
        predicted = (await predict(cluster, "config set topic tiered retention.bytes=300"))["records"]
        await succeed(cluster, "config set topic tiered retention.bytes=300 -y")
        await asyncio.sleep(60)
        assert 0 < cluster.log.log_start_offset <= predicted < cluster.end_offset

    cluster.run(test)


def test_many_topics_take_few_requests_and_few_sentences():
    cluster, count, sent, ask_at = PowerCluster(1), 30, Counter(), Client.ask_at

    def count_request(client, address, request, *arguments, **named):
        sent[type(request).__name__] += 1
        return ask_at(client, address, request, *arguments, **named)

    async def test():
        names = [f"many-{each:02}" for each in range(count)]
        await succeed(cluster, f"topic create {' '.join(names)}")
        for name in names:
            await write(cluster, name, [DAY_MS])
            await succeed(cluster, f"group seek g{name[-2:]} -t {name} --to start -y")
        for line in (
            "config set topic many* retention.ms=1h --dry-run",
            "config set topic many* cleanup.policy=compact,delete -y",
            "config unset topic many* cleanup.policy",
            "topic alter many* -c retention.ms=2d",
            "topic trim many* --before end -y",
            "topic delete many* -y",
        ):
            sent.clear()
            with patch.object(Client, "ask_at", count_request):
                done = await succeed(cluster, line)
            assert sent.total() < count, (line, sent)
            if "--dry-run" in line:
                assert len(done.rows[0]["topics"]) == count and done.rows[0]["sentences"][10:] == [
                    "It also deletes about 25 records of 25 more topics.",
                    "Some of those are unread by g05, g06, g07, g08, g09 and 20 more.",
                ]
            else:
                assert [each.get("topic") or each["name"] for each in done.rows] == names

    cluster.run(test)


def list_offsets(log):
    return {each.offset for each in read_records(log) if each.offset >= log.log_start_offset}


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.long) for each in range(1, 12))])
def test_the_predicted_numbers_bound_what_the_node_deletes(seed):
    cluster, rng = PowerCluster(1, QUICK, seed=seed), random.Random(seed)

    async def fill(topic, partitions):
        """Ages are mostly falling, and far from every limit, so that the test's duration changes nothing."""
        producer = await cluster.transactional_producer(OLDER, topic)
        producer.topic = topic
        for number in range(partitions):
            batches = rng.randrange(25)
            for batch in range(batches):
                days = [max(batches - batch + rng.choice((0, 0, 0, 0, -9, 9)), -0.5) for _ in range(rng.randint(1, 4))]
                ages = [int((each + 0.5) * DAY_MS) for each in days]
                value = rng.choice((None, bytes(5), bytes(rng.randrange(300))))
                await write(cluster, topic, ages, number, b"%d" % rng.randrange(5), value)
                if rng.random() < 0.03:  # The marker has the present time.
                    await producer.send_records(number, [Record(0, cluster.clock.wall_ms() - ages[0], b"t", value)])
                    await producer.end(is_commit=rng.random() < 0.5)

    async def try_change(topic, start, change):
        partitions = rng.randint(1, 3)
        settings = f"retention.ms=-1 internal.segment.bytes={rng.choice((1500, 3000, 1 << 20))} {start}"
        await succeed(cluster, f"topic create {topic} -p {partitions} -c {' -c '.join(settings.split())}")
        await fill(topic, partitions)
        await asyncio.sleep(10)
        logs = [cluster.running[0].broker.replicas.find(topic, each).log for each in range(partitions)]
        positions = {}
        for group, option in ((f"{topic}-group", ""), (f"{topic}-queue", "--share")):
            chosen = rng.sample(range(partitions), rng.randint(1, partitions))
            positions[group] = {each: rng.randint(0, logs[each].log_end_offset) for each in chosen}
            for number, offset in positions[group].items():
                await succeed(cluster, f"group seek {group} {option} -t {topic}:{number} --to {offset} -y")
        before = list(map(list_offsets, logs))
        line = change.format(topic=topic, days=rng.randint(1, 20), size=rng.randrange(5000), offset=rng.randrange(50))
        effect = await predict(cluster, line)
        await succeed(cluster, f"{line} -y")
        await asyncio.sleep(20)
        lost = [old - list_offsets(log) for old, log in zip(before, logs, strict=True)]
        predicted = effect["topics"][0] if effect["needs_confirmation"] else {"records_max": 0, "unread": []}
        assert sum(map(len, lost)) <= predicted["records_max"], (line, effect)
        if "trim" in line:
            assert sum(log.log_start_offset for log in logs) == effect["records"]
        elif "bytes" not in line:
            assert effect["records"] == predicted["records_max"]
        unread = {each["group"]: each["records_max"] for each in predicted["unread"]}
        for group, offsets in positions.items():
            missed = sum(offset >= offsets.get(number, 0) for number, some in enumerate(lost) for offset in some)
            assert missed <= unread.get(group, 0), (line, group, effect)
        return any(lost)

    async def test():
        await cluster.create(SHARE_STATE_TOPIC, [1])
        compacted = "cleanup.policy=compact min.cleanable.dirty.ratio=0"
        cases = (
            ("", "config set topic {topic} retention.ms={days}d"),
            ("", "config set topic {topic} retention.bytes={size}"),
            ("", "config set topic {topic} retention.bytes={size} retention.ms={days}d"),
            ("", "config unset topic {topic} retention.ms"),
            ("", "topic trim {topic} --before {offset}"),
            ("min.cleanable.dirty.ratio=0", "config set topic {topic} cleanup.policy=compact"),
            (f"{compacted} min.compaction.lag.ms=99d", "config set topic {topic} min.compaction.lag.ms={days}d"),
            (compacted, "config set topic {topic} cleanup.policy=delete retention.ms={days}d"),
        )
        assert sum([await try_change(f"t{number}", *each) for number, each in enumerate(cases)]) >= 2

    cluster.run(test)


def test_an_estimate_by_size_names_a_group_that_may_lose_records():
    cluster = PowerCluster(1, QUICK)

    async def test():
        await add_orders(cluster)
        for _ in range(2):
            await write(cluster, "orders", [0], value=bytes(20_000))
        line = "config set topic orders retention.bytes=25KB"
        assert (await predict(cluster, line))["sentences"][1:] == [
            "billing loses up to 17 unread records if the newer records are larger.",
            "audit loses up to 2 unread records if the newer records are larger.",
        ]
        await succeed(cluster, "config set topic orders max.message.bytes=21KB")
        assert (await predict(cluster, line))["sentences"][1:] == [
            "billing loses up to 16 unread records if the newer records are larger.",
            "audit loses up to 1 unread record if the newer records are larger.",
        ]

    cluster.run(test)


def test_a_forgotten_unit_gets_a_warning_and_a_pattern_skips_protected_topics():
    cluster = PowerCluster(1, QUICK)

    async def test():
        await add_orders(cluster)
        await succeed(cluster, "topic create other")
        assert "means 30 milliseconds" in (await succeed(cluster, "config set topic other retention.ms=30")).stderr
        assert not (await succeed(cluster, "config set topic other retention.ms=30ms")).stderr
        await succeed(cluster, "config unset topic other retention.ms", "topic protect other")
        await write(cluster, "other", [0])
        assert (await predict(cluster, "topic alter other -p 2"))["sentences"] == [NOTHING]
        for option, deleted in ("--before 5", 5), ("--read", 20):
            done = await run(cluster, f"topic trim o* {option} -y")
            assert (done.code, [(each["topic"], each["deleted"]) for each in done.rows]) == (1, [("orders", deleted)])
            assert "topic unprotect other" in done.stderr

    cluster.run(test)


def test_an_answer_covers_only_the_topics_that_were_shown():
    cluster = PowerCluster(1, QUICK)

    async def add_record():
        await write(cluster, "a", [0])

    async def recreate():
        await succeed(cluster, "topic delete a -y", "topic create a")
        await add_record()

    async def test():
        await succeed(cluster, "topic create a")
        for line, meanwhile in (
            ("topic delete a", add_record),
            ("topic delete a", recreate),
            ("topic trim a --before end", recreate),
        ):
            with patch("commands.client.deletions.confirm", lambda *_, run=meanwhile, **__: suspend_for(run)):
                done = await run(cluster, line)
            assert done.code == 1 and "effect on topic a has changed" in done.stderr, line
            assert (await predict(cluster, "topic delete a"))["records"] == 1
        with patch("commands.client.deletions.confirm", lambda *_, **__: suspend_for(add_record)):
            await succeed(cluster, "topic delete a")

    cluster.run(test)
