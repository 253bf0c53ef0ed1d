"""Each kind of key and value, in each kind of topic, with each tool."""

import re

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient

from tests.features.rest.proxy import proxy_here
from tests.features.values.formats import FORMATS, Format, record
from tests.features.values.formats import datum as datum_of
from tests.features.values.tools import PARTS, READERS, WRITERS
from tests.features.values.topics import TOPICS, fill_plainly

pytestmark = pytest.mark.extended
each_format = pytest.mark.parametrize("format", FORMATS.values(), ids=FORMATS)


@pytest.fixture(scope="module")
def registry(broker_and_console):
    with SchemaRegistryClient({"url": broker_and_console[0].schema_registry_url}) as client:
        yield client


def serialize_all(registry, topic, format):
    return [format.serialize(registry, topic, each) for each in format.data]


def contents(records):
    return [(each.key, each.value, each.headers, each.timestamp) for each in records]


@each_format
@pytest.mark.parametrize("kind", TOPICS)
def test_each_tool_reads_what_a_stock_consumer_gets(tools, registry, kind, format):
    config, fill = TOPICS[kind]
    topic = tools.new_topic(config=config)
    written = serialize_all(registry, topic, format)
    fill(tools, topic, written)
    by_bytes = {each["value"]: datum for each, datum in zip(written, format.data, strict=True)}
    data = [by_bytes[each.value()] for each in tools.read_stock(topic)]
    assert len(data) >= len(format.data)

    for tool in READERS:
        expected = [(each.for_proxy if tool == "proxy" else each.json,) * 2 for each in data]
        found = getattr(tools, f"read_with_{tool}")(topic, format.language)
        assert (tool, found, tools.warnings) == (tool, expected, "")


@each_format
def test_a_stock_consumer_gets_what_each_tool_writes(tools, registry, format):
    topic, datum = tools.new_topic(), format.data[-1]
    stock = serialize_all(registry, topic, format)[-1]
    for tool in WRITERS:
        getattr(tools, f"write_with_{tool}")(topic, format, datum)
        assert (tool, tools.warnings) == (tool, "")

    for tool, message in zip(WRITERS, tools.read_stock(topic), strict=True):
        assert [format.deserialize(registry, message, part, datum) for part in PARTS] == [datum.native] * 2, tool
        # These two have no way to put the id into a header.
        if not (format.has_id_in_header and tool in ("proxy_v2", "fixture")):
            assert message.key() == stock["key"], tool


@each_format
def test_the_manuals_copy_has_the_same_bytes_and_no_warning(tools, registry, format):
    topic, copy = tools.new_topic(), tools.new_topic()
    serialize_all(registry, copy, format)
    fill_plainly(tools, topic, serialize_all(registry, topic, format))
    tools.produce_lines(copy, tools.run("consume", topic, "-e", "--read-committed"))
    assert (contents(tools.broker.records(copy)), tools.warnings) == (contents(tools.broker.records(topic)), "")


@each_format
@pytest.mark.parametrize("has_registry", [True, False])
def test_a_tombstone_has_the_applications_key_or_a_message_with_the_option(tools, registry, format, has_registry):
    topic = tools.new_topic()
    stock = serialize_all(registry, topic, format)[0]
    fill_plainly(tools, topic, [stock])
    tombstone = ("produce", topic, "", "-Z", "-k", format.data[0].text)
    is_proven = has_registry and f"{topic}-key" in registry.get_subjects()
    tools.run(*tombstone, has_registry=has_registry, code=int(is_proven))
    if not format.is_plain:
        tools.run(*tombstone, *re.search("add (--[^,\n]+)", tools.warnings)[1].split())
    last = tools.broker.records(topic)[-1]
    assert (last.key, last.value, tools.warnings) == (stock["key"], None, "")


def test_plain_keys_get_one_warning_even_in_an_empty_topic(tools, registry):
    topic = tools.new_topic()
    serialize_all(registry, topic, FORMATS["avro-string"])
    tools.run("produce", topic, "a", "b", "-k", "alice")
    assert tools.warnings.count(f"add --key-subject {topic}-key\n") == 1


def test_a_tombstone_with_a_newer_key_schema_names_the_older_id(tools, registry):
    topic, format = tools.new_topic(), FORMATS["avro-versions"]
    old, _ = serialize_all(registry, topic, format)
    fill_plainly(tools, topic, [old])
    tools.run("produce", topic, "", "-Z", "-k", format.data[0].text, "--key-subject", f"{topic}-key")
    assert tools.warnings.endswith(f"also with --key-schema-id {int.from_bytes(old['key'][:5])}\n")
    tools.run("produce", topic, "update", "-k", format.data[0].text, "--key-subject", f"{topic}-key", "--force")
    assert " instead\n" in tools.warnings


def test_a_decoded_copy_refuses_keys_that_contradict_their_header(tools, registry):
    topic = tools.new_topic()
    fill_plainly(tools, topic, serialize_all(registry, topic, FORMATS["avro-string-header"]))
    tools.produce_lines(topic, tools.run("consume", topic, "-e", "--decode", "-f", "json"), "--encode", code=1)
    assert f"add --key-subject {topic}-key" in tools.warnings


def test_numbers_that_look_like_keys_with_a_schema_get_no_warning(tools):
    topic = tools.new_topic()
    tools.broker.produce(topic, "a", key=(1_800_000_000_000).to_bytes(8))
    tools.run("produce", topic, "b", "-k", "alice")
    assert tools.warnings == ""


def test_the_proxy_normalizes_keys_in_both_versions_and_never_values(tools):
    topic, escaped = tools.new_topic(), {"type": "JSON", "data": "ö"}
    tools.proxy.produce(topic, "json", {"key": "ö", "value": "ö"})
    tools.proxy.stream(topic, {"key": escaped, "value": escaped})
    with proxy_here(tools.proxy.bootstrap, {"normalize.keys": "false"}) as (separate, _):
        separate.produce(topic, "json", {"key": "ö", "value": "ö"})
    stored = [(each.key.decode(), each.value.decode()) for each in tools.broker.records(topic)]
    assert stored == [('"ö"', r'"\u00f6"')] * 2 + [(r'"\u00f6"', r'"\u00f6"')]


@pytest.mark.parametrize("path", ["id", "event.id"])
def test_a_path_finds_a_field_in_every_event_type(tools, registry, path):
    events = [record("Sold", id="int", total="int"), record("Closed", id="int"), record("Opened", id="int")]
    values = [{"id": 7, "total": 1}, ("Closed", {"id": 7}), ("Opened", {"id": 8})]
    data = [
        datum_of(events, each) if path == "id" else datum_of(record("E", event=events), {"event": each})
        for each in values
    ]
    topic = tools.new_topic()
    fill_plainly(tools, topic, serialize_all(registry, topic, Format("avro", data)))
    assert tools.run("consume", topic, "-e", "-f", "csv", "--columns", path).split() == [path, "7", "7", "8"]
    rows = tools.page(f"/topics/{topic}/download?as=csv&by=field&q={path}%3D7&columns={path}").splitlines()
    assert [each.rpartition(",")[2] for each in rows] == [path, "7", "7"]


def test_a_decoded_copy_warns_if_branches_or_keys_can_change(tools, registry):
    grown = record("Created", {"name": "by", "type": "string", "default": ""}, id="int")
    versions = [[record("Created", id="int")], [grown, record("Deleted", id="int")]]
    topic = tools.new_topic()
    old, _ = serialize_all(registry, topic, Format("avro", [datum_of(each, {"id": 1}) for each in versions]))
    fill_plainly(tools, topic, [old])
    lines = tools.run("consume", topic, "-e", "--decode", "-f", "json")
    tools.produce_lines(tools.new_topic(), lines, "--subject", f"{topic}-value")
    assert "as Created becomes Deleted" in tools.warnings and f"add --key-subject {topic}-key" in tools.warnings
    tools.produce_lines(tools.new_topic(), lines)
    assert f"add --key-subject {topic}-key" in tools.warnings
    tools.run("consume", topic, "-e", "-f", "csv")
    assert "only with --key-subject" in tools.warnings


def test_sql_reports_a_tombstone_with_another_schema_id(tools, registry):
    topic, versions = tools.new_topic(), [datum_of(record("K", id=each), {"id": 1}) for each in ("int", "long")]
    old, new = serialize_all(registry, topic, Format("avro", versions))
    fill_plainly(tools, topic, [old, {"key": new["key"]}])
    assert tools.run("sql", f"from latest.{topic}") and "the tombstone of 1 key" in tools.warnings


def test_a_tombstone_in_another_partition_gets_warnings(tools):
    topic = tools.new_topic(6)
    fill_plainly(tools, topic, [{"key": "alice", "value": "{}", "timestamp": 1}])
    for options, is_missed in ([], True), (["-X", "partitioner=consistent_random"], False):
        tools.run("produce", topic, "", "-Z", "-k", "alice", *options)
        assert ("add -X partitioner=consistent_random" in tools.warnings) == is_missed
        tools.run("sql", f"from latest.{topic}")
        assert ("the tombstone of 1 key" in tools.warnings) == is_missed


@pytest.mark.parametrize("has_older_version", [False, True])
def test_only_a_real_older_version_gives_a_warning_of_changed_branches(tools, registry, has_older_version):
    note = {"name": "note", "type": "string", "default": ""}
    versions = [[record("Created", note, id="int")]] * has_older_version
    versions.append([record("Created", id="int"), record("Noted", note, id="int")])
    topic, format = tools.new_topic(), Format("avro", [datum_of(each, {"id": 1}) for each in versions])
    fill_plainly(tools, topic, serialize_all(registry, topic, format))
    tools.produce_lines(topic, tools.run("consume", topic, "-e", "--decode", "-f", "json"), "--encode", "--force")
    assert re.findall(r"as (\w+) becomes (\w+)", tools.warnings) == [("Created", "Noted")] * has_older_version
