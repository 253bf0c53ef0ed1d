"""The REST proxy and the registry in front of Apache Kafka: some of the tests of `tests/features/rest` once more."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.features.rest import test_administration, test_consumers, test_produce, test_schemas
from tests.features.rest.proxy import Proxy, apis_of
from tests.support.apache_kafka import running_kafka
from tests.support.kafka_peer import java_available
from tests.support.needs import needs

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def proxy(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Proxy]:
    needs(java_available(), "Apache Kafka needs Java")
    folder = tmp_path_factory.mktemp("kafka")
    properties = {"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1"}
    with running_kafka(folder, properties) as kafka, apis_of(kafka.bootstrap, folder) as running:
        yield running


test_topics = test_produce.test_brokers_topics_and_partitions
test_new_topic = test_produce.test_binary_and_json_reach_a_new_topic_as_they_were_meant
test_too_large = test_produce.test_only_the_record_that_is_too_large_fails
test_created_again = test_produce.test_a_topic_that_was_created_again_takes_records
test_stream = test_produce.test_a_stream_answers_each_record
test_consumer = test_consumers.test_a_consumer_is_created_used_and_deleted
test_commits = test_consumers.test_a_commit_covers_delivered_records_and_no_fetched_ones
test_positions = test_consumers.test_a_consumer_seeks_to_positions
test_rebalance = test_consumers.test_members_share_partitions_and_hand_them_over_at_their_positions
test_topic = test_administration.test_a_topic_is_created_changed_and_deleted
test_settings = test_administration.test_configs_are_read_and_changed
test_lags = test_administration.test_groups_and_lags_are_described
test_avro = test_schemas.test_version_2_takes_a_schema_or_its_id
