"""The controller's rule for protected topics, for each request that could make one lose records."""

import pytest

from broker.controller.configs import ConfigOperation, alter_configs, incremental_alter_configs
from broker.controller.topics import create_topics, delete_topics
from broker.controller.view import ControllerSettings
from broker.environment.time_slicing import run_to_completion
from broker.metadata.image import ConfigResourceType
from config.migration import SOURCE_KEY
from config.protection import PROTECTED
from protocol.errors import ErrorCode
from protocol.extensions.protection import PROTECTION_FEATURE
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from protocol.messages.create_topics import CreateTopicsRequest
from protocol.messages.delete_topics import DeleteTopicsRequest
from protocol.metadata.brokers import RegisterBrokerRecord
from tests.support.config_requests import alteration, altering, replacing
from tests.support.controller import (
    CLUSTER_ID,
    SeededRandom,
    broker_record,
    config_record,
    partition_record,
    topic_records,
    view_of,
)

TOPIC = ConfigResourceType.TOPIC
SET, DELETE, APPEND, SUBTRACT = ConfigOperation
STORED = {"cleanup.policy": "delete", "retention.ms": "1000", "retention.bytes": "-1"}
PLAIN = {**STORED, PROTECTED: "true"}
COMPACTED = {**PLAIN, "cleanup.policy": "compact", "delete.retention.ms": "100", "min.compaction.lag.ms": "100"}
TIERED = {**PLAIN, "remote.storage.enable": "true", "local.retention.ms": "500"}
CONFIRMED = {**TIERED, "remote.log.delete.on.disable": "true"}


def new_broker(broker_id):
    record, version = broker_record(broker_id)
    feature = RegisterBrokerRecord.BrokerFeature(
        name=PROTECTION_FEATURE, min_supported_version=0, max_supported_version=1
    )
    record.features = [*record.features, feature]
    return record, version


def view_with(config, *records, name="t", voter_ids=()):
    return view_of(
        new_broker(2),
        *records,
        *topic_records(name, 1, [partition_record([2])]),
        *(config_record(TOPIC, name, key, value) for key, value in config.items()),
        settings=ControllerSettings(node_id=1, cluster_id=CLUSTER_ID, voter_ids=(1, *voter_ids)),
    )


def alter(view, *changes, name="t"):
    request = altering(alteration(TOPIC, name, *changes))
    return outcome_of(view, incremental_alter_configs(view, request, is_migration=True), name)


def outcome_of(view, steps, name="t"):
    """Returns the topic's new settings, or the message of the refusal."""
    outcome = run_to_completion(steps)
    (result,) = getattr(outcome.response, "responses", None) or outcome.response.topics
    if not result.error_code:
        return dict(view.after(outcome.records).image.configs.of_topic(name))
    assert (result.error_code, outcome.records) == (ErrorCode.POLICY_VIOLATION, []), result
    return result.error_message


def setting(values):
    return [(key, SET, value) for key, value in values.items()]


@pytest.mark.parametrize(
    ("config", "changes"),
    [
        (PLAIN, [("retention.ms", SET, "999")]),
        (PLAIN, [("retention.bytes", SET, "1000000000000")]),
        (PLAIN, [("retention.ms", DELETE, None)]),  # The default is longer, but can change.
        (PLAIN, [("retention.bytes", DELETE, None)]),
        (PLAIN, [("cleanup.policy", DELETE, None)]),
        (PLAIN, [("cleanup.policy", SET, "compact")]),
        (PLAIN, [("cleanup.policy", APPEND, "compact")]),
        (PLAIN, [("unclean.leader.election.enable", SET, "true")]),
        (PLAIN, [("remote.log.delete.on.disable", SET, "true")]),
        (PLAIN, [(PROTECTED, DELETE, None)]),
        (PLAIN, [(PROTECTED, DELETE, None), ("retention.ms", DELETE, None)]),
        (PLAIN, [(PROTECTED, DELETE, None), ("retention.ms", SET, "999")]),
        (PLAIN, [(PROTECTED, SET, "false"), ("retention.ms", SET, "1")]),
        (PLAIN, [(SOURCE_KEY, SET, "{}"), ("flush.ms", SET, "1")]),
        (COMPACTED, [("cleanup.policy", APPEND, "delete")]),
        (COMPACTED, [("delete.retention.ms", SET, "99")]),
        (COMPACTED, [("min.compaction.lag.ms", SET, "99")]),
        (COMPACTED, [("delete.retention.ms", DELETE, None)]),
        (TIERED, [("remote.storage.enable", SET, "false"), ("remote.log.delete.on.disable", SET, "true")]),
        (CONFIRMED, [("remote.storage.enable", DELETE, None)]),
        ({**PLAIN, "retention.ms": "unreadable"}, [("retention.ms", SET, "1000")]),
    ],
)
def test_a_protected_topic_cannot_keep_less(config, changes):
    assert "`barnabas topic unprotect t`" in alter(view_with(config), *changes)


@pytest.mark.parametrize(
    ("config", "change", "value"),
    [
        (PLAIN, ("retention.ms", SET, "-1"), "-1"),
        (PLAIN, ("cleanup.policy", SUBTRACT, "delete"), ""),
        (PLAIN, ("segment.ms", SET, "1"), "1"),
        (PLAIN, (PROTECTED, SET, " TRUE"), "true"),
        (COMPACTED, ("retention.ms", SET, "1"), "1"),
        (TIERED, ("local.retention.ms", SET, "1"), "1"),
        (CONFIRMED, ("flush.ms", SET, "1"), "1"),
        (STORED, ("retention.ms", SET, "1"), "1"),
    ],
)
def test_other_changes_are_stored(config, change, value):
    assert alter(view_with(config), change) == {**config, change[0]: value}


@pytest.mark.parametrize("config", [PLAIN, COMPACTED])
def test_resets_of_the_stored_keys_are_skipped_and_the_rest_applies(config):
    view = view_with({**config, "flush.ms": "5"})
    resets = [(key, DELETE, None) for key in config if key != "retention.ms"]
    assert alter(view, *resets, ("flush.ms", DELETE, None)) == config
    assert alter(view, *resets, ("retention.ms", SET, "-1")) == {**config, "flush.ms": "5", "retention.ms": "-1"}
    assert alter(view_with(STORED), *((key, DELETE, None) for key in PLAIN)) == {}


def test_a_request_without_changes_succeeds():
    assert alter(view_with(PLAIN)) == PLAIN


def test_a_skipped_reset_is_not_validated():
    year = {**TIERED, "retention.ms": "31536000000"}
    longer_than_the_default = {"local.retention.ms": "30000000000"}
    changes = [("retention.ms", DELETE, None), *setting(longer_than_the_default)]
    assert alter(view_with(year), *changes) == year | longer_than_the_default


def test_false_removes_only_the_protection():
    assert alter(view_with(PLAIN), (PROTECTED, SET, "false")) == STORED
    assert alter(view_with(PLAIN, broker_record(3)), (PROTECTED, SET, "false")) == STORED
    assert alter(view_with({}), (PROTECTED, SET, "false")) == alter(view_with({}), (PROTECTED, DELETE, None)) == {}


def test_a_protection_whose_retention_an_older_controller_has_removed_can_still_end():
    assert alter(view_with({PROTECTED: "true"}), (PROTECTED, SET, "false")) == {}
    assert alter(view_with({PROTECTED: "true"}), ("retention.ms", DELETE, None)) == {PROTECTED: "true"}


def test_an_unchanged_protection_is_written_again_for_nodes_that_have_dropped_it():
    request = altering(alteration(TOPIC, "t", (PROTECTED, SET, "true")))
    records = run_to_completion(incremental_alter_configs(view_with(PLAIN), request)).records
    assert records == [config_record(TOPIC, "t", PROTECTED, "true")]


@pytest.mark.parametrize("config", [PLAIN, COMPACTED])
def test_alter_configs_keeps_what_the_protection_has_stored(config):
    view = view_with({**config, "flush.ms": "5"})
    assert outcome_of(view, alter_configs(view, replacing(TOPIC, "t", segment_ms="7"))) == {**config, "segment.ms": "7"}
    assert "unprotect" in outcome_of(view, alter_configs(view, replacing(TOPIC, "t", cleanup_policy="compact,delete")))


def test_alter_configs_resets_the_retention_of_other_topics_and_cannot_end_tiering():
    view = view_with(STORED)
    assert outcome_of(view, alter_configs(view, replacing(TOPIC, "t"))) == {}
    view = view_with(CONFIRMED)
    request = replacing(TOPIC, "t", remote_log_delete_on_disable="true")
    assert "remote.storage.enable" in outcome_of(view, alter_configs(view, request))


def test_a_protected_topic_is_deleted_neither_by_name_nor_by_id():
    view, unprotected = view_with(PLAIN), view_with(STORED)
    by_id = DeleteTopicsRequest.DeleteTopicState(name=None, topic_id=view.image.topics.by_name["t"].id)
    for request in (DeleteTopicsRequest(topic_names=["t"]), DeleteTopicsRequest(topics=[by_id])):
        assert "`barnabas topic unprotect t`" in outcome_of(view, delete_topics(view, request, 6))
        assert outcome_of(unprotected, delete_topics(unprotected, request, 6)) == {}


def test_protecting_needs_the_retention_because_the_controller_cannot_know_the_brokers_defaults():
    protect = (PROTECTED, SET, "true")
    assert "no cleanup.policy, retention.bytes of its own" in alter(view_with({"retention.ms": "1"}), protect)
    assert "no delete.retention.ms, min.comp" in alter(view_with({**STORED, "cleanup.policy": "compact"}), protect)
    assert alter(view_with({}), *setting(PLAIN)) == alter(view_with(STORED), protect) == PLAIN


def test_protecting_does_not_undo_a_longer_retention_that_was_set_meanwhile():
    assert "keep less, by retention.ms" in alter(view_with({"retention.ms": "-1"}), *setting(PLAIN))


def test_a_topic_can_be_created_protected():
    def create(config):
        configs = [CreateTopicsRequest.CreatableTopicConfig(name=key, value=value) for key, value in config.items()]
        topic = CreateTopicsRequest.CreatableTopic(name="n", num_partitions=1, replication_factor=1, configs=configs)
        return create_topics(view, CreateTopicsRequest(topics=[topic]), SeededRandom(), 7)

    view = view_with({})
    assert outcome_of(view, create(PLAIN), "n") == PLAIN
    assert "of its own" in outcome_of(view, create({PROTECTED: "true"}), "n")
    (result,) = run_to_completion(create(PLAIN)).response.topics
    assert [each.name for each in result.configs if each.read_only] == [PROTECTED]


def test_no_topic_is_protected_unless_every_node_enforces_it():
    assert "node 3 would not" in alter(view_with({}, broker_record(3, fenced=True)), *setting(PLAIN))
    assert "node 4 would not" in alter(view_with({}, voter_ids=[4]), *setting(PLAIN))


def test_topics_that_the_cluster_itself_trims_cannot_be_protected():
    assert "unfinished copy" in alter(view_with({SOURCE_KEY: "{}"}), *setting(PLAIN))
    name = "__share_group_state"
    assert "internal topic" in alter(view_with({}, name=name), *setting(PLAIN), name=name)


SEGMENT_LIST = REMOTE_LOG_METADATA_TOPIC
KEEP_ALL = {**STORED, "retention.ms": "-1"}


def view_with_segment_list(is_tiered):
    tiering = config_record(TOPIC, "events", "remote.storage.enable", is_tiered)
    return view_with(KEEP_ALL, *topic_records("events", 2, [partition_record([2])]), tiering, name=SEGMENT_LIST)


@pytest.mark.parametrize(
    "start",
    [
        lambda view: delete_topics(view, DeleteTopicsRequest(topic_names=[SEGMENT_LIST]), 6),
        lambda view: alter_configs(view, replacing(TOPIC, SEGMENT_LIST)),
        lambda view: incremental_alter_configs(
            view, altering(alteration(TOPIC, SEGMENT_LIST, ("retention.bytes", SET, "1")))
        ),
    ],
)
def test_the_list_of_remote_segments_is_protected_only_while_a_topic_is_tiered(start):
    for is_tiered in ("true", " TRUE", "unreadable"):
        view = view_with_segment_list(is_tiered)
        assert "such as 'events'" in outcome_of(view, start(view), SEGMENT_LIST)
    view = view_with_segment_list("False ")
    assert isinstance(outcome_of(view, start(view), SEGMENT_LIST), dict)


def test_tiering_protects_no_other_topic():
    view = view_with_segment_list("true")
    assert outcome_of(view, delete_topics(view, DeleteTopicsRequest(topic_names=["events"]), 6), "events") == {}
    assert alter(view, ("retention.ms", SET, "1"), name="events")["retention.ms"] == "1"


def test_the_list_of_remote_segments_takes_other_settings_and_can_be_created_with_a_retention():
    wanted = {**KEEP_ALL, "segment.ms": "7"}
    assert alter(view_with_segment_list("true"), *setting(wanted), name=SEGMENT_LIST) == wanted
    view = view_with({"remote.storage.enable": "true"})
    configs = [CreateTopicsRequest.CreatableTopicConfig(name="retention.ms", value="1000")]
    topic = CreateTopicsRequest.CreatableTopic(
        name=SEGMENT_LIST, num_partitions=1, replication_factor=1, configs=configs
    )
    steps = create_topics(view, CreateTopicsRequest(topics=[topic]), SeededRandom(), 7)
    assert outcome_of(view, steps, SEGMENT_LIST) == {"retention.ms": "1000"}
