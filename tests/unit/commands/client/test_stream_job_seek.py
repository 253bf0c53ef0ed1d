"""`group seek` warns that a stream job keeps its state, and leaves its internal topics alone."""

import pytest

from client.groups import commit, committed
from client.producer import NewRecord, Producer
from protocol.ids import TopicPartition
from tests.unit.commands.client.test_group_effects import FIRST, with_shop


async def create_read_topic(shop, name):
    """Returns a partition whose only record billing has read."""
    await shop.create(name, [1])
    await shop.call(Producer(clock=lambda: shop.clock.wall_ms() / 1000).write, name, [NewRecord(None, b"x", 0)])
    await shop.call(commit, "billing", {TopicPartition(name, 0): 1})
    return TopicPartition(name, 0)


async def read_offsets(shop, *partitions):
    positions = await shop.call(committed, "billing")
    return [positions[each].offset for each in partitions]


@pytest.mark.parametrize(
    ("library", "changelog", "repartition"),
    [
        ("Kafka Streams", "billing-sums-changelog", "billing-by-user-repartition"),
        ("Quix Streams", "changelog__billing--orders--default", "repartition__billing--orders--user"),
    ],
)
def test_a_job_is_warned_and_its_repartition_topic_moves_only_by_name(library, changelog, repartition):
    async def test(shop):
        await shop.create(changelog, [1])
        internal = await create_read_topic(shop, repartition)
        assert "twice" not in (await shop.say("group seek billing -t orders:0 --by 1 --dry-run")).stderr
        unconfirmed = await shop.say("group seek billing --to start --dry-run")
        assert f"a {library} job that has state (see the topic {changelog})" in unconfirmed.stderr
        assert "will count twice" in unconfirmed.stderr and f"stay as they are: {repartition}" in unconfirmed.stderr
        await shop.say("group seek billing --to start -y")
        assert await read_offsets(shop, FIRST, internal) == [0, 1]
        assert "will count twice" in (await shop.say(f"group seek billing -t {repartition} --to start -y")).stderr
        assert await read_offsets(shop, internal) == [0]

    with_shop(test)


def test_an_input_with_such_a_name_and_another_jobs_topics_are_no_state():
    async def test(shop):
        inputs = [await create_read_topic(shop, each) for each in ("billing-db-changelog", "billing-repartition")]
        await shop.create("billing-eu-sums-changelog", [1])
        await shop.call(commit, "billing-eu", {FIRST: 1})
        said = (await shop.say("group seek billing --to start -y")).stderr
        assert "twice" not in said and "internal" not in said
        assert await read_offsets(shop, *inputs) == [0, 0]

    with_shop(test)
