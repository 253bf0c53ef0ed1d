"""`produce` and the console refuse records that the stored ones show to be wrong, and no others."""

import gzip
import os
import re
import sys
import tarfile
import time
import zlib

import pytest

from admin.stored_records import find_other_partitioner
from client.produce import partition_for_key
from protocol.records.record import Record
from tests.features.values.tools import new_name, send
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
    tools.run("produce", topic, "", "-Z", "-k", MOVED, "--force")
    assert tools.warnings.startswith(f"barnabas: warning: the keys of {topic} are in")
    for options in (["-p", 0], ["-Xpartitioner=murmur2_random"], ["-Xpartitioner=consistent_random"]):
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

    tools.run("produce", filled(), *plain, "--force")
    assert f"warning: the {part}s of" in tools.warnings
    tools.run("produce", filled(), "-f", r"%k{hex} %v{hex}\n", "--file", tmp_path / "hex")
    assert tools.warnings == ""
    tools.run("produce", filled(1), *plain, code=1)
    for fields in ({"force": "1"}, {f"{part}-form": "base64"}):
        assert submit(tools, filled(), key="YQ==", value="YQ==", **fields).status == 303
    other_subject = tools.new_topic()
    tools.produce_lines(other_subject, tools.run("consume", filled(4), "-e"))
    for topic, has_registry in ((other_subject, True), (filled(), False)):
        tools.run("produce", topic, *plain, has_registry=has_registry)
        assert f"writes plain {part}s" in tools.warnings
        tools.run("produce", topic, *plain)  # The sample is mixed now.


def test_numbers_that_look_like_schema_ids_stop_nothing(tools):
    topic, number = tools.new_topic(), (1_800_000_000_000).to_bytes(8)
    fill_plainly(tools, topic, [{"key": number, "value": number}] * 5)
    tools.run("produce", topic, "b", "-k", "b")
    assert tools.warnings == ""


def test_a_copy_fails_unless_a_newer_record_keeps_its_expired_ones(tools):
    config = {"retention.ms": str(7 * DAY_MS), "segment.ms": str(7 * DAY_MS)}
    copy, live = tools.new_topic(config=config), tools.new_topic(config=config)

    def lines(*ages_in_days):
        times = (int(time.time() * 1000) - days * DAY_MS for days in ages_in_days)
        return "".join(f'{{"value": "old", "timestamp": {each}}}\n' for each in times)

    tools.produce_lines(copy, lines(15), code=1)
    assert "older than the retention.ms" in tools.warnings and tools.broker.records(copy) == []
    tools.produce_lines(live, lines(15), "--new-timestamps")
    assert tools.warnings == ""
    tools.produce_lines(live, lines(8))
    assert "older than the retention.ms" in tools.warnings and "All records" not in tools.warnings
    tools.produce_lines(copy, lines(13, 8), code=1)
    assert f"All records that were written to {copy}-0 have already expired" in tools.warnings
    assert "The whole input has been written" in tools.warnings and "again can duplicate them" in tools.warnings
    assert "add --force" not in tools.warnings and "copy them again" not in tools.warnings
    for days in (15, 8):
        tools.produce_lines(copy, lines(days), "--force")
        assert "warning: All records" in tools.warnings
    for ages_in_days in ((13, 8, 1), (1, 20, 1)):
        tools.produce_lines(copy, lines(*ages_in_days))
        assert tools.warnings.count("older than the retention.ms") == 1


def test_large_records_are_evidence_too(tools):
    topic = tools.new_topic(6)
    fill_plainly(tools, topic, [{"key": key, "value": os.urandom(35_000).hex()} for key in KEYS])
    tools.run("produce", topic, "", "-Z", "-k", MOVED, code=1)
    assert "add -X partitioner=consistent_random" in tools.warnings


def test_a_suspicion_of_another_partitioner_is_settled_by_a_larger_sample(tools):
    topic = tools.new_topic(6)
    busy = {crc32(key): key for key in KEYS}.values()
    fill_plainly(tools, topic, [{"key": key, "value": "1"} for key in [*KEYS, *[*busy] * 20]])
    tools.run("produce", topic, "2", "-k", MOVED, code=1)
    assert "add -X partitioner=consistent_random" in tools.warnings


def test_a_write_that_stops_halfway_says_what_it_has_written(tools):
    tools.produce_lines(tools.new_topic(), '{"value": "a"}\n' * 3 + '{"value": \n', code=1)
    assert "Line 4" in tools.warnings and "3 records were acknowledged, and 0 have an unknown" in tools.warnings


@pytest.mark.parametrize("digits", [19, 20, 5000])
def test_a_number_of_any_length_gets_a_message(tools, tmp_path, digits):
    topic, number, file = tools.new_topic(), "9" * digits, tmp_path / "input"
    for format in (r"%T %v\n", r"%p %v\n", "%V %v"):
        file.write_text(f"{number} value\n")
        tools.run("produce", topic, "-f", format, "--file", file, code=1)
    for field in ("timestamp", "partition"):
        tools.produce_lines(topic, f'{{"value": "a", "{field}": {number}}}', code=1)
    tools.run("produce", topic, "a", f"-Xlinger.ms={number}", code=1)
    tools.run("consume", topic, "-e", f"-Xfetch.min.bytes={number}", code=1)
    file.write_text(f"readers,{topic},{number},{number}")
    tools.run("group", "import", file, "-y", has_registry=False, code=1)
    tools.run("group", "seek", "readers", "-t", f"{topic}:{number}", "--to", "end", has_registry=False, code=1)
    for words in (["produce", topic, "a", "-p"], ["consume", topic, "-p"], ["topic", "trim", topic, "--before"]):
        with pytest.raises(SystemExit, match="2"):
            tools.run(*words, number, has_registry=False)


def test_a_missing_topic_or_partition_is_not_called_leaderless(tools, tmp_path):
    topic = tools.new_topic()
    for line, cause in (("g,absent,0,0", "The topic absent does not exist"), (f"g,{topic},1,0", "partitions 0 to 0")):
        (tmp_path / "offsets").write_text(line)
        tools.run("group", "import", tmp_path / "offsets", "-y", has_registry=False, code=1)
        assert cause in tools.warnings


def test_data_that_is_certain_not_to_be_decoded_fails_a_read_with_an_end(tools, tmp_path):
    (tmp_path / "s.avsc").write_text('"string"')
    tools.run("produce", topic := tools.new_topic(), '"abc"', "--schema", tmp_path / "s.avsc")
    fill_plainly(tools, topic, [{"value": tools.read_stock(topic)[0].value()[:-1]}])
    for options in (["--decode"], ["--value-format", "int64"]):
        assert len(tools.run("consume", topic, "-e", *options, code=1).splitlines()) == 2
        assert f"1 value of {topic} that could not be decoded" in tools.warnings
        for accepting in (["-e", "--allow-partial"], ["-n", 2]):
            tools.run("consume", topic, *options, *accepting)
            assert "Some records are not decoded" in tools.warnings


def test_no_short_delimiter_cuts_a_binary_file(tools, tmp_path):
    topic, file, data = tools.new_topic(), tmp_path / "input", gzip.compress(b"a b\n" * 9, mtime=0)
    file.write_bytes(data)
    for format in (r"%v\n", r"%k %v\r\n", r"%v\x00", "%k,%v"):
        tools.run("produce", topic, "--file", file, "-f", format, code=1)
        assert "compressed with gzip" in tools.warnings
    for format in ("%v", "%v<end>"):
        tools.run("produce", topic, "--file", file, "-f", format)
    file.write_bytes(b"%d %b\n" % (len(data), data))
    tools.run("produce", topic, "--file", file, "-f", r"%V %v\n")
    assert [each.value for each in tools.broker.records(topic)] == [data] * 3
    file.write_bytes(data)
    tools.run("produce", topic, "--file", file, "-f", r"%v\n", "--force")
    assert "warning: The input is compressed with gzip" in tools.warnings


@pytest.mark.parametrize("tar_format", [tarfile.GNU_FORMAT, tarfile.PAX_FORMAT])
def test_a_tar_file_is_not_cut_into_lines(tools, tmp_path, tar_format):
    with tarfile.open(tmp_path / "input", "w", format=tar_format) as archive:
        archive.add(__file__, "lines")
    for options in ([], ["-f", r"%v\n"], ["-f", "csv"]):
        tools.run("produce", tools.new_topic(), "--file", tmp_path / "input", *options, code=1)
        assert "The input is a tar archive" in tools.warnings


@pytest.mark.skipif(not os.path.exists("/dev/full"), reason="no /dev/full")
def test_a_full_disk_is_an_error_that_loses_no_record(tools, monkeypatch):
    topic, group = tools.new_topic(), new_name()

    def run_on_full_disk(*words, **options):
        with open("/dev/full", "w") as full, monkeypatch.context() as patch:
            patch.setattr(sys, "stdout", full)
            tools.run(*words, code=1, **options)
        assert "The output cannot be written: No space left on device" in tools.warnings

    run_on_full_disk("produce", topic, "1")
    assert "1 record was acknowledged" in tools.warnings
    run_on_full_disk("sql", f"from {topic}")
    for options in ([], ["-f", "csv"], ["-g", group], ["-q", queue := new_name()]):
        run_on_full_disk("consume", topic, "-e", *options)
    assert tools.consume_values(topic, "-e", "-g", group) == tools.consume_values(topic, "-n", 1, "-q", queue) == [1]
    run_on_full_disk("group", "export", group, has_registry=False)
