"""Random cluster layouts for the planner's tests and its benchmark."""

from __future__ import annotations

import math
from collections import Counter
from random import Random

from admin.balance.layout import Broker, Layout, LogDir, Partition
from protocol.ids import TopicPartition

GB = 10**9


def random_layout(
    random: Random,
    *,
    brokers: int,
    partitions: int,
    topics: int,
    empty: int = 0,
    racks: int = 0,
    directories: int = 1,
    factors: tuple[int, ...] = (3,),
    sigma: float = 1.0,
    skew: float = 0.0,
    has_small_disks: bool = False,
) -> Layout:
    """The last `empty` brokers have no replicas. Sizes are log-normal with `sigma`, between and within topics. `skew`
    makes some brokers likelier than others. Small disks are nearly full or above their limit."""
    rack_of = {broker: f"rack{broker % racks}" if racks else None for broker in range(1, brokers + 1)}
    paths = [f"/disk{number}" for number in range(directories)]
    filled = range(1, brokers - empty + 1)
    weights = [math.exp(random.uniform(-skew, skew)) for _ in filled]
    shapes = [(min(random.choice(factors), len(filled)), random.lognormvariate(0, sigma)) for _ in range(topics)]
    found = {}
    numbers: Counter[int] = Counter()
    for _ in range(partitions):
        topic = random.randrange(topics)
        factor, scale = shapes[topic]
        replicas: list[int] = []
        while len(replicas) < factor:
            (broker,) = random.choices(filled, weights)
            used = {rack_of[each] for each in replicas}
            if broker not in replicas and (rack_of[broker] not in used or len(used) >= min(racks, len(filled))):
                replicas.append(broker)
        size = int(GB * scale * random.lognormvariate(0, sigma / 2))
        places = {broker: paths[int(random.random() ** (1 + skew) * directories)] for broker in replicas}
        found[TopicPartition(f"topic{topic}", numbers[topic])] = Partition(replicas, places, size, replicas[0])
        numbers[topic] += 1
    mean = sum(each.size * len(each.replicas) for each in found.values()) // (brokers * directories)

    def free() -> int:
        return int(mean * random.uniform(-0.2, 1)) if has_small_disks else 100 * brokers * mean

    return Layout(
        {broker: Broker(rack, {path: LogDir(free()) for path in paths}) for broker, rack in rack_of.items()}, found
    )
