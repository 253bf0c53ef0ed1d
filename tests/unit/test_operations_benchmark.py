"""The benchmark of operations: its turns, its checks of the results, and its sections of the manual."""

import shutil

import pytest

from bench.operations import __main__ as program
from bench.operations import page
from bench.operations.logs import check_copies, check_offsets
from bench.operations.scenarios import SCENARIOS, Scenario, measure
from bench.operations.subject import WrongResultError
from bench.pages import METHOD, PERFORMANCE, ROOT
from bench.results import Conditions, Results
from protocol.ids import TopicPartition
from protocol.records.builder import build_batch
from protocol.records.record import Record

PARTITION = TopicPartition("orders", 0)
CONDITIONS = Conditions("2027-01-04 12:00", "abc1234", 3, 1, "3.11.2", "4.4.0", 2, 0.1)


def write_log(data, *segments):
    (data / "orders-0").mkdir(parents=True)
    for number, content in enumerate(segments):
        (data / "orders-0" / f"{number:020}.log").write_bytes(content)
    return data


def test_servers_take_turns_and_the_warm_up_does_not_count(tmp_path):
    events = []

    def run(subject):
        try:
            for _ in range(subject.rounds):
                events.append(subject.kind)
                yield {"start": len(events)}
        finally:
            events.append("stopped")

    rows = measure(Scenario(run, warm_up=1), {"barnabas": ROOT, "kafka": None}, 2, 1, tmp_path)
    assert rows == {"start": {"barnabas": [4, 5], "kafka": [3, 6]}}
    assert events[6:] == ["stopped", "stopped"]


def test_a_copy_may_differ_only_in_where_its_segments_end(tmp_path):
    leader = write_log(tmp_path / "leader", b"abc", b"def")
    check_copies(leader, write_log(tmp_path / "rolled", b"ab", b"cdef"), [PARTITION])
    for name, segments in {"short": [b"abc"], "changed": [b"abcdeg"], "empty": []}.items():
        with pytest.raises(WrongResultError):
            check_copies(leader, write_log(tmp_path / name, *segments), [PARTITION])
    with pytest.raises(WrongResultError):
        check_copies(tmp_path / "empty", tmp_path / "empty", [PARTITION])


@pytest.mark.parametrize("expected", [[3], [3, 5, 6], [3, 4]])
def test_a_compacted_log_must_have_exactly_the_surviving_records(tmp_path, expected):
    write_log(tmp_path, build_batch([Record(3, 0, b"a", b"1"), Record(5, 0, b"b", b"2")]))
    check_offsets(tmp_path, PARTITION, [3, 5])
    with pytest.raises(WrongResultError):
        check_offsets(tmp_path, PARTITION, expected)


def test_published_rows_reach_the_pages_and_noise_hides_no_slower_row(tmp_path):
    for name in PERFORMANCE, METHOD:
        (tmp_path / name).parent.mkdir(parents=True)
        shutil.copy(ROOT / name, tmp_path / name)
    steady = {"barnabas": [1, 1, 1], "control": [1, 1, 1], "kafka": [4, 4, 4]}
    noisy = {"barnabas": [3, 3, 3], "control": [1, 2, 3], "kafka": [2, 2, 2]}
    page.publish("replica", CONDITIONS, {"copy": noisy}, tmp_path)
    page.publish("restarts", CONDITIONS, {"stop": steady}, tmp_path)
    manual = (tmp_path / PERFORMANCE).read_text()
    assert "| stop | s | 1 (1–1) | 4 (4–4) | 0.25 ± 0.01 |\n| copy | s | 3 (3–3) | 2 (2–2) | – |\n\nA dash" in manual
    assert "Apache Kafka took less time to copy. Apache Kafka may also be faster" in manual
    assert "at commit abc1234" in (tmp_path / METHOD).read_text()
    page.publish("replica", CONDITIONS, {"copy": noisy | {"kafka": [4, 4, 4]}}, tmp_path)
    assert "Within the noise, Apache Kafka was as fast to copy." in (tmp_path / PERFORMANCE).read_text()


@pytest.mark.parametrize(("kafka_s", "expected"), [(10, "0.20 ± 0.05"), (2.5, "–"), (1.9, "–"), (1, "2.0 ± 0.5")])
def test_a_noisy_operation_has_a_ratio_only_if_the_noise_cannot_reverse_it(kafka_s, expected):
    rounds = {"barnabas": [2, 2, 2], "control": [1.6, 1.6, 1.6], "kafka": [kafka_s] * 3}
    assert page.compare_with_kafka(rounds).format() == expected


def test_the_pages_show_the_stored_operations():
    for section in page.sections(Results(ROOT / page.DATA)):
        for part in section.parts():
            assert part.applied() == (ROOT / part.page).read_text(), (part.page, part.name)


def test_a_failed_scenario_is_not_published_and_the_others_still_run(monkeypatch, capsys):
    def measure_or_fail(scenario, *_):
        if scenario is SCENARIOS["topics"]:
            raise WrongResultError("a partition is missing")
        return {"copy": {"barnabas": [1, 1, 1], "control": [1, 1, 1], "kafka": [2, 2, 2]}}

    published = []
    monkeypatch.setattr(program, "prepare_checkouts", lambda _: {})
    monkeypatch.setattr(program, "wait_until_idle", lambda: None)
    monkeypatch.setattr(program, "measure", measure_or_fail)
    monkeypatch.setattr(program, "publish", lambda name, *_: published.append(name))
    assert program.main(["topics", "replica", "--write"]) == 1
    assert published == ["replica"]
    assert "No result: topics" in capsys.readouterr().err


@pytest.mark.parametrize("options", ["--scale 0.5", "--peer previous", "--rounds 2"])
def test_only_a_full_comparison_may_be_published(options, capsys):
    with pytest.raises(SystemExit):
        program.parse_options(["--write", *options.split()])
    assert "--write needs" in capsys.readouterr().err
