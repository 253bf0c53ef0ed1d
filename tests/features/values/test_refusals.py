"""`produce` and the console refuse records that the stored ones show to be wrong, and no others."""

import os
import re
import time
import zlib

import pytest

from admin.stored_records import find_other_partitioner
from client.produce import partition_for_key
from protocol.records.record import Record
from tests.features.values.tools import send
from tests.features.values.topics import fill_plainly

DAY_MS = 86_400_000
KEYS = [f"user{number}" for number in range(60)]


def crc32(key, count=6):
    return zlib.crc32(key.encode()) % count


MOVED = next(key for key in KEYS if crc32(key) != partition_for_key(key.encode(), 6))
UNMOVED = next(key for key in KEYS if crc32(key) == partition_for_key(key.encode(), 6))


def submit(tools, topic, **fields):
    tools.page(f"/topics/{topic}")
    return send(tools.console, f"/topics/{topic}/produce", **{"key-form": "text", "value-form": "text", **fields})


def test_a_key_for_another_partition_is_refused_unless_the_user_has_chosen(tools):
    topic = tools.new_topic(6)
    fill_plainly(tools, topic, [{"key": key, "value": "1"} for key in KEYS])
    for value in (["2"], ["", "-Z"]):
        tools.run("produce", topic, *value, "-k", MOVED, code=1)
        assert "add -X partitioner=consistent_random" in tools.warnings and "--force" in tools.warnings
    refused = submit(tools, topic, key=MOVED, value="2")
    assert refused.status == 400 and f"Enter partition {crc32(MOVED)}." in refused.text
    assert 'name="force"' in refused.text and len(tools.broker.records(topic)) == len(KEYS)

    # Tombstones are no part of the sample, so each of these meets the same evidence.
    for options in (["--force"], ["-p", 0], ["-Xpartitioner=murmur2_random"], ["-Xpartitioner=consistent_random"]):
        tools.run("produce", topic, "", "-Z", "-k", MOVED, *options)
        assert tools.warnings == ""
    tools.run("produce", topic, "", "-Z", "-k", UNMOVED)
    for fields in ({"key": MOVED, "force": "1"}, {"key": MOVED, "partition": "0"}, {"key": UNMOVED}):
        assert submit(tools, topic, value="", **{"value-form": "null"}, **fields).status == 303


@pytest.mark.parametrize(
    ("keys", "partitions", "strays", "is_certain"),
    [(8, 6, 0, True), (7, 6, 0, False), (19, 2, 0, False), (60, 6, 1, False)],
)
def test_only_a_large_sample_without_exceptions_is_certain(keys, partitions, strays, is_certain):
    places = [(crc32(key, partitions), key) for key in KEYS[:keys]] + [(crc32(MOVED) + 1, MOVED)] * strays
    sample = [(number, Record(0, 0, key.encode(), b"1", [])) for number, key in places]
    assert find_other_partitioner(sample, partitions).is_certain == is_certain


@pytest.mark.parametrize(("part", "option"), [("key", "--key-schema"), ("value", "--schema")])
def test_plain_data_among_records_with_a_schema_is_refused(tools, tmp_path, part, option):
    (tmp_path / "s.avsc").write_text('"string"')
    (tmp_path / "hex").write_text("61 61\n")

    def filled(count=5):
        tools.run("produce", topic := tools.new_topic(), *['"a"'] * count, "-k", "a", option, tmp_path / "s.avsc")
        return topic

    plain = ('"b"', "-k", "b")
    tools.run("produce", topic := filled(), *plain, code=1)
    assert f"the {part}s of {topic} have a schema" in tools.warnings and "--force" in tools.warnings
    fitting = re.search("To encode them, add (.*)", tools.warnings)[1].split()
    refused = submit(tools, topic, key="b", value="b")
    assert refused.status == 400 and f"The {part}s of {topic} have a schema" in refused.text
    assert len(tools.broker.records(topic)) == 5
    tools.run("produce", topic, *plain, *fitting)
    assert tools.warnings == ""

    for options in ([*plain, "--force"], ["-f", r"%k{hex} %v{hex}\n", "--file", tmp_path / "hex"]):
        tools.run("produce", filled(), *options)
        assert tools.warnings == ""
    for fields in ({"force": "1"}, {f"{part}-form": "base64"}):
        assert submit(tools, filled(), key="YQ==", value="YQ==", **fields).status == 303
    for topic, has_registry in ((filled(4), True), (filled(), False)):
        tools.run("produce", topic, *plain, has_registry=has_registry)
        assert f"writes plain {part}s" in tools.warnings
        tools.run("produce", topic, *plain)  # The sample is mixed now.


def test_numbers_that_look_like_schema_ids_stop_nothing(tools):
    topic, number = tools.new_topic(), (1_800_000_000_000).to_bytes(8)
    fill_plainly(tools, topic, [{"key": number, "value": number}] * 5)
    tools.run("produce", topic, "b", "-k", "b")
    assert tools.warnings == ""


def test_only_a_record_that_a_topic_with_the_same_retention_cannot_have_is_refused(tools):
    copy = tools.new_topic(config={"retention.ms": str(7 * DAY_MS), "segment.ms": str(7 * DAY_MS)})

    def lines(*ages_in_days):
        times = (int(time.time() * 1000) - days * DAY_MS for days in ages_in_days)
        return "".join(f'{{"value": "old", "timestamp": {each}}}\n' for each in times)

    tools.produce_lines(copy, lines(15), code=1)
    assert "older than the retention.ms" in tools.warnings and tools.broker.records(copy) == []
    for option in ("--force", "--new-timestamps"):
        tools.produce_lines(copy, lines(15), option)
        assert tools.warnings == ""
    for ages_in_days in ((13, 8, 1), (1, 20, 1)):
        tools.produce_lines(copy, lines(*ages_in_days))
        assert tools.warnings.count("older than the retention.ms") == 1


def test_large_records_are_evidence_too(tools):
    topic = tools.new_topic(6)
    fill_plainly(tools, topic, [{"key": key, "value": os.urandom(35_000).hex()} for key in KEYS])
    tools.run("produce", topic, "", "-Z", "-k", MOVED, code=1)
    assert "add -X partitioner=consistent_random" in tools.warnings
