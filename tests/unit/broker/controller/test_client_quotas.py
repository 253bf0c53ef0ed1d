"""AlterClientQuotas: entities, keys and values, and the records that they produce. Its answers are compared with Apache
Kafka's in tests/kafka/conformance/test_client_quotas.py."""

from __future__ import annotations

import math
from itertools import chain

import pytest

from broker.controller.client_quotas import alter_client_quotas
from broker.controller.topics import create_partitions, create_topics, delete_topics
from broker.environment.time_slicing import run_to_completion
from protocol.errors import ApiError, ErrorCode
from protocol.messages.alter_client_quotas import AlterClientQuotasRequest
from protocol.messages.create_partitions import CreatePartitionsRequest
from protocol.messages.create_topics import CreateTopicsRequest
from protocol.messages.delete_topics import DeleteTopicsRequest
from tests.support.controller import SeededRandom, cluster, messages, partition_record, topic_records, view_of
from tests.support.quotas import quota_record

BYTES = "producer_byte_rate"


def entry(entity: dict[str, str | None], **quotas: float | None) -> AlterClientQuotasRequest.EntryData:
    return AlterClientQuotasRequest.EntryData(
        entity=[
            AlterClientQuotasRequest.EntityData(entity_type=kind, entity_name=name) for kind, name in entity.items()
        ],
        ops=[
            AlterClientQuotasRequest.OpData(key=key, value=value or 0.0, remove=value is None)
            for key, value in quotas.items()
        ],
    )


def altered(
    *entries: AlterClientQuotasRequest.EntryData, validate_only: bool = False
) -> tuple[list[object], list[int]]:
    view = view_of(*cluster(1), (quota_record(BYTES, 5.0, user="u"), 0))
    request = AlterClientQuotasRequest(entries=list(entries), validate_only=validate_only)
    outcome = run_to_completion(alter_client_quotas(view, request))
    return messages(outcome.records), [each.error_code for each in outcome.response.entries]


def test_changed_quotas_are_written() -> None:
    assert altered(entry({"user": "u"}, producer_byte_rate=5.0, consumer_byte_rate=7.0, request_percentage=None)) == (
        [quota_record("consumer_byte_rate", 7.0, user="u")],
        [0],
    )
    assert altered(entry({"user": "u"}, producer_byte_rate=None)) == ([quota_record(BYTES, None, user="u")], [0])
    assert altered(entry({"user": "u"}, producer_byte_rate=None), validate_only=True) == ([], [0])


def test_entities_are_written_with_their_types_in_order() -> None:
    records, codes = altered(entry({"user": None, "client-id": "c"}, controller_mutation_rate=0.5))
    assert codes == [0]
    assert records == [quota_record("controller_mutation_rate", 0.5, client_id="c", user=None)]


@pytest.mark.parametrize(
    ("entity", "quotas"),
    [
        ({}, {BYTES: 1.0}),
        ({"group": "g"}, {BYTES: 1.0}),
        ({"user": ""}, {BYTES: 1.0}),
        ({"user": "u", "ip": "1.1.1.1"}, {"connection_creation_rate": 1.0}),
        ({"ip": "1.1.1.1"}, {BYTES: 1.0}),
        ({"ip": "not a host"}, {"connection_creation_rate": 1.0}),
        ({"user": "u"}, {"connection_creation_rate": 1.0}),
        ({"user": "u"}, {BYTES: 0.0}),
        ({"user": "u"}, {BYTES: -1.0}),
        ({"user": "u"}, {BYTES: math.nan}),
        ({"user": "u"}, {"request_percentage": math.inf}),
        ({"user": "u"}, {BYTES: 1.5}),
        ({"user": "u"}, {BYTES: 2.0**64}),
        ({"ip": None}, {"connection_creation_rate": 2.0**31}),
    ],
)
def test_an_invalid_entry_is_refused_as_a_whole(entity: dict[str, str | None], quotas: dict[str, float]) -> None:
    good = entry({"user": "other"}, producer_byte_rate=1.0)
    records, codes = altered(entry(entity, **quotas), good)
    assert codes == [ErrorCode.INVALID_REQUEST, 0]
    assert records == [quota_record(BYTES, 1.0, user="other")]


def test_the_highest_numbers_stand_for_no_limit() -> None:
    """Requests carry the values as doubles, and no double equals Java's largest long."""
    highest = entry({"user": "u"}, producer_byte_rate=float(2**63 - 1), request_percentage=1.7976931348623157e308)
    assert altered(highest, entry({"ip": None}, connection_creation_rate=2.0**31 - 1))[1] == [0, 0]


def test_a_duplicate_entity_is_refused() -> None:
    _, codes = altered(entry({"user": "a"}, producer_byte_rate=1.0), entry({"user": "a"}, producer_byte_rate=2.0))
    assert codes == [ErrorCode.INVALID_REQUEST]
    twice = entry({"user": "a"}, producer_byte_rate=1.0)
    twice.ops *= 2
    assert altered(twice) == ([], [ErrorCode.INVALID_REQUEST])


@pytest.mark.parametrize("address", ["::1", "10.0.0.1", "a-host.example.org", "localhost"])
def test_addresses_and_names_may_have_a_quota(address: str) -> None:
    assert altered(entry({"ip": address}, connection_creation_rate=10.0))[1] == [0]


# Quota charges for changes to topics.


class Charged:
    """Allows three partitions to be charged, and refuses the rest."""

    throttle_ms = 0

    def __init__(self) -> None:
        self.left = 3

    def take(self, partitions: int) -> None:
        if self.left <= 0:
            raise ApiError(ErrorCode.THROTTLING_QUOTA_EXCEEDED)
        self.left -= partitions


def test_each_topic_is_charged_for_its_partitions() -> None:
    topics = [topic_records(name, ord(name), [partition_record([1]), partition_record([1])]) for name in "abc"]
    view = view_of(*cluster(1), *chain.from_iterable(topics))
    refused = ErrorCode.THROTTLING_QUOTA_EXCEEDED
    new = [
        CreateTopicsRequest.CreatableTopic(name=name, num_partitions=2, replication_factor=1)
        for name in ("x", "y", "z")
    ]
    created = run_to_completion(create_topics(view, CreateTopicsRequest(topics=new), SeededRandom(), 7, Charged()))
    assert [topic.error_code for topic in created.response.topics] == [0, 0, refused]
    deleted = run_to_completion(delete_topics(view, DeleteTopicsRequest(topic_names=["a", "b", "c"]), 5, Charged()))
    assert [topic.error_code for topic in deleted.response.responses] == [0, 0, refused]
    assert deleted.response.responses[2].name == "c"
    more = [CreatePartitionsRequest.CreatePartitionsTopic(name=name, count=4, assignments=None) for name in "abc"]
    added = run_to_completion(create_partitions(view, CreatePartitionsRequest(topics=more), SeededRandom(), Charged()))
    assert [topic.error_code for topic in added.response.results] == [0, 0, refused]
    assert len(added.records) == 4
