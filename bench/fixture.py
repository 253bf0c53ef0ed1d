"""How long tests wait for their broker: `python -m bench.fixture` prints milliseconds, median and spread.

The state that a reset removes is created beforehand by requests and clients. Creating it is not measured.
"""

from __future__ import annotations

import argparse
import statistics
import sys
import time
from collections.abc import Callable, Sequence

from confluent_kafka import Consumer, Producer, TopicPartition

from barnabas.testing import Broker


def elapsed_ms(step: Callable[[], object]) -> float:
    before = time.perf_counter()
    step()
    return (time.perf_counter() - before) * 1000


def use(broker: Broker, count: int) -> None:
    """Leaves topics, groups and transactions behind, `count` of each, as tests do."""
    at = {"bootstrap.servers": broker.bootstrap_servers}
    for number in range(count):
        broker.produce(f"topic{number}", "x")
        consumer = Consumer({**at, "group.id": f"group{number}"})
        consumer.commit(offsets=[TopicPartition(f"topic{number}", 0, 1)], asynchronous=False)
        consumer.close()
    for number in range(count):
        producer = Producer({**at, "transactional.id": f"transaction{number}"})
        producer.init_transactions()
        producer.begin_transaction()
        producer.produce("topic0", b"x")
        producer.commit_transaction()


def resets(broker: Broker, rounds: int, count: int) -> list[float]:
    found = []
    for _ in range(rounds):
        use(broker, count)
        found.append(elapsed_ms(broker.reset))
    return found


def show(what: str, found_ms: Sequence[float]) -> None:
    sys.stdout.write(f"{what:<50} {statistics.median(found_ms):7.1f}   {min(found_ms):.1f} to {max(found_ms):.1f}\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=20)
    rounds = parser.parse_args().rounds
    starts, stops = [], []
    for _ in range(rounds):
        broker = Broker()
        starts.append(elapsed_ms(broker.start))
        broker.produce("topic", "x")
        stops.append(elapsed_ms(broker.stop))
    show("ready", starts)
    show("stop, with a topic", stops)
    with Broker() as broker:
        show("reset of nothing", [elapsed_ms(broker.reset) for _ in range(rounds)])
        show("reset of a topic, a group and a transaction", resets(broker, rounds, 1))
        show("reset of 20 topics, groups and transactions", resets(broker, max(rounds // 4, 1), 20))


if __name__ == "__main__":
    main()
