"""The capacity benchmark still runs, counts only served requests, and agrees with the published pages."""

import shutil
import sys
from contextlib import closing
from statistics import median
from types import SimpleNamespace

import pytest

from bench import fairness, headline, processes, run, starts, transaction_syncs
from bench.aged import __main__ as aged
from bench.capacity import bytecodes, durable, produce, results
from bench.capacity.__main__ import select_rows
from bench.capacity.brokers import Broker
from bench.capacity.floor import compile_floor
from bench.capacity.load import ResponseError
from bench.capacity.measure import FLOOR, Plan, Round, Series, is_stable, measure
from bench.capacity.rows import ROWS
from bench.capacity.workload import Client
from bench.distance import page as distance_page
from bench.fleet import page as fleet_page
from bench.generated_rows import GENERATED_ROWS
from bench.pages import NOT_MEASURED, ROOT
from bench.results import Conditions, Results
from bench.row import Figure, Row
from bench.rows import START
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from tests.support.needs import needs

pytestmark = pytest.mark.xdist_group("benchmarks")


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    needs(sys.platform == "linux", "Linux")
    directory = tmp_path_factory.mktemp("capacity")
    with closing(Broker("barnabas", directory / "barnabas", ROOT)) as running:
        running.launch()
        running.wait_until_ready()
        yield running
    shutil.rmtree(directory)


@pytest.mark.long
def test_every_row_runs(broker, tmp_path):
    needs(shutil.which("cc") is not None, "a C compiler")
    plan = Plan(rounds=1, seconds=0, warm_up_max_s=0, floor_program=compile_floor(tmp_path))
    cpu_us = {broker.name: [], FLOOR: []}
    for row in ROWS:
        series = measure(row, [broker], plan)
        for server, each in series.items():
            cpu_us[server] += each.cpu_us
        assert FLOOR in series or row.group not in ("produce", "produce, compressed", "fetch"), row.name
    assert len(cpu_us[broker.name]) == len(ROWS)
    # Linux updates a running process's CPU time once per scheduler tick, so a single short round can measure zero.
    assert all(median(each) > 0 for each in cpu_us.values()), cpu_us


@pytest.mark.long
def test_a_checkout_has_as_many_bytecodes_as_itself(capsys):
    needs(sys.platform == "linux", "Linux")
    assert bytecodes.main([str(ROOT), "--rows", "TLS: fetch 16 KB"]) == 0
    words = capsys.readouterr().out.split()
    assert int(words[words.index("here") + 1]) > 100


@pytest.mark.extended
def test_an_error_response_does_not_count_as_served(broker):
    with closing(Client(broker)) as client:
        workload = produce.plain(client, 1, 100, in_flight=1)
        served = client.load.run(workload.operations, 0)
        workload.after_round(served)
        client.load.run(workload.operations, 0)
        with pytest.raises(ResponseError, match="17 offsets were acknowledged, but the logs have 32"):
            workload.after_round(1)
        client.call(DeleteTopicsRequest(topic_names=client.topics, timeout_ms=60_000), 5, DeleteTopicsResponse)
        with pytest.raises(ResponseError, match="a produce failed with"):
            client.load.run(workload.operations, 60)


@pytest.mark.parametrize(
    ("cpu_us", "compiler_share", "expected"),
    [
        ((90, 50, 50, 50, 51, 49), 0.0, True),
        ((90, 50, 50, 50, 51, 49), 0.5, False),
        ((90, 50, 48, 46, 44, 45), 0.0, False),
        ((9, 9), 0.0, False),
    ],
)
def test_a_jvm_is_stable_once_it_neither_compiles_nor_improves(cpu_us, compiler_share, expected):
    assert is_stable([Round(each, 1000, compiler_share) for each in cpu_us]) is expected


def test_a_whole_name_selects_one_row():
    assert [row.name for row in select_rows(["produce 16 KB", "lz4"])] == [
        "produce 16 KB",
        "produce 16 KB of 100 B, lz4",
        "produce 100 partitions of 1 KB, lz4",
    ]


def test_publishing_averages_warmed_up_rows_and_names_those_where_kafka_is_faster(tmp_path):
    for page in "docs/reference/performance.md", results.PAGE:
        (tmp_path / page).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / page, tmp_path / page)
    conditions = Conditions("2026-01-01 00:00", "abc", 1, 0.4, "3.11", "4.4.0", 2, 0.1)

    def result(ours, theirs, is_stable=True):
        series = {"barnabas": Series([ours], [1]), "kafka": Series([theirs], [1], is_stable=is_stable)}
        return results.RowResult(conditions, 2.0, series)

    results.publish({"fetch 1 MB": result(90, 10), "SCRAM login": result(20, 10)}, tmp_path)
    results.publish({"fetch 1 MB": result(1, 8), "fetch 16 KB": result(1, 50, is_stable=False)}, tmp_path)
    page = " ".join((tmp_path / "docs/reference/performance.md").read_text().split())
    assert "with Python 3.11, Barnabas takes 0.49 times the CPU time" in page and "(geometric mean of 2 kinds" in page
    assert "| SCRAM login | 2.00 |" in page
    assert "| fetch 16 KB |" not in (tmp_path / results.PAGE).read_text()


def test_the_readme_compares_the_figures_that_are_measured(tmp_path):
    stored, of_fleet = Results(tmp_path / "results.json"), Results(tmp_path / "fleet.json")
    assert headline.comparison(stored, of_fleet).text == NOT_MEASURED
    conditions = Conditions("2026-01-01 00:00", "abc", 3, 1, "3.11", "4.4.0", 2, 0.1)
    stored.put(START.name, conditions, {"barnabas": {"start": [1, 2, 9]}, "kafka": {"start": [8]}})
    table = headline.comparison(stored, of_fleet).text
    assert "| start of an empty node | 2 ms | 8 ms | 0.25 |" in table
    assert "idle memory" not in table and "any clients" not in table


@pytest.mark.parametrize(
    ("rate_of_round", "compiler_share", "expected"),
    [
        (lambda number: min(1.2**number, 9), 0, {"rate": [9] * 5}),
        (lambda number: 1 if number < 7 else 2, 0, {"rate": [2] * 5}),
        (lambda number: 1.2**number, 0, {}),
        (lambda number: 1, 0.5, {}),
    ],
)
def test_only_rounds_in_which_kafka_no_longer_improves_are_kept(monkeypatch, rate_of_round, compiler_share, expected):
    jobs = []
    monkeypatch.setattr(run, "compiler_cpu_s", lambda _: compiler_share * len(jobs))
    monkeypatch.setattr(run, "time", SimpleNamespace(monotonic=lambda: len(jobs)))
    row = Row("row", {"rate": Figure("MB/s")}, lambda job: jobs.append(job) or {"rate": rate_of_round(job.number)})
    servers = [SimpleNamespace(name=name, pids=[1]) for name in ("barnabas", "kafka")]
    measured = run.measure(row, None, servers, rounds=5, scale=1, warm_up_max_s=40)
    assert measured["kafka"] == expected and measured["barnabas"].keys() == expected.keys()


def test_a_busy_machine_is_waited_for(monkeypatch):
    percents = [[5, 5], [100, 0], [100, 100]]
    monkeypatch.setattr("psutil.cpu_percent", lambda **_: percents.pop() if percents else [100, 0])
    fairness.wait_until_idle()
    assert not percents
    with pytest.raises(SystemExit, match="not idle"):
        fairness.wait_until_idle()


def test_the_pages_show_the_stored_results():
    measured = [*headline.sections(Results()), processes.section(Results(processes.DATA))]
    tables = ["streams", "clients", "perf tools, one node", "perf tools, three nodes"]
    tables += [row.name for row in GENERATED_ROWS]
    assert [section.name for section in measured] == [*tables, "comparison", "processes"]
    measured += fleet_page.sections(Results(fleet_page.DATA))
    measured += aged.section(Results(aged.DATA)), starts.section(Results(starts.DATA))
    measured.append(durable.section(results.load(data=durable.DATA)))
    measured.append(distance_page.section(Results(distance_page.DATA)))
    measured.append(transaction_syncs.section(Results(transaction_syncs.DATA)))
    for section in *results.sections(results.load()), *measured:
        assert section.applied() == (ROOT / section.page).read_text(), (section.page, section.name)
