"""The selection of rows, the table and the simulated volume's limits of `bench.synced_writes`."""

import pytest

from bench.results import Conditions, Results
from bench.synced_writes import page
from bench.synced_writes.__main__ import main
from bench.synced_writes.rows import ROWS, select_rows
from bench.synced_writes.volume_server import RateLimit


def test_rows_are_selected_by_names_patterns_and_groups():
    assert [row.name for row in select_rows(["small-*", "single", "small-100"])] == [
        "single",
        "small-100",
        "small-1000",
    ]
    assert select_rows(["all"]) == list(ROWS)
    assert len({row.setup for row in select_rows(["main"])}) == 1, "the main rows start the servers only once"


def test_the_plain_disk_gets_each_load_once_and_is_never_stalled():
    rows = select_rows(["all"], "plain")
    assert {row.setup.disk for row in rows} == {"plain"}
    left_out = {row.name for row in ROWS} - {row.name for row in rows}
    assert left_out == {"after-stall", "narrow-bulk-12", "narrow-bulk-100", "plain-bulk-1"}


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("single tiny", "no row matches tiny"),
        ("after-stall --disk plain", "needs a simulated volume"),
        ("--disk plain", "need rows"),
        ("single --write --peer none", "cannot be combined"),
        ("single --write --scale 0.5", "1 with --write"),
    ],
)
def test_a_wrong_command_line_is_refused(capsys, line, message):
    with pytest.raises(SystemExit):
        main(line.split())
    assert message in capsys.readouterr().err


def test_the_table_has_the_ratios_of_the_medians(tmp_path):
    results = Results(tmp_path / "rows.json")
    measured = {"barnabas": {"ms": [1, 2, 9]}, "previous": {"ms": [80, 80, 80]}, "kafka": {"ms": [0, 0, 1]}}
    results.put(ROWS[0].title, Conditions.now(3, 1), measured)
    header, _, line = page.section(results).text.splitlines()[:3]
    assert header.endswith("| barnabas | previous | kafka | barnabas / previous | barnabas / kafka |")
    assert line.endswith("| ms | 2 (1–9) | 80 (80–80) | 0 (0–1) | 0.025 | – |")


def test_a_limit_allows_a_short_burst_and_then_its_rate():
    limit = RateLimit(1000)
    for now_s in (0, 60):
        admitted_s = [limit.admit(1, now_s) - now_s for _ in range(1100)]
        assert admitted_s[98] == 0 < admitted_s[101]
        assert admitted_s[-1] == pytest.approx(1)
