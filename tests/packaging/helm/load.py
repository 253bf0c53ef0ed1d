"""Writes with acks=all until its standard input closes, and then checks every record.

It runs in the network of the cluster. Its arguments are BOOTSTRAP TOPIC KEY=VALUE..., with settings of librdkafka.
"""

import json
import sys

from confluent_kafka import Consumer, TopicPartition

from tests.support.waiting import wait_until
from tests.support.workload import RecordedLoad, assert_nothing_lost_or_duplicated

PARTITIONS = 3


def main(bootstrap, topic, *pairs):
    settings = dict(pair.split("=", 1) for pair in pairs)
    load = RecordedLoad(bootstrap, topic, PARTITIONS, burst=5, pause_s=0.05, **settings).start()
    wait_until(lambda: load.acknowledged, "the first acknowledgement")
    sys.stdout.write("writing\n")
    sys.stdout.flush()
    sys.stdin.read()
    load.finish()
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "check", "enable.partition.eof": True, **settings})
    consumer.assign([TopicPartition(topic, number, 0) for number in range(PARTITIONS)])
    places, ended = {}, set()
    while len(ended) < PARTITIONS:
        message = consumer.poll(60)
        if message.error():
            ended.add(message.partition())
        else:
            places.setdefault(int(message.value().split()[0]), []).append((message.partition(), message.offset()))
    assert_nothing_lost_or_duplicated(load, places)
    sys.stdout.write(json.dumps({"acknowledged": len(load.acknowledged), "failures": load.failures}))


if __name__ == "__main__":
    main(*sys.argv[1:])
