"""The intended differences in waiting. `docs/rules/differences.md` gives the reasons."""

from operator import itemgetter

from tests.kafka.oracle.waits.requests import NEW
from tests.kafka.oracle.waits.scenario import BATCHES, BUSY_GROUP, BUSY_PRODUCER, CONSUMER_GROUP, State

HELD = "held"
PENDING_IN_ANSWER = {
    "ListGroups": ("groups", "group_id", CONSUMER_GROUP),
    "ConsumerGroupDescribe": ("groups", "group_id", CONSUMER_GROUP),
    "ListTransactions": ("transaction_states", "transactional_id", BUSY_PRODUCER),
    "DescribeTransactions": ("transaction_states", "transactional_id", BUSY_PRODUCER),
}
"""The entry of an answer in which Barnabas shows a pending change, and Apache Kafka the state before it."""


def may_answer_sooner(state, request):
    """Whether Barnabas may answer a request that Apache Kafka holds."""
    values = request.values
    if request.api == "Fetch":
        limits = [each["partition_max_bytes"] for each in values["topics"][0]["partitions"]]
        return values["min_bytes"] > min(values.get("max_bytes", 1 << 31), *limits)
    if request.api == "OffsetFetch":
        return state is not State.HEALTHY and values["require_stable"] and values["group_id"] != BUSY_GROUP
    return state is not State.HEALTHY and request.api in ("Heartbeat", "DeleteGroups")


def may_answer_later(state, request):
    """Whether Barnabas may hold a request that Apache Kafka answers: a fetch from beyond the high watermark."""
    partitions = request.values["topics"][0]["partitions"] if request.api == "Fetch" else ()
    is_beyond = any((each["partition"], each["fetch_offset"]) == (0, BATCHES + 1) for each in partitions)
    return is_beyond and state is not State.HEALTHY


def select_comparable(state, api, answer):
    """Removes from an answer what is random, pending, or depends on the order of concurrent writes."""
    if api == "Metadata":
        answer.pop("controller_id", None)
    if api in PENDING_IN_ANSWER:
        field, name, pending = PENDING_IN_ANSWER[api]
        found = [each for each in answer[field] if NEW not in each[name]]
        for index, each in enumerate(found):
            if each[name] == pending and state is not State.HEALTHY:
                found[index] = {name: pending, "error_code": each.get("error_code")}
        answer[field] = sorted(found, key=itemgetter(name))
    for topic in answer["responses"] if api == "Fetch" else ():
        for partition in topic["partitions"]:
            if not partition["records"]:
                del partition["aborted_transactions"]  # No client looks at them without records.
    return answer
