"""IncrementalAlterConfigs and AlterConfigs, operation by operation and error by error."""

from __future__ import annotations

import pytest

from broker.controller.configs import ConfigOperation, alter_configs, incremental_alter_configs
from broker.controller.view import ControllerView
from broker.environment.time_slicing import run_to_completion
from broker.metadata.image import ConfigResourceType
from protocol.errors import ErrorCode
from protocol.metadata.configs import ConfigRecord
from protocol.schema import encode
from tests.support.config_requests import Resource, alteration, altering, replacing
from tests.support.controller import (
    cluster,
    config_record,
    level_record,
    partition_record,
    topic_records,
    view_of,
)

TOPIC, BROKER = ConfigResourceType.TOPIC, ConfigResourceType.BROKER
SET, DELETE, APPEND, SUBTRACT = ConfigOperation

BASE = [
    *cluster(1),
    *topic_records("t", 1, [partition_record([1])]),
    config_record(TOPIC, "t", "retention.ms", "10"),
    config_record(TOPIC, "t", "cleanup.policy", "delete"),
]


def alter(view: ControllerView, *resources: Resource, validate_only: bool = False) -> tuple[list[object], list[int]]:
    outcome = run_to_completion(incremental_alter_configs(view, altering(*resources, validate_only=validate_only)))
    return [record for record, _ in outcome.records], [r.error_code for r in outcome.response.responses]


def replace(view: ControllerView, resource_type: int, name: str, **keys: str | None) -> tuple[list[object], list[int]]:
    outcome = run_to_completion(alter_configs(view, replacing(resource_type, name, **keys)))
    return [record for record, _ in outcome.records], [r.error_code for r in outcome.response.responses]


def topic_config(name: str, value: str | None) -> ConfigRecord:
    return ConfigRecord(resource_type=TOPIC, resource_name="t", name=name, value=value)


@pytest.mark.parametrize(
    ("key", "operation", "value", "written"),
    [
        ("retention.ms", SET, "20", "20"),
        ("retention.ms", DELETE, None, None),
        ("cleanup.policy", APPEND, "compact", "delete,compact"),
        ("cleanup.policy", SUBTRACT, "delete", ""),
        ("flush.ms", SET, "5", "5"),
    ],
)
def test_each_operation_writes_the_expected_record(
    key: str, operation: int, value: str | None, written: str | None
) -> None:
    records, codes = alter(view_of(*BASE), alteration(TOPIC, "t", (key, operation, value)))
    assert (records, codes) == ([topic_config(key, written)], [0])


def test_appending_begins_with_the_default() -> None:
    records, codes = alter(
        view_of(*cluster(1), *topic_records("t", 1, [partition_record([1])])),
        alteration(TOPIC, "t", ("cleanup.policy", APPEND, "compact")),
    )
    assert (records, codes) == ([topic_config("cleanup.policy", "delete,compact")], [0])


@pytest.mark.parametrize(
    ("stored", "operation", "value", "written"),
    [
        ("compact, delete", SUBTRACT, "delete", "compact"),
        ("delete,compact,delete", SUBTRACT, " delete ", "compact"),
        (" compact", APPEND, "compact, delete", "compact,delete"),
    ],
)
def test_a_list_is_changed_as_it_is_parsed(stored, operation, value, written):
    view = view_of(*BASE, config_record(TOPIC, "t", "cleanup.policy", stored))
    result = alter(view, alteration(TOPIC, "t", ("cleanup.policy", operation, value)))
    assert result == ([topic_config("cleanup.policy", written)], [0])


@pytest.mark.parametrize(("size", "code"), [(32_767, ErrorCode.NONE), (32_768, ErrorCode.INVALID_CONFIG)])
def test_the_limit_of_an_appended_list_is_in_bytes(size, code):
    key, stored = "sasl.kerberos.principal.to.local.rules", f"RULE:[1:$1]({'課' * 10_000})"
    padding = "x" * (size - len(f"{stored},RULE:[1:$1]()".encode()))
    view = view_of(*BASE, config_record(BROKER, "1", key, stored))
    assert alter(view, alteration(BROKER, "1", (key, APPEND, f"RULE:[1:$1]({padding})")))[1] == [code]


def test_unchanged_values_are_not_written_except_for_brokers() -> None:
    view = view_of(*BASE, config_record(BROKER, "1", "log.retention.ms", "9"))
    assert alter(view, alteration(TOPIC, "t", ("retention.ms", SET, "10"), ("flush.ms", DELETE, None))) == ([], [0])
    records, codes = alter(view, alteration(BROKER, "1", ("log.retention.ms", SET, "9")))
    assert codes == [0] and len(records) == 1


def test_validate_only_writes_nothing() -> None:
    assert alter(view_of(*BASE), alteration(TOPIC, "t", ("flush.ms", SET, "5")), validate_only=True) == ([], [0])


@pytest.mark.parametrize(
    ("changed", "code"),
    [
        (alteration(TOPIC, "z", ("flush.ms", SET, "5")), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (alteration(TOPIC, "t", ("no.such.key", SET, "5")), ErrorCode.INVALID_CONFIG),
        (alteration(TOPIC, "t", ("flush.ms", SET, "many")), ErrorCode.INVALID_CONFIG),
        (alteration(TOPIC, "t", ("flush.ms", APPEND, "5")), ErrorCode.INVALID_CONFIG),
        (alteration(TOPIC, "t", ("flush.ms", SET, "5" * 40_000)), ErrorCode.INVALID_CONFIG),
        (alteration(TOPIC, "t", ("flush.ms", SET, None)), ErrorCode.INVALID_REQUEST),
        (alteration(TOPIC, "t", ("flush.ms", 7, "5")), ErrorCode.INVALID_REQUEST),
        (alteration(TOPIC, "t", ("flush.ms", SET, "5"), ("flush.ms", SET, "6")), ErrorCode.INVALID_REQUEST),
        (alteration(TOPIC, "", ("flush.ms", SET, "5")), ErrorCode.INVALID_REQUEST),
        (alteration(TOPIC, "a b", ("flush.ms", SET, "5")), ErrorCode.INVALID_TOPIC_EXCEPTION),
        (alteration(BROKER, "1", ("log.retention.ms", SET, "soon")), ErrorCode.INVALID_REQUEST),
        (alteration(BROKER, "9", ("log.retention.ms", SET, "5")), ErrorCode.BROKER_ID_NOT_REGISTERED),
        (alteration(BROKER, "x", ("log.retention.ms", SET, "5")), ErrorCode.INVALID_REQUEST),
        (alteration(ConfigResourceType.BROKER_LOGGER, "1", ("root", SET, "INFO")), ErrorCode.INVALID_REQUEST),
        (alteration(99, "1", ("k", SET, "v")), ErrorCode.UNSUPPORTED_VERSION),
    ],
)
def test_a_resource_is_changed_whole_or_not_at_all(changed: Resource, code: ErrorCode) -> None:
    fine = alteration(BROKER, "", ("log.retention.ms", SET, "5"))
    records, codes = alter(view_of(*BASE), changed, fine)
    assert codes == [code, 0]
    assert records == [ConfigRecord(resource_type=BROKER, resource_name="", name="log.retention.ms", value="5")]


def test_a_resource_named_twice_is_refused_twice() -> None:
    twice = alteration(TOPIC, "t", ("flush.ms", SET, "5"))
    assert alter(view_of(*BASE), twice, twice) == ([], [ErrorCode.INVALID_REQUEST] * 2)


def test_the_legacy_call_replaces_everything() -> None:
    records, codes = replace(view_of(*BASE), TOPIC, "t", retention_ms="10", flush_ms="3")
    assert codes == [0]
    assert records == [topic_config("flush.ms", "3"), topic_config("cleanup.policy", None)]
    assert replace(view_of(*BASE), TOPIC, "t", flush_ms=None) == ([], [ErrorCode.INVALID_REQUEST])
    assert replace(view_of(*BASE), TOPIC, "z", flush_ms="1") == ([], [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION])


def test_with_elr_the_minimum_cannot_differ_between_brokers() -> None:
    view = view_of(*BASE, level_record("eligible.leader.replicas.version", 1))
    for name, operation, value in (("1", SET, "2"), ("", DELETE, None)):
        refused = alteration(BROKER, name, ("min.insync.replicas", operation, value))
        assert alter(view, refused) == ([], [ErrorCode.INVALID_CONFIG])


@pytest.mark.parametrize(("key", "value"), [("barnabas.read.only", "true"), ("barnabas.backup.generation", "id")])
def test_the_settings_of_a_restore_cannot_be_changed(key, value):
    view = view_of(*BASE, config_record(BROKER, "", key, value))
    for name, operation in (("", SET), ("", DELETE), ("1", SET)):
        assert alter(view, alteration(BROKER, name, (key, operation, "false"))) == ([], [ErrorCode.INVALID_CONFIG])
    assert alter(view_of(*BASE), alteration(BROKER, "", (key, SET, value))) == ([], [ErrorCode.INVALID_CONFIG])
    assert replace(view, BROKER, "") == ([], [ErrorCode.NONE])


@pytest.mark.parametrize("digits", [5000, 32_767])
def test_huge_numbers_get_an_error_that_fits_into_the_response(digits: int) -> None:
    number = "9" * digits
    request = altering(alteration(TOPIC, "t", ("retention.ms", SET, number)), alteration(BROKER, number))
    response = run_to_completion(incremental_alter_configs(view_of(*BASE), request)).response
    assert [each.error_code for each in response.responses] == [ErrorCode.INVALID_CONFIG, ErrorCode.INVALID_REQUEST]
    assert "must be a whole number" in response.responses[0].error_message
    assert encode(response, 0)
