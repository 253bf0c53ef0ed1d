"""Slow jobs with confluent-kafka, and `barnabas group replay`."""

from __future__ import annotations

import json
import re
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import confluent_kafka
import pytest

from admin.dead_letters import replay
from admin.dead_letters.letters import DeadLetterQueue
from admin.dead_letters.progress import name_progress_topic
from admin.dead_letters.reading import log_ranges, read_records
from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from client.producer import NewRecord, Producer
from client.topics import add_partitions
from protocol.ids import TopicPartition
from protocol.topic_names import topic_name_problem
from tests.support.kafka_commands import Commands
from tests.support.metrics_page import samples_of, scrape
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.queues import busy_queue, holding, new_queue, queue_with_dead_letters, reject_all
from tests.support.waiting import wait_until

JOBS = [NewRecord(b"k%d" % each, b"v%d" % each, headers=[("trace", b"%d" % each)]) for each in range(3)]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    settings = {"group.share.min.record.lock.duration.ms": "1000", "group.share.assignment.interval.ms": "0"}
    with running_node(
        tmp_path_factory.mktemp("queues"), {**settings, "metrics.port": str(free_ports(1)[0])}
    ) as running:
        yield running


@pytest.fixture
def run(node):
    return Commands(node.bootstrap)


@pytest.fixture
def client(node):
    with Client(parse_addresses(node.bootstrap)) as connected:
        yield connected


def records_of(client, topic):
    ((partition, offsets),) = log_ranges(client, topic).items()
    return list(read_records(client, partition, offsets))


def contents(records):
    return [(each.key, each.value, list(each.headers)) for each in records]


def test_originals_are_replayed_once(run, client, monkeypatch):
    monkeypatch.setattr(replay, "CHUNK_RECORDS", 2)
    queue_with_dead_letters(client, "present", "present", copies=False)
    reject_all(client, "present", "present", JOBS)
    assert [each["result"] for each in run.rows("group replay present --dry-run")] == ["would be sent"] * 3
    done = run.run("group replay present")
    assert (done.code, done.errors) == (0, "")
    assert contents(records_of(client, "present")) == contents(JOBS * 2)
    assert "no dead letters of group present" in run.run("group replay present").errors
    assert len(records_of(client, "present")) == 6


def test_the_copy_stands_in_for_an_original_that_is_gone(run, client):
    queue_with_dead_letters(client, "gone", "gone")
    jobs = [NewRecord(b"k0", b"v0"), *JOBS[1:]]
    reject_all(client, "gone", "gone", jobs)
    run.text("topic trim gone --before 2 -y")
    done = run.run("group replay gone")
    assert [json.loads(line)["origin"] for line in done.out.splitlines()] == ["copy", "copy", "original"]
    assert done.code == 0 and "the headers of 1 record may be missing" in done.errors
    assert contents(records_of(client, "gone")[1:]) == contents(jobs)


def test_without_original_and_copy_nothing_is_sent(run, client):
    queue_with_dead_letters(client, "never", "never", copies=False)
    reject_all(client, "never", "never", JOBS)
    run.text("topic trim never --before 2 -y")
    for _ in range(2):
        assert "2 dead letters cannot be replayed" in run.refusal("group replay never")
        assert contents(records_of(client, "never")) == contents(JOBS[2:] * 2)


def test_another_record_at_the_same_offset_is_not_replayed(run, client):
    queue_with_dead_letters(client, "again", "again")
    reject_all(client, "again", "again", JOBS[:1])
    run.text("topic delete again -y")
    wait_until(lambda: not log_ranges(client, "again"))
    assert "again-0 does not exist" in run.run("group replay again").out
    run.text("topic create again")
    Producer().write(client, "again", JOBS[1:2])
    run.text("group replay again")
    assert [each.value for each in records_of(client, "again")] == [b"v1", b"v0"]


def test_ranges_of_time_other_groups_and_repeated_letters(run, client):
    queue_with_dead_letters(client, "ranges", "ranges")
    reject_all(client, "ranges", "ranges", JOBS)
    letters = records_of(client, "dlq.ranges")
    run.text("topic trim dlq.ranges --before end -y")
    foreign = [(name, b"others" if name.endswith(".group") else value) for name, value in letters[0].headers]
    crafted = [(letters[0], 1000), (letters[1], 2000), (letters[1], 2001), (letters[2], 3000)]
    new = [NewRecord(each.key, each.value, 0, each.headers, at_ms) for each, at_ms in crafted]
    run.text("config set topic dlq.ranges retention.ms=-1")
    Producer().write(client, "dlq.ranges", [*new, NewRecord(None, b"x", 0, foreign), NewRecord(None, b"no letter")])
    commit(client, "billing", {TopicPartition("ranges", 0): 0})
    done = run.run("group replay ranges --since @2000 --until @3000")
    assert "including group billing" in done.errors
    assert [json.loads(line)["origin"] for line in done.out.splitlines()] == ["original", "duplicate"]
    assert [each["offset"] for each in run.rows("group replay ranges")] == [0, 2]
    assert [each.value for each in records_of(client, "ranges")[3:]] == [b"v1", b"v0", b"v2"]


def test_progress_past_the_end_of_a_truncated_log_hides_no_new_letter(run, client):
    queue_with_dead_letters(client, "cut", "cut")
    reject_all(client, "cut", "cut", JOBS[:1])
    queue, partition = DeadLetterQueue(client, "cut"), TopicPartition("dlq.cut", 0)
    (first,) = queue.unfinished()
    queue.done[partition].add(0, 3)
    queue.progress.save(partition)
    wait_until(lambda: time.time() * 1000 > first.record.timestamp + 1)
    reject_all(client, "cut", "cut", JOBS)
    assert [each["offset"] for each in run.rows("group replay cut")] == [1, 2, 3]


def test_progress_in_the_shared_topic_counts_and_is_copied(run, client):
    queue_with_dead_letters(client, "older", "older")
    reject_all(client, "older", "older", JOBS)
    run.text("group replay older")
    assert not log_ranges(client, "_barnabas_replays")
    saved = records_of(client, "older-barnabas-replays")[-1]
    of_last_release = {key: json.loads(saved.value)[key] for key in ("ranges", "newest_ms")}
    run.text("topic create _barnabas_replays")
    Producer().write(client, "_barnabas_replays", [NewRecord(saved.key, json.dumps(of_last_release).encode())])
    run.text("topic delete older-barnabas-replays -y")
    wait_until(lambda: not log_ranges(client, "older-barnabas-replays"))
    assert "no dead letters of group older" in run.run("group replay older").errors
    assert [json.loads(each.value)["ranges"] for each in records_of(client, "older-barnabas-replays")] == [[[0, 3]]]
    letter = records_of(client, "dlq.older")[0]
    Producer().write(client, "dlq.older", [NewRecord(letter.key, letter.value, 0, letter.headers)])
    assert len(run.rows("group replay older")) == 1
    assert len(records_of(client, "_barnabas_replays")) == 1


def test_each_group_has_a_valid_progress_topic_of_its_own():
    groups = [f"shop.{each}" for each in ("a.b", "a_b", "a b", "A.b", "aüb", "a" * 300, "a" * 301)]
    names = [name_progress_topic(each) for each in groups]
    assert all(each.startswith("shop.") and topic_name_problem(each) is None for each in names)
    assert len({each.lower().replace("_", ".") for each in names}) == len(groups)


@pytest.mark.parametrize(
    ("name", "rest", "warning"),
    [
        ("dlq.new", "topics: {dlq.new: {config: {errors.deadletterqueue.group.enable: true}}}", None),
        ("dlq.new", "cluster: {config: {errors.deadletterqueue.auto.create.topics.enable: true}}", None),
        ("dlq.new", "topics: {dlq.new: {}}", "does not set errors.deadletterqueue.group.enable"),
        ("dlq.new", "", "does not exist"),
        ("new.dlq", "", "does not begin with 'dlq.'"),
        ("dlq.a b", "", "not a valid name"),
    ],
)
def test_apply_warns_of_a_dead_letter_topic_that_cannot_work(run, tmp_path, monkeypatch, name, rest, warning):
    monkeypatch.chdir(tmp_path)
    file = tmp_path / "cluster.yaml"
    file.write_text(f"groups:\n  new:\n    config:\n      errors.deadletterqueue.topic.name: {name}\n{rest}\n")
    errors = run.run("apply cluster.yaml --dry-run").errors
    assert warning in errors if warning else errors == ""


def test_a_group_without_a_dead_letter_topic_cannot_be_replayed(run):
    assert "Group nobody has no dead letter topic" in run.refusal("group replay nobody")


def test_the_lag_metric_needs_no_worker_to_be_right(node, run, client):
    def lags():
        samples = [each for each in samples_of(scrape(node.metrics_port)) if each.name == "barnabas_share_group_lag"]
        return {each.labels["partition"]: each.value for each in samples if each.labels["group"] == "idle"}

    run.text("topic create idle")
    Producer().write(client, "idle", JOBS)
    new_queue(client, "idle", "idle")
    run.text("topic trim idle --before 2 -y")
    assert lags() == {"0": 1}
    add_partitions(client, {"idle": 2})
    wait_until(lambda: lags() == {"0": 1, "1": 0})
    Producer().write(client, "idle", [each._replace(partition=1) for each in JOBS])
    run.text("topic trim idle -p 0 --before 3 -y")
    assert lags() == {"0": 0, "1": 3}
    assert run.rows("group describe idle")[0]["lag"] == 3


def test_explain_names_the_setting_for_slow_workers(run, client):
    run.text("topic create greedy")
    run.text("config set group greedy share.record.lock.duration.ms=1000 barnabas.share.backoff.ms=200000")
    Producer().write(client, "greedy", JOBS)
    new_queue(client, "greedy", "greedy")
    holding(client, "greedy", "greedy", 500)

    def explanation():
        return " ".join(run.rows("explain group greedy")[0]["explanation"])

    wait_until(lambda: "after a backoff that ends in" in explanation())
    assert "on 3 unfinished records of greedy-0" in explanation() and "lower their max.poll.records" in explanation()
    run.text(re.search(r"run `barnabas (config set group .*?=2000)", explanation())[1])
    assert "It lasts 2s" in explanation()
    run.text("config set group greedy share.record.lock.duration.ms=60000")
    assert "restart each with group.share.max.record.lock.duration.ms=3600000, and then run" in explanation()


def test_a_replay_into_a_compacted_topic_warns(run, client):
    busy_queue(client, "compacted", "compacted")
    assert "may overwrite a newer value" in run.run("group replay compacted --dry-run").errors


@pytest.mark.long
@pytest.mark.parametrize(("setting", "runs_max"), [("barnabas.share.strict.limit=true", 1), ("", 2)])
def test_slow_jobs_of_one_batch_are_shared_and_not_repeated(node, run, client, setting, runs_max):
    name = f"slow{runs_max}"
    run.text(f"topic create {name}")
    run.text(f"config set group {name} share.record.lock.duration.ms=15000 {setting}")
    wait_until(lambda: run.run(f"group seek {name} --share -t {name} --to start -y").code == 0)
    started, stop = [], Event()

    def work(number):
        config = {"bootstrap.servers": node.bootstrap, "group.id": name, "max.poll.records": 1}
        with confluent_kafka.ShareConsumer(config) as consumer:
            consumer.subscribe([name])
            while not stop.is_set():
                for message in consumer.poll(0.2):
                    started.append((number, message.offset()))
                    time.sleep(0.5)

    def described():
        return run.rows(f"group describe {name}")[0]

    with ThreadPoolExecutor(3) as threads:
        workers = [threads.submit(work, number) for number in range(3)]
        try:
            wait_until(lambda: described()["partitions"][0]["members"] == 3)
            Producer().write(client, name, [NewRecord(None, b"job")] * 100)
            wait_until(lambda: stop.wait(1) or described()["lag"] == 0, deadline_s=200)
        finally:
            stop.set()
    assert [each.result() for each in workers] == [None] * 3
    runs, shares = Counter(offset for _, offset in started), Counter(number for number, _ in started)
    assert sorted(runs) == list(range(100)) and max(runs.values()) <= runs_max
    assert len(shares) == 3 and min(shares.values()) >= 25
