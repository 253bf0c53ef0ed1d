"""Follows the page on data pipelines with its example and real Quix Streams."""

import json
import shutil
import sys
import tomllib
from pathlib import Path

import duckdb
import pytest

from tests.support.launcher import ROOT
from tests.support.manual import blocks, section
from tests.support.virtualenvs import install_packages
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(sys.version_info >= (3, 15), reason="the RocksDB of Quix Streams has no wheel for Python 3.15"),
]

PAGE = "develop/pipelines"
EXAMPLE = ROOT / "examples/click_counts"
LIMIT_S = 5
HOURLY_COUNTS = """
    select user_id, epoch_ms(clicked_at) // 3600000 * 3600000 as start, count(*) as clicks
    from read_parquet(?) group by all order by 1, 2
"""


@pytest.fixture
def node_settings():
    return {"barnabas.lag.sample.interval.ms": "200"}


@pytest.fixture
def shell(shell, tmp_path):
    """The terminal is in a copy of the example, whose own environment has only the fixtures of Barnabas."""
    requirements = tomllib.loads((EXAMPLE / "pyproject.toml").read_text())["project"]["dependencies"]
    programs = install_packages([*requirements, "pytest"])
    shutil.copytree(EXAMPLE, shell.folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns(".venv", "state"))
    # The environment is kept between runs, so this checkout's fixtures stay outside it.
    shell.run(f"{programs}/pip install --quiet --no-deps --target {tmp_path / 'plugin'} {ROOT / 'barnabas/testing'}")
    shell.environment = {name: value for name, value in shell.environment.items() if not name.startswith("PYTEST_")}
    shell.environment |= {
        "PATH": f"{programs}:{shell.environment['PATH']}",
        "PYTHONPATH": str(tmp_path / "plugin"),
        "BARNABAS_COMMAND": str(Path(sys.executable).with_name("barnabas")),
    }
    return shell


def read_rows(shell, line):
    return [json.loads(each) for each in shell.run(line).stdout.splitlines()]


def test_the_tests_of_the_example_pass(shell):
    [line] = blocks(PAGE, "Test the job", "sh")
    assert " 3 passed " in shell.run(line, deadline_s=600).stdout


def test_the_page_leads_from_a_parquet_file_to_a_dataframe(shell):
    def await_counts(version):
        def has_caught_up():
            groups = read_rows(shell, "barnabas group list --json")
            return any((each["group"], each["lag"], each["lag_is_whole"]) == (group, 0, True) for each in groups)

        group = f"click-counts-{version}"
        wait_until(has_caught_up, f"{group} has caught up")
        query = f'select unquote(_key) as user_id, start, clicks from "click-counts.{version}" order by 1, 2'
        return [tuple(each.values()) for each in read_rows(shell, f"barnabas sql '{query}'")]

    shell.run(*blocks(PAGE, "Load the history", "sh"))
    hours = duckdb.execute(HOURLY_COUNTS, [str(shell.folder / "clicks.parquet")]).fetchall()
    last_start = max(start for _, start, _ in hours)
    expected = [each for each in hours if each[1] < last_start]
    start_job, check = blocks(PAGE, "Run the job", "sh")
    with shell.running(start_job):
        assert await_counts("v1") == expected
        # The changelog gets new records. A second group ignores some too, and shows when the limit has passed.
        shell.run("barnabas topic create idle && barnabas group seek idle -t idle --to start -y")
        for group in ("click-counts-v1", "idle"):
            shell.run(f"barnabas config set group {group} barnabas.lag.stuck.ms={LIMIT_S}s")
        shell.run("echo '{}' | barnabas produce clicks -k user0")
        counts = await_counts("v1")
        shell.run("echo unread | barnabas produce idle")

        def find_reported_groups():
            texts = [each["text"] for each in read_rows(shell, "barnabas doctor --json --ignore 'disk-*'")]
            return [each for each in texts if "the group " in each]

        assert all("the group idle " in each for each in wait_until(find_reported_groups))
        shell.run("barnabas group delete idle -y")
        said = shell.run(check.replace("barnabas doctor", "barnabas doctor --json --ignore 'disk-*'")).stdout
        explained, *found = map(json.loads, said.splitlines())
        assert [each for each in found if each["severity"] != "note" or "click" in each["text"]] == []
        assert "changelog" not in json.dumps(explained)

    create_topic, start_job = blocks(PAGE, "Reprocess", "sh")[0].splitlines()
    shell.run(create_topic)
    with shell.running(start_job):
        assert await_counts("v2") == counts

    shell.run(*blocks(PAGE, "Read a snapshot", "sh"))
    shell.save_files(section(PAGE, "Read a snapshot"))
    assert "shape: (12, 2)" in shell.run("python features.py").stdout
    noon_ms = min(start for _, start, _ in hours) + 12 * 3_600_000
    latest = {user: clicks for user, start, clicks in hours if start < noon_ms}
    features = duckdb.execute("select * from read_parquet(?)", [str(shell.folder / "features.parquet")]).fetchall()
    assert dict(features) == latest
