"""The kinds of topics. Each function fills one with records, which are the arguments of `Producer.produce`."""

from tests.support.waiting import DEADLINE_S, wait_until

COMPACTED = {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}
HOUR_MS = 3_600_000


def send(client, topic, records):
    client.list_topics(topic, DEADLINE_S)  # librdkafka would look the topic up only after a second.
    for each in records:
        client.produce(topic, **each)
    assert client.flush(DEADLINE_S) == 0


def fill_plainly(tools, topic, records):
    with tools.stock_producer() as client:
        send(client, topic, records)


def fill_with_transactions(tools, topic, records):
    """Commits the records, and aborts them before and after that."""
    with tools.stock_producer(is_transactional=True) as client:
        for end in (client.abort_transaction, client.commit_transaction, client.abort_transaction):
            client.begin_transaction()
            send(client, topic, records)
            end(DEADLINE_S)
    tools.await_markers(topic)


def fill_and_compact(tools, topic, records):
    """Leaves each record once, with gaps in their batch, and the last one again in the active segment."""
    with tools.stock_producer() as client:
        send(client, topic, [{**each, "timestamp": HOUR_MS} for each in records for _ in range(3)])
        send(client, topic, [{**records[-1], "timestamp": 2 * HOUR_MS}])
    wait_until(lambda: len(tools.broker.records(topic)) == len(records) + 1, "the topic is compacted")


def fill_out_of_order(tools, topic, records):
    fill_plainly(tools, topic, [{**each, "timestamp": hours * HOUR_MS} for hours in (2, 3, 1) for each in records])


TOPICS = {
    "transactions": ({}, fill_with_transactions),
    "compaction": (COMPACTED, fill_and_compact),
    "out-of-order": ({}, fill_out_of_order),
}
