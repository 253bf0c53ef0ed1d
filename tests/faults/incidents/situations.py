"""Things that happen to applications. Each function plays one of them until the test ends."""

import os
import time
from contextlib import suppress
from functools import partial

from confluent_kafka import AcknowledgeType, KafkaException, Producer, TopicPartition

from client.addresses import Address
from commands.connecting.connection import open_client
from commands.setup.users import can_log_in
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.incidents.application import LIMIT_S, after, never
from tests.support.waiting import DEADLINE_S

ACCEPT, RELEASE, REJECT = AcknowledgeType.ACCEPT, AcknowledgeType.RELEASE, AcknowledgeType.REJECT


def keep_for(seconds):
    return {"retention.ms": str(seconds * 1000), "segment.ms": "5000"}


def crash(app, config=None, is_member=True):
    app.create_topic(config)
    app.run_consumer(app.is_steady, is_member=is_member)


def crash_beside_another_service(app, protocol):
    app.create_topic()
    app.create_topic(suffix=".other")
    settings = {"group.protocol": protocol}
    with app.open_consumer(settings, suffix=".other") as other:
        with app.open_consumer(settings) as consumer:
            while not (app.is_steady() and app.has_stored("has_own_members")) and app.pause(0):
                for each in (consumer, other):
                    app.consume(each, after(1))
        app.consume(other)


def hang(app):
    app.create_topic()
    with app.open_consumer({"max.poll.interval.ms": 10_000, "session.timeout.ms": 10_000}) as consumer:
        app.consume(consumer, app.is_steady)
        app.pause()


def crash_repeatedly(app, pause_s):
    crash(app)
    while app.pause(pause_s):
        with app.open_consumer() as consumer:
            app.read_without_commits(consumer, count=1)


def retry_forever(app, commits=3):
    app.create_topic()
    with app.open_consumer() as consumer:
        app.consume(consumer, count=commits)
        app.retry_record(consumer)


def neglect_partition(app):
    app.create_topic(partitions=3)
    with app.open_consumer() as consumer:
        app.consume(consumer, app.is_steady)
        consumer.pause([TopicPartition(app.name, 1)])
        app.consume(consumer)


def die_once_reported(app):
    app.create_topic()
    with app.open_consumer() as consumer:
        app.consume(consumer, count=3)
        app.retry_record(consumer, app.find_reports)


def consume_slowly(app, config=None):
    app.create_topic(config)
    with app.open_consumer() as consumer:
        app.consume(consumer, pause_s=4)


def commit_checkpoints_on_quiet_topic(app, until=never):
    """Its offset never moves."""
    app.create_topic(has_input=False)
    with app.open_consumer(is_member=False) as consumer:
        while not until() and app.pause(LIMIT_S / 6):
            consumer.commit(offsets=[TopicPartition(app.name, 0, 0)], asynchronous=False)


def die_on_quiet_topic(app):
    commit_checkpoints_on_quiet_topic(app, app.is_steady)
    app.write([(app.name, 0)])


def lose_all_unread_records(app):
    """No later record arrives."""
    app.create_topic(has_input=False)
    app.write([(app.name, 0)])
    with app.open_consumer() as consumer:
        app.consume(consumer, app.is_steady)
        consumer.pause(consumer.assignment())
        app.write([(app.name, 0)] * 20)
        app.consume(consumer, after(LIMIT_S / 3))
        app.delete_records()
        app.consume(consumer)


def replay_in_turn(app):
    """The last partition waits for more than two limits."""
    app.create_topic(partitions=4, has_input=False)
    partitions = [TopicPartition(app.name, number, 0) for number in range(4)]
    with app.open_consumer() as consumer:
        while not consumer.assignment() and app.pause(0):
            consumer.poll(1)
        consumer.pause(partitions)
        consumer.commit(offsets=partitions, asynchronous=False)
        app.write([(app.name, number) for number in range(4)] * LIMIT_S)
        for each in partitions:
            consumer.resume([each])
            app.consume(consumer, count=LIMIT_S, pause_s=0.8)
        app.consume(consumer)


def purge_committed_records(app):
    app.create_topic(has_input=False)
    with app.open_consumer() as consumer:
        while app.pause(2):
            app.write([(app.name, 0)] * 20)
            for record in app.read(consumer, count=20):
                consumer.commit(record, asynchronous=False)
            app.delete_records()


def keep_producing(app, size=1):
    producer = Producer(app.login | {"on_delivery": app.count_delivery})
    password = app.login["sasl.password"]
    while app.pause(1):
        with suppress(KafkaException):
            producer.produce(app.name, os.urandom(size))
        producer.poll(0)
        if app.login["sasl.password"] != password:
            password = app.login["sasl.password"]
            producer.set_sasl_credentials(app.user, password)
    producer.purge()
    producer.flush()  # A callback that was never called would keep the application and its clients alive.


def use_old_password(app):
    app.create_topic(has_input=False)
    app.use_own_user()
    app.node.run("client", app.user, "--new-password")
    keep_producing(app)


def lose_write_access(app):
    app.create_topic(has_input=False)
    app.use_own_user()
    app.node.run("acl", "deny", f"User:{app.user}", "write", "topic", app.name)
    keep_producing(app)


def lose_read_access(app):
    app.create_topic()
    app.use_own_user()
    with app.open_consumer() as consumer:
        app.consume(consumer, count=3)
        app.node.run("acl", "deny", f"User:{app.user}", "read", "topic", app.name)
        app.consume(consumer)


def send_large_records(app):
    app.create_topic({"max.message.bytes": "500"}, has_input=False)
    keep_producing(app, 5000)


def write_hanging_transaction(app):
    """No stock client writes a transactional batch without its coordinator."""
    app.create_topic()
    app.run_consumer(count=3)
    record = Record(0, time.time_ns() // 1_000_000, None, b"order")
    batch = build_batch([record], producer_id=10**6, producer_epoch=0, base_sequence=0, is_transactional=True)
    partition = ProduceRequest.PartitionProduceData(index=0, records=batch)
    topic = ProduceRequest.TopicProduceData(name=app.name, partition_data=[partition])
    request = ProduceRequest(transactional_id=app.name, acks=-1, timeout_ms=int(DEADLINE_S * 1000), topic_data=[topic])
    with open_client(app.login["bootstrap.servers"], str(app.node.folder.parent / "shop/java.properties")) as client:
        response = client.ask(request, ProduceResponse, 1, newest=11)
    assert not response.responses[0].partition_responses[0].error_code
    app.run_consumer()


def leave_transaction_open(app):
    app.create_topic()
    app.run_consumer(count=3)
    producer = app.open_transactional_producer()
    producer.begin_transaction()
    producer.produce(app.name, b"order")
    assert producer.flush(DEADLINE_S) == 0
    app.run_consumer()


def let_transactions_time_out(app):
    app.create_topic(has_input=False)
    while app.pause(0):
        producer = app.open_transactional_producer(timeout_ms=2000)
        producer.begin_transaction()
        producer.produce(app.name, b"order")
        producer.flush(DEADLINE_S)
        app.pause(6)


def lose_workers(app):
    app.create_topic()
    app.run_worker(until=app.is_steady)


def work(app, results=(ACCEPT,)):
    app.create_topic()
    app.run_worker(results)


def write_dead_letters(app, results):
    app.create_topic({"errors.deadletterqueue.group.enable": "true"}, has_input=False, prefix="dlq.")
    app.node.run("config", "set", "group", app.name, f"errors.deadletterqueue.topic.name=dlq.{app.name}")
    work(app, results)


def fail_until_repaired(app):
    app.create_topic({"errors.deadletterqueue.group.enable": "true"}, has_input=False, prefix="dlq.")
    app.node.run("config", "set", "group", app.name, f"errors.deadletterqueue.topic.name=dlq.{app.name}")
    app.create_topic()
    app.run_worker([REJECT], lambda: app.is_repaired)
    app.run_worker()


def consume(app, **options):
    app.create_topic()
    app.run_consumer(**options)


def mistype_password(app):
    app.use_own_user()
    assert not can_log_in(Address("127.0.0.1", app.node.port), app.login["ssl.ca.pem"], app.user, "wrong")


def lose_input(app):
    crash(app)
    app.inputs.clear()
    app.run_consumer()


def run_batches(app, config=None):
    app.create_topic(config)
    app.run_consumer(count=3)
    while app.pause(2 * LIMIT_S):
        with app.open_consumer() as consumer:
            app.consume(consumer, count=1)
            app.consume(consumer, after(3))


def commit_at_checkpoints(app):
    app.create_topic()
    settings = {"enable.auto.commit": True, "auto.commit.interval.ms": LIMIT_S * 1000 // 3}
    with app.open_consumer(settings, is_member=False) as consumer:
        app.read_without_commits(consumer)


def end_with_aborted_records(app):
    app.create_topic(has_input=False)
    producer = app.open_transactional_producer()
    for count, finish in ((3, producer.commit_transaction), (200, producer.abort_transaction)):
        producer.begin_transaction()
        for _ in range(count):
            producer.produce(app.name, b"order")
        assert producer.flush(DEADLINE_S) == 0
        finish()
    app.run_consumer()


def change_topic(app):
    app.create_topic(suffix=".new")
    crash(app)
    app.run_consumer(suffix=".new")


def let_topic_empty(app):
    app.create_topic(keep_for(LIMIT_S), has_input=False)
    app.write([(app.name, 0)] * 3)
    app.run_consumer()


def deploy(app):
    app.create_topic()
    for _ in range(12):
        app.run_consumer(count=1)
    app.run_consumer()


def set_limit(app, limit_ms):
    app.node.run("config", "set", "group", app.name, f"barnabas.lag.stuck.ms={limit_ms}")


def commit_hourly(app):
    set_limit(app, 7_200_000)
    consume(app, count=3)
    with app.open_consumer() as consumer:
        app.read_without_commits(consumer)


def delay_records(app):
    set_limit(app, 3_600_000)
    app.create_topic()
    with app.open_consumer() as consumer:
        app.consume(consumer, count=3)
        consumer.pause(consumer.assignment())
        app.consume(consumer)


def commit_one_too_few(app, has_limit=False):
    if not has_limit:
        set_limit(app, -1)
    app.create_topic(has_input=False)
    app.write([(app.name, 0)] * 3)
    with app.open_consumer() as consumer:
        for record in app.read(consumer):
            consumer.commit(offsets=[TopicPartition(app.name, 0, record.offset())])


INCIDENTS = {
    "crashed": (crash, "group-stopped"),
    "shared_classic": (partial(crash_beside_another_service, protocol="classic"), "group-stopped"),
    "shared_modern": (partial(crash_beside_another_service, protocol="consumer"), "group-stopped"),
    "hung": (hang, "group-stopped"),
    "loop_slow": (partial(crash_repeatedly, pause_s=LIMIT_S / 3), "group-stopped|group-stuck"),
    "loop_fast": (partial(crash_repeatedly, pause_s=2), "group-stopped|group-stuck"),
    "retries": (retry_forever, "group-stuck"),
    "first_record": (partial(retry_forever, commits=0), "group-without-commit"),
    "one_partition": (neglect_partition, "group-stuck"),
    "then_dies": (die_once_reported, "group-stopped"),
    "too_slow": (consume_slowly, "group-too-slow"),
    "job_dies": (partial(crash, is_member=False), "group-stopped"),
    "quiet_job": (die_on_quiet_topic, "group-stopped"),
    "one_too_few": (partial(commit_one_too_few, has_limit=True), "group-stuck"),
    "all_deleted": (lose_all_unread_records, "records-expired"),
    "expired": (partial(crash, config=keep_for(LIMIT_S // 2)), "records-expired"),
    "near_end": (partial(consume_slowly, config=keep_for(LIMIT_S)), "group-near-retention"),
    "old_password": (use_old_password, "login-refused"),
    "write_denied": (lose_write_access, "access-denied"),
    "read_denied": (lose_read_access, "access-denied"),
    "too_large": (send_large_records, "records-too-large"),
    "txn_hangs": (write_hanging_transaction, "transaction-hangs"),
    "txn_open": (leave_transaction_open, "group-blocked"),
    "txn_timeouts": (let_transactions_time_out, "transactions-time-out"),
    "no_workers": (lose_workers, "queue-stopped"),
    "dead_letters": (fail_until_repaired, "jobs-failing"),
    "jobs_dropped": (partial(work, results=[RELEASE]), "jobs-dropped"),
}
"""Each has the kind that names its cause. In a crash loop, that depends on the moment."""
NORMAL = {
    "healthy": consume,
    "busy_queue": work,
    "some_letters": partial(write_dead_letters, results=[ACCEPT, REJECT, REJECT]),
    "some_rejected": partial(work, results=[ACCEPT, REJECT]),
    "mistyped": mistype_password,
    "no_input": lose_input,
    "nightly": run_batches,
    "checkpoints": commit_at_checkpoints,
    "idle_job": commit_checkpoints_on_quiet_topic,
    "replay": replay_in_turn,
    "purged": purge_committed_records,
    "markers": end_with_aborted_records,
    "compacted": partial(run_batches, config=keep_for(5) | {"cleanup.policy": "compact"}),
    "abandoned": partial(consume, count=1),
    "moved_on": change_topic,
    "emptied": let_topic_empty,
    "deployment": deploy,
    "hourly_sink": commit_hourly,
    "delayed": delay_records,
    "off_by_one": commit_one_too_few,
}
