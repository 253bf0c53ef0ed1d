"""The capacity benchmark still runs, counts only served requests, and agrees with the published pages."""

import re
import shutil
import sys
import tomllib
from contextlib import closing
from statistics import median
from types import SimpleNamespace

import pytest
from packaging.specifiers import SpecifierSet

from bench import fairness, headline, native_broker, processes, run, starts, transaction_syncs
from bench.aged import __main__ as aged
from bench.capacity import bytecodes, durable, produce, results
from bench.capacity.__main__ import select_rows
from bench.capacity.brokers import Broker
from bench.capacity.floor import compile_floor
from bench.capacity.load import ResponseError
from bench.capacity.measure import FLOOR, Plan, Round, Series, is_stable, measure, run_round, wait_until_quiet
from bench.capacity.rows import ROWS
from bench.capacity.workload import Client, Workload
from bench.distance import page as distance_page
from bench.fleet import page as fleet_page
from bench.generated_rows import GENERATED_ROWS
from bench.pages import NOT_MEASURED, ROOT
from bench.results import Conditions, Results
from bench.row import Figure, Row
from bench.rows import START
from bench.synced_writes import manual_table
from bench.synced_writes import page as synced_page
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


def test_brokers_get_the_same_time_in_interleaved_slices_however_long_their_requests_take():
    order, checked = [], {}

    def target(name, slice_s):
        def run_slice(_, totals):
            order.append(name)
            totals.operations += 100
            totals.elapsed_s += slice_s
            totals.cpu_s += slice_s / 2

        workload = Workload([], requests_each=2, after_round=lambda count: checked.update({name: count}))
        return SimpleNamespace(name=name, workload=workload, run_slice=run_slice)

    rounds = run_round([target("a", 1), target("b", 3)], 5.5)
    assert "".join(order) == "abaaabaa" and checked == {"a": 600, "b": 200}
    assert rounds["a"] == Round(2500, 200, 0) and rounds["b"].cpu_us == pytest.approx(7500)


def test_background_work_after_a_slice_counts_until_the_broker_is_quiet():
    readings = iter([1, 1.004, 1.009, 1.0091, 2])
    assert wait_until_quiet(SimpleNamespace(cpu_s=lambda: next(readings))) == 1.0091


def test_a_whole_name_selects_one_row():
    assert [row.name for row in select_rows(["produce 16 KB", "lz4"])] == [
        "produce 16 KB",
        "produce 16 KB of 100 B, lz4",
        "produce 100 partitions of 1 KB, lz4",
    ]


def capacity_result(ours, theirs, *, control=None, is_stable=True):
    """With its defaults, Barnabas takes three times as long, and on the other Python a tenth less."""
    cpu_us = {"barnabas": ours, "control": control or ours, "defaults": 3 * ours, "Python 3.15.1": 0.9 * ours}
    series = {server: Series([us] * 2, [1] * 2) for server, us in {**cpu_us, "previous": 7}.items()}
    series["kafka"] = Series([theirs] * 2, [1] * 2, is_stable=is_stable)
    return results.RowResult(Conditions("2026-01-01 00:00", "abc", 2, 0.2, "3.14.8", "4.4.0", 2, 0.1), 2.0, series)


def test_publishing_averages_warmed_up_rows_and_names_those_where_kafka_is_faster(tmp_path):
    for page in "docs/reference/performance.md", results.PAGE:
        (tmp_path / page).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / page, tmp_path / page)
    results.publish({"fetch 1 MB": capacity_result(90, 10), "SCRAM login": capacity_result(5, 10)}, tmp_path)
    again = {"fetch 1 MB": capacity_result(1, 8), "fetch 16 KB": capacity_result(1, 50, is_stable=False)}
    results.publish(again, tmp_path)
    page = " ".join((tmp_path / "docs/reference/performance.md").read_text().split())
    assert "With its defaults, Barnabas takes 0.75 ± 0.01 times" in page
    assert "Without syncs, it takes 0.25 ± 0.01 times" in page and "means of 2 kinds" in page
    assert "kinds of request, with Python 3.14.8." in page
    assert "| SCRAM login | 1.50 ± 0.01 | 0.50 ± 0.01 |" in page and "| fetch 1 MB |" not in page
    assert "On Python 3.15.1, a node takes 0.90 ± 0.01 times as much CPU time per request as on Python 3.14.8" in page
    assert "| fetch 16 KB |" not in (tmp_path / results.PAGE).read_text()


def capacity_pages(small, large):
    """Barnabas takes 100 µs and Kafka 50 in each row, and the control the given time."""
    controls = {"fetch 16 KB": small, "fetch 1 MB": large}
    rows = {name: capacity_result(100, 50, control=control) for name, control in controls.items()}
    return {section.name: " ".join(section.text.split()) for section in results.sections(rows)}


def test_a_noisy_capacity_row_has_no_ratio_but_counts_in_the_mean():
    pages = capacity_pages(small=100, large=94)
    assert "takes 2.00 ± 0.07 times" in pages["capacity"] and "means of 2 kinds" in pages["capacity"]
    assert "| fetch | 1 | 6.00 ± 0.01 | 2.00 ± 0.01 |" in pages["capacity"]
    assert "| fetch 1 MB |" not in pages["slower"] and "may be slower too: fetch 1 MB." in pages["slower"]
    assert "| fetch 1 MB | 100 (100–100) | 50 (50–50) | – | – | 6.4 % |" in pages["rows"]
    assert "| fetch 16 KB | 6.00 ± 0.01 | 2.00 ± 0.01 |" in pages["slower"]


def test_a_mean_whose_control_fails_is_not_published():
    for text in capacity_pages(small=94, large=94).values():
        assert not re.search(r"2\.0|6\.0|0\.9", text.replace("| 2.0 |", ""))


def test_the_readme_compares_the_figures_that_are_measured(tmp_path):
    stored, synced = (Results(tmp_path / f"{name}.json") for name in ("results", "synced"))
    assert headline.comparison(stored, synced).text == NOT_MEASURED
    conditions = Conditions("2026-01-01 00:00", "abc", 3, 1, "3.14.8 with PGO", "4.4.0", 2, 0.1)
    stored.put(START.name, conditions, {"barnabas": {"start": [1, 2, 9]}, "kafka": {"start": [8]}})
    rates = {"barnabas": {"MB/s in bulk": [30]}, "previous": {"MB/s in bulk": [10]}, "kafka": {"MB/s in bulk": [60]}}
    synced.put("Java, in bulk; 100 partitions, cloud disk", conditions, rates)
    table = headline.comparison(stored, synced).text
    assert "| start of an empty node | 2 ms | 8 ms | 0.25 |" in table
    assert "| one fast producer, 100 partitions | 30 MB/s | 60 MB/s | 0.50 |" in table
    assert "consumer" not in table and "Python 3.14.8." in table


@pytest.mark.parametrize(
    "page",
    [
        "README.md",
        "docs/reference/performance.md",
        "bench/CAPACITY.md",
        "bench/FLEET.md",
        "bench/METHOD.md",
        "bench/README.md",
    ],
)
def test_a_page_names_only_supported_pythons_beside_its_figures(page):
    requirement = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["requires-python"]
    versions = re.findall(r"(?:Python|and)\s(3\.\d+\.\d+)", (ROOT / page).read_text())
    assert versions and all(version in SpecifierSet(requirement) for version in versions), versions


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
    measured.append(native_broker.section(Results(native_broker.DATA)))
    measured.append(manual_table.section(Results(manual_table.DATA)))
    measured.append(synced_page.section(Results(synced_page.DATA)))
    measured.append(headline.synced_comparison(Results(synced_page.DATA)))
    for section in *results.sections(results.load()), *measured:
        for part in section.parts():
            assert part.applied() == (ROOT / part.page).read_text(), (part.page, part.name)
