"""The content of a metrics page with arbitrary names in it, and its size limit."""

import pytest

from broker.environment.environment import SystemClock
from broker.web.metrics.aliases import Alias
from broker.web.metrics.page import ALL_TOPICS, LINES_PER_BLOCK, Samples, Slices, labels_text
from tests.support.metrics_page import samples_of

SIZE = "kafka_log_log_size"


def written(samples: Samples) -> bytes:
    return b"".join(samples.blocks())


def test_every_sample_is_written_and_each_metric_has_one_head() -> None:
    samples = Samples()
    count = 3 * LINES_PER_BLOCK + 7
    for partition in range(count):
        samples.add(SIZE, partition, "t", str(partition))
    samples.add("kafka_brokers", 2)
    text = written(samples)
    assert text.count(f"# TYPE {SIZE} gauge\n".encode()) == 1
    assert text.count(b"# HELP ") == 2
    sizes = [each for each in samples_of(text) if each.name == SIZE]
    assert [(each.labels["partition"], each.value) for each in sizes] == [(str(n), float(n)) for n in range(count)]


def test_labels_are_written_so_that_they_can_be_read() -> None:
    samples = Samples()
    name = 'a"b\\c\nd\u00e9'
    samples.add("kafka_consumergroup_members", 1, name)
    assert [each.labels for each in samples_of(written(samples))] == [{"consumergroup": name}]


def test_a_histogram_has_buckets_count_and_sum() -> None:
    samples = Samples()
    for suffix, value in (("0.1", 1), ("+Inf", 3), ("_count", 3), ("_sum", 4.5)):
        samples.add("barnabas_request_duration_seconds", value, "Fetch", suffix)
    found = samples_of(written(samples))
    assert {each.type for each in found} == {"histogram"}
    assert [(each.name.rpartition("_")[2], each.labels.get("le"), each.value) for each in found] == [
        ("bucket", "0.1", 1.0),
        ("bucket", "+Inf", 3.0),
        ("count", None, 3.0),
        ("sum", None, 4.5),
    ]


def test_a_counter_without_labels_and_with() -> None:
    samples = Samples()
    name = "kafka_server_brokertopicmetrics_messagesin_total"
    samples.add(name, 5, ALL_TOPICS)
    samples.add(name, 3, "t")
    found = samples_of(written(samples))
    assert [(each.name, each.labels, each.value) for each in found] == [(name, {}, 5.0), (name, {"topic": "t"}, 3.0)]


def test_a_metric_that_is_not_in_the_table_cannot_be_written() -> None:
    with pytest.raises(KeyError):
        Samples().add("kafka_something_else", 1)


def test_the_size_of_a_page_is_limited() -> None:
    samples = Samples(free_bytes=100_000)
    for partition in range(10_000):
        samples.add(SIZE, 1, "a-topic", str(partition))
    assert 0 < samples.dropped < 10_000
    samples.add("barnabas_metrics_dropped_samples", samples.dropped)
    text = written(samples)
    assert len(text) < 110_000
    assert len(samples_of(text)) == 10_000 - samples.dropped + 1, "what has no labels always has room"


@pytest.mark.parametrize(
    "text",
    ['a"b\\c\nd\u00e9', '"} 1\nforged{x="', "\\", '\\"', "\r\n# EOF\r\n", '{a="b"} 7', ""],
)
def test_no_name_makes_another_line_or_label(text: str) -> None:
    """Clients can choose any group id."""
    samples = Samples(aliases={SIZE: [Alias("log_size", "untyped")]})
    samples.add("kafka_consumergroup_lag_sum", 1, text, "t")
    samples.columns([SIZE]).add(labels_text(("topic", "partition"), (text, "0")), (5,))
    found = [(each.name, each.labels, each.value) for each in samples_of(written(samples))]
    assert found == [
        (SIZE, {"topic": text, "partition": "0"}, 5.0),
        ("log_size", {"topic": text, "partition": "0"}, 5.0),
        ("kafka_consumergroup_lag_sum", {"consumergroup": text, "topic": "t"}, 1.0),
    ]


def test_a_path_that_is_no_text_costs_its_odd_characters_only() -> None:
    samples = Samples()
    samples.add("kafka_log_logmanager_logdirectoryoffline", 0, "/data/M\udce1laga")
    assert [each.labels["logDirectory"] for each in samples_of(written(samples))] == ["/data/M?laga"]


def test_columns_are_lines_of_several_metrics_and_have_an_end() -> None:
    names = [SIZE, "kafka_log_log_logendoffset"]
    samples = Samples(free_bytes=20_000)
    columns = samples.columns(names)
    for partition in range(1000):
        columns.add(labels_text(("topic", "partition"), ("t", str(partition))), (partition, 7))
    text = written(samples)
    assert 10_000 < len(text) < 20_000
    found = samples_of(text)
    assert len(found) == 2000 - samples.dropped
    assert [each.value for each in found if each.name == SIZE] == list(range(len(found) // 2))


def test_numbers_are_written_as_prometheus_reads_them() -> None:
    samples = Samples()
    values = [0, True, 10**15, 0.25, 1e300, float("inf"), float("-inf")]
    for value in values:
        samples.add("barnabas_log_directory_size_bytes", value, str(value))
    assert [each.value for each in samples_of(written(samples))] == [float(value) for value in values]
    samples = Samples()
    samples.add("process_open_fds", float("nan"))
    assert written(samples).endswith(b"process_open_fds NaN\n")


def test_a_metric_has_the_same_lines_under_each_of_its_names() -> None:
    samples = Samples(aliases={SIZE: [Alias("log_size", "untyped"), Alias("kafka_log_Log_Size", "gauge")]})
    count = LINES_PER_BLOCK + 3
    for partition in range(count):
        samples.add(SIZE, partition, "t", str(partition))
    found = samples_of(written(samples))
    for name, kind in ((SIZE, "gauge"), ("log_size", "unknown"), ("kafka_log_Log_Size", "gauge")):
        of_name = [each for each in found if each.name == name]
        assert [each.value for each in of_name] == list(range(count))
        assert {each.type for each in of_name} == {kind}


async def test_other_work_during_a_pause_does_not_count_for_the_page() -> None:
    cpu_s = 0.0

    async def others() -> str:
        nonlocal cpu_s
        cpu_s += 5.0
        return "done"

    slices = Slices(SystemClock(), lambda: cpu_s)
    cpu_s += 1.0
    assert await slices.wait_for(others()) == "done"
    cpu_s += 2.0
    slices.end()
    assert slices.worked_s == 3.0
