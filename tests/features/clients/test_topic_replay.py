"""`barnabas topic replay`. The letters of the real frameworks are in `tests/kafka/ecosystem/dead_letters`."""

from __future__ import annotations

import json
import time

import confluent_kafka
import pytest

from admin.dead_letters import progress, replay
from admin.dead_letters.reading import log_ranges, read_records
from admin.dead_letters.topic_replay import FrameworkLog, TopicReplay
from client.addresses import parse_addresses
from client.client import Client
from client.errors import ClientError
from client.groups import commit
from client.partitioners import PARTITIONERS
from client.producer import NewRecord, Producer
from commands.client import topic_replay
from protocol.ids import TopicPartition
from protocol.records.compression import CompressionType
from tests.support.dead_letters import TIMEOUT, spring_headers, streams_headers
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.waiting import DEADLINE_S, wait_until

TRACE = [("trace", b"7")]
HOUR_AGO_MS = round(time.time() * 1000) - 3_600_000


class Shop:
    """A topic with three partitions, and its dead letter topic with one."""

    def __init__(self, bootstrap, client, name):
        self.bootstrap, self.client, self.run = bootstrap, client, Commands(bootstrap)
        self.topic, self.dlt = name, f"{name}-dlt"
        self.run.text(f"topic create {self.topic} -p 3")
        self.run.text(f"topic create {self.dlt} -p 1")

    def write(self, topic, records):
        return [each.offset for each in Producer().write(self.client, topic, records)]

    def fail_in_streams(self, offsets, reasons=(TIMEOUT,)):
        """Writes letters whose originals are gone."""
        letters = []
        for offset in offsets:
            headers = streams_headers(self.topic, 1, 1000 + offset, reasons[offset % len(reasons)])
            letters.append(NewRecord(b"key", b"%d" % offset, 0, headers, HOUR_AGO_MS))
        self.write(self.dlt, letters)

    def replay(self, words="-y"):
        return self.run.run(f"topic replay {self.dlt} {words}")

    def read(self, topic=None):
        found = []
        for partition, offsets in log_ranges(self.client, topic or self.topic).items():
            found += [(partition.partition, each) for each in read_records(self.client, partition, offsets)]
        return found

    def numbers(self):
        return [int(record.value) for _, record in self.read()]


def column(done, key):
    return [json.loads(line)[key] for line in done.out.splitlines()]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running_node(tmp_path_factory.mktemp("node")) as running:
        yield running


@pytest.fixture
def shop(node, unique):
    with Client(parse_addresses(node.bootstrap)) as client:
        yield Shop(node.bootstrap, client, unique("orders"))


def test_a_record_that_fits_only_when_compressed_is_replayed_in_its_order(shop):
    values = [b"before", b'{"a":"bcdef"},' * 110_000, b"after"]
    letters = [
        NewRecord(b"key", value, 0, streams_headers(shop.topic, 1, offset, TIMEOUT))
        for offset, value in enumerate(values)
    ]
    Producer(CompressionType.ZSTD).write(shop.client, shop.dlt, letters)
    assert shop.replay().code == 0
    assert [record.value for _, record in shop.read()] == values


def test_the_original_is_preferred_only_if_its_key_and_time_match(shop):
    headers = [*TRACE, ("retry_topic-attempts", b"\0\0\0\3")]
    shop.write(shop.topic, [NewRecord(b"key", b'{"n": %d}' % n, 2, headers, HOUR_AGO_MS) for n in range(3)])
    places = [(b"key", 0, HOUR_AGO_MS), (b"other", 1, HOUR_AGO_MS), (b"key", 2, 5), (b"key", 99, HOUR_AGO_MS)]
    letters = [
        NewRecord(key, b"\0copy", 0, [*TRACE, *spring_headers(shop.topic, 2, offset, at_ms)])
        for key, offset, at_ms in [*places, places[0]]
    ]
    shop.write(shop.dlt, letters)
    done = shop.replay()
    assert (done.code, column(done, "origin")) == (0, ["original", "copy", "copy", "copy", "duplicate"])
    sent = shop.read()[3:]
    assert [record.value for _, record in sent] == [b'{"n": 0}', *[b"\0copy"] * 3]
    assert all(number == 2 and each.headers == TRACE and each.timestamp > HOUR_AGO_MS for number, each in sent)
    assert shop.replay("") == (0, "", f"barnabas: {shop.dlt} has no dead letters to replay\n")


def test_it_shows_the_letters_and_every_other_reader_before_it_asks(shop):
    others = [f"shipping-{number}" for number in range(7)]
    for group in ("billing", *others):
        commit(shop.client, group, {TopicPartition(shop.topic, 0): 0})
    reasons = [TIMEOUT, TIMEOUT, "Bad\x1b[0m"]
    letters = [NewRecord(None, b"1", 0, spring_headers(shop.topic, 0, n, 0, each)) for n, each in enumerate(reasons)]
    shop.write(shop.dlt, letters)
    refused = shop.replay("")
    assert refused.code == 1 and "confirm with --yes" in refused.errors and "\x1b" not in refused.errors
    assert f"2 from {shop.topic}, {TIMEOUT}\n" in refused.errors
    assert f"7 groups ({', '.join(others)})" in refused.errors
    assert column(shop.replay("--dry-run"), "result") == ["would be sent"] * 3
    assert not shop.read() and not log_ranges(shop.client, f"{shop.dlt}-barnabas-replays")

    assert f"such a reason; they have Bad\\x1b[0m, {TIMEOUT}" in shop.replay("--reason Timeout -y").errors
    first = shop.replay("--reason SocketTimeoutException -y")
    assert column(first, "offset") == [0, 1] and "Earlier replays by other means are unknown" in first.errors
    shop.write(shop.dlt, [NewRecord(None, b"1", 0, spring_headers(shop.topic, 0, 9, 0, group=others[0]))])
    second = shop.replay()
    assert column(second, "offset") == [2, 9] and "Earlier replays" not in second.errors
    assert "8 groups (billing, shipping-0" in second.errors


def test_letters_that_cannot_be_sent_stay_pending(shop):
    shop.run.text(f"topic create {shop.topic}-by-key-repartition {shop.topic}-sums-changelog")
    problems = {
        "add --to": [],
        "repartition topic": streams_headers(f"{shop.topic}-by-key-repartition", 0, 0),
        "changelog topic": streams_headers(f"{shop.topic}-sums-changelog", 0, 0),
        "internal topic": streams_headers("_schemas", 0, 0),
        "dead letter topic itself": streams_headers(shop.dlt, 0, 0),
        "missing does not exist": streams_headers("missing", 0, 0),
        "-3 does not exist": streams_headers(shop.topic, 3, 0),
        "group replay": [*streams_headers(shop.topic, 0, 0), ("__dlq.errors.group", b"workers")],
    }
    empty = NewRecord(None, None, 0, streams_headers(shop.topic, 0, 0))
    shop.write(shop.dlt, [empty, *(NewRecord(b"key", b"0", 0, each) for each in problems.values())])
    shop.fail_in_streams([5])
    for words in ("-y", ""):
        done = shop.replay(words)
        results = dict(zip(column(done, "letter"), column(done, "result"), strict=True))
        for offset, problem in enumerate(["neither a key nor a value", *problems]):
            assert problem in results[f"0:{offset}"]
        assert done.code == 1 and "9 dead letters cannot be replayed" in done.errors
        assert shop.numbers() == [5]
    assert not log_ranges(shop.client, "missing")
    assert "changelog topic" in shop.replay(f"--to {shop.topic}-sums-changelog -y").errors


def test_with_to_nothing_goes_to_another_topic(shop):
    shop.run.text(f"topic create {shop.topic}-test")
    shop.write(shop.dlt, [NewRecord(None, b"same", 0, TRACE)] * 2)
    shop.fail_in_streams([5])
    done = shop.replay(f"--to {shop.topic}-test -y")
    assert done.code == 1 and "replay it without --to" in done.errors and not shop.read()
    assert [(each.value, each.headers) for _, each in shop.read(f"{shop.topic}-test")] == [(b"same", TRACE)] * 2
    assert shop.replay().code == 0 and shop.numbers() == [5]


@pytest.mark.parametrize("partitioner", sorted(PARTITIONERS.keys() - {"random"}))
def test_to_places_keys_as_librdkafka_does(shop, partitioner):
    keys = [b"customer-%d" % each for each in range(60)]
    producer = confluent_kafka.Producer({"bootstrap.servers": shop.bootstrap, "partitioner": partitioner})
    for key in keys:
        producer.produce(shop.topic, b"original", key)
    assert producer.flush(DEADLINE_S) == 0
    shop.write(shop.dlt, [NewRecord(key, b"letter") for key in keys])
    words = f"--to {shop.topic} -y"
    if partitioner.startswith("consistent"):
        refused = shop.replay(words)
        assert refused.code == 1 and "-X partitioner=consistent_random" in refused.errors
    if partitioner != "murmur2_random":
        words += f" -X partitioner={partitioner}"
    assert shop.replay(words).code == 0
    places = [(number, record.key) for number, record in shop.read()]
    assert (len(places), len(set(places))) == (120, 60)


def test_only_committed_letters_are_sent_and_markers_do_not_undo_the_progress(shop):
    producer = confluent_kafka.Producer({"bootstrap.servers": shop.bootstrap, "transactional.id": shop.topic})
    producer.init_transactions(DEADLINE_S)
    for number, end in enumerate([producer.commit_transaction, producer.abort_transaction] * 2 + [None]):
        producer.begin_transaction()
        headers = streams_headers(shop.topic, 0, 100 + number)
        producer.produce(shop.dlt, b"%d" % number, headers=headers, timestamp=HOUR_AGO_MS)
        assert producer.flush(DEADLINE_S) == 0
        if end is not None:
            end(DEADLINE_S)
    assert "a transaction is open" in shop.replay().errors
    assert shop.replay().out == "" and shop.numbers() == [0, 2]
    producer.commit_transaction(DEADLINE_S)
    wait_until(lambda: shop.replay().out)
    assert shop.replay().out == "" and shop.numbers() == [0, 2, 4]


def test_a_letter_that_fails_again_waits_for_the_next_run(shop, monkeypatch):
    monkeypatch.setattr(replay, "CHUNK_RECORDS", 1)
    shop.fail_in_streams(range(3))
    for number, _ in enumerate(TopicReplay(FrameworkLog(shop.client, shop.dlt)).run(), 3):
        assert number < 6
        shop.fail_in_streams([number])
    assert shop.numbers() == [0, 1, 2]
    assert len(column(shop.replay(), "result")) == 3


def test_an_interrupted_run_repeats_at_most_one_chunk(shop, monkeypatch):
    monkeypatch.setattr(replay, "CHUNK_RECORDS", 2)
    shop.fail_in_streams(range(6))
    save = progress.ReplayProgress.save

    def fail_for_second_chunk(self, partition, changed):
        if 2 in changed:
            raise ClientError("interrupted")
        save(self, partition, changed)

    with monkeypatch.context() as patched:
        patched.setattr(progress.ReplayProgress, "save", fail_for_second_chunk)
        assert shop.replay().code == 1
    assert shop.replay().code == 0 and shop.numbers() == [0, 1, 2, 3, 2, 3, 4, 5]


def test_scattered_progress_is_saved_in_records_of_limited_size(shop, monkeypatch):
    monkeypatch.setattr(replay, "CHUNK_RECORDS", 5)
    monkeypatch.setattr(progress, "RANGES_MAX", 6)
    monkeypatch.setattr(progress, "BLOCK_OFFSETS", 8)
    shop.fail_in_streams(range(60), reasons=("A", "B", "C"))
    for reason in "AABBCC":
        assert shop.replay(f"--reason {reason} -y").code == 0
    assert shop.numbers() == [*range(0, 60, 3), *range(1, 60, 3), *range(2, 60, 3)]
    saved = [json.loads(each.value)["ranges"] for _, each in shop.read(f"{shop.dlt}-barnabas-replays")]
    assert max(map(len, saved)) <= 6 and saved[-1] == [[0, 60]]


def test_a_table_lists_only_the_first_letters(shop, monkeypatch):
    monkeypatch.setattr(topic_replay, "TABLE_ROWS_MAX", 2)
    shop.fail_in_streams(range(5))
    done = shop.replay("--table -y")
    assert (
        done.out.count("sent") == 2 and "--json lists all" in done.errors and "5 dead letters replayed" in done.errors
    )


def test_letters_with_old_times_at_truncated_offsets_are_not_hidden(tmp_path):
    with running_node(tmp_path) as node:
        with Client(parse_addresses(node.bootstrap)) as client:
            shop = Shop(node.bootstrap, client, "orders")
            shop.fail_in_streams([0])
            log, partition = FrameworkLog(client, shop.dlt), TopicPartition(shop.dlt, 0)
            assert len(list(log.unfinished())) == 1
            # As if two more letters had been replayed, and then lost with their leader.
            log.done[partition].add(0, 3)
            log.progress.save(partition)
        node.stop()
        node.start()
        with Client(parse_addresses(node.bootstrap)) as shop.client:
            shop.fail_in_streams([1, 2, 3])
            for _ in range(2):
                assert shop.replay().code == 0 and shop.numbers() == [1, 2, 3]
