"""Valid random requests. Both programs get the same ones, apart from the ids that each has chosen itself."""

from typing import Any, NamedTuple

from protocol.apis import APIS
from tests.kafka.conformance.client import KEYS
from tests.kafka.conformance.groups import values_of_join
from tests.kafka.oracle.waits.scenario import (
    BATCHES,
    CLASSIC_GROUP,
    GROUPS,
    PARTITIONS,
    PRODUCERS,
    SHARE_GROUP,
    SINK,
    TOPIC,
    build_batch,
    commit_values,
    produce_values,
)
from tests.support.waiting import NEVER_MS

NEW = "new-"
"""The prefix of the groups and transactional ids that the random writes create."""


class Request(NamedTuple):
    api: str
    version: int
    values: dict[str, Any]


def build_request(api, random, values, oldest=0):
    known = APIS[KEYS[api]]
    return Request(api, random.randint(max(known.lowest, oldest), known.highest_stable), values)


def fetch_values(scenario, topic, partitions, **values):
    topics = [{"topic": topic, "topic_id": scenario.topic_ids[topic], "partitions": partitions}]
    return {"max_wait_ms": NEVER_MS, "topics": topics, **values}


def choose_some(random, items):
    return random.sample(items, random.randint(1, len(items)))


def choose_fetch(random, scenario):
    partitions = [
        {
            "partition": index,
            "fetch_offset": random.choice([random.randint(0, BATCHES), random.randint(BATCHES - 3, BATCHES + 2)]),
            "partition_max_bytes": random.choice([500, 2000, 1 << 20, 1 << 20]),
        }
        for index in choose_some(random, range(PARTITIONS))
    ]
    values = fetch_values(
        scenario,
        TOPIC,
        partitions,
        min_bytes=random.choice([0, 1, 1, 1000, 2500, 6000, 1 << 20]),
        max_bytes=random.choice([2500, 1 << 24, 1 << 24]),
        isolation_level=random.randrange(2),
        session_epoch=random.choice([-1, -1, 0]),
    )
    return build_request("Fetch", random, values)


def choose_offset_fetch(random, scenario):
    group, wanted = random.choice(GROUPS[:-1]), {"name": TOPIC, "partition_indexes": [0, 1, 2]}
    is_all = random.random() < 0.4
    topics = None if is_all else [{**wanted, "topic_id": scenario.topic_ids[TOPIC]}]
    values = {
        "group_id": group,
        "topics": None if is_all else [wanted],
        "groups": [{"group_id": group, "topics": topics}],
    }
    is_stable = random.random() < 0.25
    return build_request("OffsetFetch", random, {**values, "require_stable": is_stable}, 7 if is_stable else 2)


def choose_reads(random, scenario, fetches):
    """Returns one request of each API that changes nothing, and more of those with many forms."""
    timestamps = [{"partition_index": each, "timestamp": random.choice([-2, -1, 1000])} for each in range(PARTITIONS)]
    ends = [{"partition": each, "leader_epoch": 0} for each in range(PARTITIONS)]
    values = {
        "ListOffsets": {
            "replica_id": -1,
            "isolation_level": random.randrange(2),
            "topics": [{"name": TOPIC, "partitions": timestamps}],
            "timeout_ms": NEVER_MS,
        },
        "OffsetForLeaderEpoch": {"replica_id": -1, "topics": [{"topic": TOPIC, "partitions": ends}]},
        "DescribeProducers": {"topics": [{"name": TOPIC, "partition_indexes": [0, 1, 2]}]},
        "Metadata": {"topics": [{"name": TOPIC}]},
        "FindCoordinator": {"key": CLASSIC_GROUP, "coordinator_keys": [CLASSIC_GROUP]},
        "ListGroups": {},
        "DescribeGroups": {"groups": choose_some(random, GROUPS)},
        "ConsumerGroupDescribe": {"group_ids": choose_some(random, GROUPS)},
        "ShareGroupDescribe": {"group_ids": choose_some(random, GROUPS)},
        "StreamsGroupDescribe": {"group_ids": choose_some(random, GROUPS)},
        "DescribeShareGroupOffsets": {"groups": [{"group_id": SHARE_GROUP, "topics": None}]},
        "ListTransactions": {},
        "DescribeTransactions": {"transactional_ids": choose_some(random, PRODUCERS)},
        "Heartbeat": {"group_id": CLASSIC_GROUP, **scenario.classic_member},
    }
    return [
        *(build_request(api, random, each) for api, each in values.items()),
        *(choose_offset_fetch(random, scenario) for _ in range(fetches // 5)),
        *(choose_fetch(random, scenario) for _ in range(fetches)),
    ]


def choose_writes(random, scenario):
    """Returns requests that change something, and do not depend on each other."""

    def new_name():
        return f"{NEW}{random.getrandbits(48):x}"

    trim = [{"name": SINK, "partitions": [{"partition_index": 0, "offset": 0}]}]
    heartbeat = {"member_id": "m", "subscribed_topic_names": [TOPIC], "topic_partitions": [], "rebalance_timeout_ms": 1}
    topic = {"name": new_name(), "num_partitions": 1, "replication_factor": 1}
    return [
        *(build_request("Produce", random, produce_values(SINK, 0, build_batch(1), acks), 3) for acks in (1, -1)),
        build_request("DeleteRecords", random, {"topics": trim, "timeout_ms": NEVER_MS}),
        build_request("CreateTopics", random, {"topics": [topic], "timeout_ms": NEVER_MS}),
        Request("OffsetCommit", random.randint(2, 9), commit_values(new_name(), 1)),
        build_request("DeleteGroups", random, {"groups_names": [new_name()]}),
        build_request("JoinGroup", random, values_of_join(new_name(), session_timeout_ms=NEVER_MS), 4),
        build_request("ConsumerGroupHeartbeat", random, {"group_id": new_name(), **heartbeat}),
        Request("InitProducerId", 4, {"transactional_id": new_name(), "transaction_timeout_ms": NEVER_MS}),
    ]
