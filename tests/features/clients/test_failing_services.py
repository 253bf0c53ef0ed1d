"""The commands for the days when an application fails: dead letters, readers of a topic, and poison records."""

import json
import re
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from config.dead_letters import ENABLE, TOPIC_NAME
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.waiting import DEADLINE_S, wait_until


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    settings = {
        "group.initial.rebalance.delay.ms": "0",
        "offsets.topic.num.partitions": "1",
        "transaction.state.log.num.partitions": "1",
        "barnabas.lag.sample.interval.ms": "100",
    }
    with running_node(tmp_path_factory.mktemp("services"), settings) as running:
        yield running


@pytest.fixture
def run(node):
    return Commands(node.bootstrap)


def write(node, topic, count, partition=0):
    producer = Producer({"bootstrap.servers": node.bootstrap})
    for _ in range(count):
        producer.produce(topic, b"x", b"key", partition=partition)
    assert not producer.flush(DEADLINE_S)


def subscribe(node, topic, group):
    settings = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    consumer = Consumer({"bootstrap.servers": node.bootstrap, **settings})
    consumer.subscribe([topic])
    wait_until(lambda: consumer.poll(0.05))
    return closing(consumer)


def test_doctor_notes_dead_letters_until_a_running_group_reads_them(node, run):
    def find_notes(options=""):
        rows = map(json.loads, run.run(f"doctor --json {options}").out.splitlines())
        return [(each["severity"], each["text"]) for each in rows if each["kind"] == "dead-letters-unread"]

    others = "midltown dlq.workers-barnabas-replays dlq-app-counts-changelog emptied-dlt recreated-dlt"
    run.text(f"topic create orders.DLT idle-dlq {others}")
    for topic in others.split():
        write(node, topic, 1)
    write(node, "orders.DLT", 55)
    run.text("topic trim emptied-dlt --before end -y")
    run.text("topic delete recreated-dlt -y")
    run.text("topic create recreated-dlt")
    run.text("group seek stopped -t orders.DLT --to start -y")
    text = (
        "the dead letter topic orders.DLT has received up to 55 records in the last 24 hours, and no running group "
        "reads it"
    )
    assert find_notes() == [("note", text)]
    assert find_notes("--ignore topic:orders.*") == []
    with subscribe(node, "orders.DLT", "handler"):
        assert find_notes() == []


def test_a_group_without_members_reads_dead_letters_if_it_is_at_the_end_or_moves(node, run):
    def is_noted():
        return "topic assigned-dlt has received" in run.run("doctor --json").out

    run.text("topic create assigned-dlt")
    write(node, "assigned-dlt", 1)
    assert "any that have not been replayed yet" in run.run("doctor --json").out and is_noted()
    run.text("group seek assigner -t assigned-dlt --to end -y")
    assert not is_noted()
    write(node, "assigned-dlt", 2)
    wait_until(lambda: run.rows("explain group assigner")[0].get("time"))  # The coordinator has sampled the group.
    run.text("group seek assigner -t assigned-dlt --by 1 -y")
    wait_until(lambda: not is_noted())


def test_a_dead_letter_topic_that_cannot_work_is_refused_with_its_remedy(run):
    run.text("topic create dlq.plain")
    for topic in ("dlq.plain", "dlq.missing"):
        change = f"config set group {topic}-workers {TOPIC_NAME}={topic}"
        assert "Dead letters would be lost" in run.refusal(f"{change} --dry-run")
        errors = run.refusal(change)
        assert run.rows(f"config get group {topic}-workers") == []
        run.text(errors.splitlines()[-1].removeprefix("  barnabas "))
        assert run.run(change)[::2] == (0, "")
    misnamed = f"config set group forced {TOPIC_NAME}=failed"
    assert "a name such as dlq.failed" in run.refusal(misnamed)
    forced = run.run(f"{misnamed} --force")
    assert forced.code == 0 and "warning: dead letters will be lost" in forced.errors
    run.text(f"config unset group forced {TOPIC_NAME}")
    run.text(f"topic create dlq.compacted -c {ENABLE}=true -c cleanup.policy=compact")
    compacted = run.run(f"config set group keyed {TOPIC_NAME}=dlq.compacted")
    assert compacted.code == 0 and "warning: dead letters will be lost" in compacted.errors


def test_describe_and_delete_name_all_groups_and_the_last_use(node, run):
    run.text("topic create rates untouched")
    write(node, "rates", 2)
    (before,) = run.rows("topic describe rates")
    assert before["last_written_ms"] and before["last_read_ms"] is None
    run.text("group seek audit -t rates --to end -y")
    with subscribe(node, "rates", "pricing"):
        rates, untouched = run.rows("topic describe rates untouched")
        table, question = run.text("topic describe rates --table"), run.refusal("topic delete rates")
    assert rates["groups"] == [{"group": "pricing", "is_running": True}, {"group": "audit", "is_running": False}]
    assert rates["last_read_ms"] and rates["are_groups_known"]
    assert re.search(r"read by +pricing, audit \(stopped", table)
    assert "It is being read by pricing." in question and "stopped or use assign(): audit." in question
    assert re.search(r"Last write: (in the last|about) .* Last read: (in the last|about) ", question)
    assert (untouched["groups"], untouched["last_written_ms"]) == ([], None)
    question = run.refusal("topic delete untouched")
    assert "consumers without a group may read it" in question and "Last write: none recorded" in question


def test_partitions_are_added_to_a_topic_with_records_only_after_a_question(node, run, tmp_path):
    def count_partitions():
        return [each["partitions"] for each in run.rows("topic list prices vacant")]

    run.text("topic create prices vacant -c cleanup.policy=compact")
    write(node, "prices", 20)
    run.text("group seek billing -t prices --to 5 -y")
    run.text("group seek drained -t prices --to end -y")
    refused = run.refusal("topic alter prices vacant -p 3 -c max.message.bytes=5000")
    assert "confirm with --yes" in refused and count_partitions() == [1, 1]
    assert "5000" not in run.text("config get topic prices")
    (tmp_path / "cluster.yaml").write_text("topics: {prices: {partitions: 3}}")
    for said in (refused, run.refusal(f"apply {tmp_path}/cluster.yaml")):
        assert "Most keys of prices will move" in said and "keys of vacant" not in said
        assert "unread records: billing (up to 15)." in said and "The topic is compacted" in said
    for options in ("", "-c max.message.bytes=5000"):
        (effect,) = run.rows(f"topic alter prices -p 3 --dry-run {options}")
        assert effect["needs_confirmation"]
        assert effect["moved_keys"][0]["unread"] == [{"group": "billing", "records_max": 15}]
    run.text("topic alter vacant -p 2")
    run.text("topic alter prices -p 3 --yes")
    assert count_partitions() == [3, 2]


def test_a_poison_record_behind_markers_is_shown_and_skipped(node, run):
    def preview(target):
        done = run.run(f"group seek shipping -t parcels:0 {target} --dry-run")
        return json.loads(done.out)["is_exact"], done.errors

    run.text("topic create parcels -p 2")
    producer = Producer({"bootstrap.servers": node.bootstrap, "transactional.id": "shop"})
    producer.init_transactions(DEADLINE_S)
    for value in ("good", "aborted", "poison", "next"):  # Each is followed by a marker.
        producer.begin_transaction()
        producer.produce("parcels", value, partition=0)
        assert not producer.flush(DEADLINE_S)
        (producer.abort_transaction if value == "aborted" else producer.commit_transaction)(DEADLINE_S)
    write(node, "parcels", 1, partition=1)
    run.text("config set group shipping barnabas.lag.stuck.ms=300")
    with subscribe(node, "parcels", "shipping") as consumer:
        offsets = [TopicPartition("parcels", 0, 1), TopicPartition("parcels", 1, 1)]
        consumer.commit(offsets=offsets, asynchronous=False)

        def find_advice():
            return [each for each in run.rows("explain group shipping")[0]["explanation"] if "next record" in each]

        (advice,) = wait_until(find_advice)
    show, skip = re.findall(r"`barnabas (.*?)`", advice)
    assert [each["value"] for each in run.rows(show)] == ["poison"]
    is_exact, said = preview("--by 1")
    assert not is_exact and "skip up to 1 unread record" in said and "have no committed record" in said
    assert preview("--by -1") == (True, "shipping will read 1 record of parcels again.\n")
    run.text(f"{skip} -y")
    assert run.text("consume parcels -g shipping -n 1 --read-committed -f %v") == "next"
