"""The group commands say how many records a change skips or reads again."""

import itertools
import json
from unittest.mock import patch

from admin.effects.offsets import describe_moves, predict_move
from client.addresses import Address
from client.client import Client
from client.errors import UnreachableError
from client.groups import CLASSIC, Position, commit
from client.producer import NewRecord, Producer
from client.share_consumer import Acknowledgement, ShareConsumer
from client.share_groups import alter_start_offsets
from commands.main import main
from protocol.ids import TopicPartition
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from tests.support.virtual_cluster import PORT
from tests.support.virtual_commands import run_blocking, run_command, suspend_for
from tests.support.virtual_topics import TopicCluster
from tests.support.work import counted_lines

FIRST, SECOND = (TopicPartition("orders", each) for each in range(2))


class Shop(TopicCluster):
    def __init__(self, size=1, settings=None):
        partitions = {"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"}
        super().__init__(size, partitions | (settings or {}))

    async def call(self, function, *arguments):
        def run():
            with Client([Address(each.host, PORT) for each in self.machines]) as client:
                return function(client, *arguments)

        return await run_blocking(self, run)

    async def fill(self):
        """Writes 30 and 10 records, of which billing has read the first 4."""
        await self.create("orders", [1], [1])
        records = [NewRecord(None, b"x", each // 30) for each in range(40)]
        await self.call(Producer(clock=lambda: self.clock.wall_ms() / 1000).write, "orders", records)
        await self.call(commit, "billing", {FIRST: 4})

    async def say(self, line, code=0):
        done = await run_command(self, *line.split())
        assert done.code == code, done
        return done

    async def export(self, group):
        return [each["offset"] for each in (await self.say(f"group export {group}")).rows]


def with_shop(test, size=1, settings=None):
    shop = Shop(size, settings)

    async def run():
        await shop.fill()
        await test(shop)

    shop.run(run)


def test_the_numbers_bound_what_a_queue_skips_and_repeats_and_are_exact_if_they_say_so():
    log = range(2, 7)
    for start, new, count in itertools.product(range(2, 8), range(2, 8), range(6)):
        for unread in itertools.combinations(range(start, log.stop), count):
            move = predict_move(FIRST, Position(start, -1, lag=count), new, log)
            skips = sum(each < new for each in unread)
            rereads = sum(each not in unread for each in range(new, log.stop))
            assert move.skips >= skips and move.rereads >= rereads
            assert not move.is_exact or (move.skips, move.rereads) == (skips, rereads)


def test_deleted_records_are_not_counted_and_an_offset_beyond_the_end_proves_nothing():
    def describe(offset, requested):
        return describe_moves(
            {"g": [predict_move(FIRST, Position(offset, -1), requested, range(100, 110))]}, {"g": CLASSIC}
        )

    assert describe(3, 110) == ["g will skip 10 unread records of orders."]
    assert describe(3, 100) == ["g will skip no records, and read none again."]
    assert describe(101, 0) == [
        "g will read 1 record of orders again.",
        "The target is before the first record of orders-0, so the new offset is the start.",
    ]
    assert describe(500, 110) == [
        "g will start after 10 records of orders, in 1 partition without a valid offset so far."
    ]


def test_of_many_groups_those_that_skip_the_most_are_named():
    moves = {f"g{each}": [predict_move(FIRST, Position(each, -1), 100, range(100))] for each in range(100)}
    sentences = describe_moves(moves, dict.fromkeys(moves, CLASSIC))
    assert len(sentences) == 6 and sentences[0] == "g0 will skip 100 unread records of orders."
    assert sentences[-1] == "95 other groups will skip 4,560 unread records of orders."


def test_a_move_says_the_same_in_a_dry_run_before_its_question_and_with_yes():
    async def test(shop):
        dry, refused = (
            await shop.say("group seek billing --to 20 --dry-run"),
            await shop.say("group seek billing --to 20", 1),
        )
        assert dry.stderr.splitlines() == [
            "billing will skip 16 unread records of orders.",
            "billing will start after 10 records of orders, in 1 partition without a valid offset so far.",
            "The target is after the last record of orders-1, so the new offset is the end.",
        ]
        assert [(each["skips"], each["rereads"], each["is_exact"]) for each in dry.rows] == [
            (16, 0, True),
            (10, None, False),
        ]
        assert refused.stderr.startswith(dry.stderr) and await shop.export("billing") == [4]
        assert await shop.say("group seek billing --to 20 -y") == dry and await shop.export("billing") == [20, 10]
        mixed = await shop.say("group seek billing --to -5 --dry-run")
        assert mixed.stderr == "billing will skip 5 unread records of orders, and read 5 records of orders again.\n"
        assert (
            "after the last record of orders-0, orders-1"
            in (await shop.say("group seek billing --to @2999-01-01 -y")).stderr
        )
        assert await shop.export("billing") == [30, 10]

    with_shop(test)


def test_a_queue_skips_only_its_unfinished_records():
    def work(client):
        alter_start_offsets(client, "jobs", {SECOND: 0, FIRST: 30})
        worker = ShareConsumer(client, "jobs", ["orders"])
        assert any(worker.poll(1, 10) for _ in range(20))
        worker.acknowledge(SECOND, dict.fromkeys([0, 1, 5, 6, 7], Acknowledgement.ACCEPT))
        worker.close()

    async def test(shop):
        await shop.call(work)
        for words, sentence in {
            "seek jobs --to end": "The queue jobs will skip 5 unread records of orders.",
            "seek jobs --by 0": "The queue jobs will read 3 records of orders again.",
            "seek jobs -t orders:1 --to 6": "skip up to 4 unread records of orders, and read up to 3 records",
            "delete jobs": "where share.auto.offset.reset says: latest, the default, skips 5 unread records",
        }.items():
            assert sentence in (await shop.say(f"group {words} --dry-run")).stderr

    with_shop(test)


def test_a_deletion_says_what_either_reset_policy_does():
    async def test(shop):
        for words in ("delete-offsets billing -t orders", "delete billing"):
            await shop.call(commit, "billing", {FIRST: 4})
            dry = await shop.say(f"group {words} --dry-run")
            assert dry.stderr == (
                "billing will start again in orders where auto.offset.reset says: latest, the default, skips 26 "
                "unread records and all that arrive until then; earliest reads 4 records again.\n"
            )
            assert (await shop.say(f"group {words}", 1)).stderr.startswith(dry.stderr)
            assert await shop.export("billing") == [4]
            done = await shop.say(f"group {words} -y")
            assert (done.stderr, done.rows) == (dry.stderr, [dry.rows[0] | {"result": "deleted"}])
            assert (done.rows[0]["may_skip"], done.rows[0]["may_reread"]) == (26, 4)
            assert await shop.export("") == []

    with_shop(test)


def test_a_group_can_be_deleted_while_its_lag_is_unknown():
    async def test(shop):
        other = next(each for each in (2, 3) if each != shop.partition("__consumer_offsets").leader)
        await shop.create("clicks", [other])
        await shop.call(commit, "billing", {TopicPartition("clicks", 0): 0})
        await shop.stop(shop.nodes[other])
        done = await shop.say("group delete billing -y")
        assert "skips at least 26 unread" in done.stderr and "clicks-0 cannot be counted" in done.stderr
        assert done.rows == [{"group": "billing", "may_skip": None, "may_reread": None, "result": "deleted"}]

    with_shop(test, size=3)


def test_groups_are_deleted_although_the_offsets_of_one_cannot_be_read():
    """Apache Kafka reports an error in place of a queue's start offset if the partition has no leader."""

    async def test(shop):
        await shop.call(alter_start_offsets, "jobs", {FIRST: 3})
        with patch("client.share_groups.start_offsets", side_effect=UnreachableError("no leader")):
            done = await shop.say("group delete billing jobs -y")
        assert "The records of group jobs cannot be counted" in done.stderr
        assert [tuple(each.values()) for each in done.rows] == [
            ("billing", 26, 4, "deleted"),
            ("jobs", None, None, "deleted"),
        ]
        assert (await shop.say("group list")).rows == []

    with_shop(test)


def test_the_list_has_the_lag_in_json():
    async def test(shop):
        await shop.call(commit, "mailers", {FIRST: 30, SECOND: 3})
        rows = (await shop.say("group list")).rows
        assert [(each["lag"], each["lag_is_whole"]) for each in rows] == [(26, False), (7, True)]

    with_shop(test)


def test_an_import_that_fails_in_part_says_what_was_set(tmp_path):
    file = tmp_path / "offsets.csv"
    file.write_text("a,orders,0,1\nb,orders,0,2\nb,payments,0,0\nc,orders,0,3\n")

    async def test(shop):
        for commit_bytes in (1, 1 << 19):
            await shop.create("payments", [1])

            def delete_topic(*_):
                suspend_for(lambda: delete(shop))

            with (
                patch("client.groups.COMMIT_BYTES", commit_bytes),
                patch("commands.client.group.confirm", delete_topic),
            ):
                done = await shop.say(f"group import {file}", 1)
            assert "Only 1 of the 2 offsets of group b were set (orders-0)" in done.stderr
            assert "All offsets of 2 groups (a, c) were set." in done.stderr
            assert await shop.export("a b c") == [1, 2, 3]

    async def delete(shop):
        await shop.ask(DeleteTopicsRequest(topic_names=["payments"], timeout_ms=9000), 5, DeleteTopicsResponse)

    with_shop(test)


def test_the_work_of_an_import_grows_with_the_file(tmp_path):
    file = tmp_path / "offsets.json"

    def count_lines(address, groups):
        rows = [{"group": f"g{each}", "topic": "orders", "partition": 0, "offset": 0} for each in range(groups)]
        file.write_text(json.dumps(rows))
        # Without threads, all lines are counted.
        in_turn = patch.object(Client, "map", lambda _, call, items: iter([call(each) for each in items]))
        with patch("commands.client.main.prepare"), in_turn, counted_lines("commands", "admin") as lines:
            assert main(["group", "import", str(file), "--dry-run", "-b", address]) == 0
        return lines.total()

    async def test(shop):
        address = f"{shop.machines[0].host}:{PORT}"
        _, small, large = await run_blocking(shop, lambda: [count_lines(address, each) for each in (1, 15, 150)])
        assert large < 10 * small

    with_shop(test)
