"""Follows docs/other-setups/recovery.md on three nodes. A folder stands in for the bucket, and the test for systemd."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.features.cluster.documented_site import NODE_FILES, Site
from tests.support.manual import blocks
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long


def run_script(script, directory, url):
    script = script.replace("sudo -u barnabas env -C /etc/barnabas", "env").replace("s3://backups/kafka", url)
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    return subprocess.check_output(["sh", "-ec", script], cwd=directory, env=environment, text=True, timeout=120)


def wait_for_backup(site):
    """Waits for the third point from now, because the next ones may have begun before the last write."""
    points = set()

    def has_advanced():
        site.run("produce", "ticks", "tick")  # An idle cluster writes no points.
        status = json.loads(site.run("backup", "status", "--json", check=False) or "{}")
        if status.get("state") == "ok":
            points.add(status["point"])
        return len(points) > 3

    wait_until(has_advanced, "the backup has all records")


def test_three_nodes_are_restored(tmp_path):
    _, list_voters, restore_first, restore_other, _ = blocks("other-setups/recovery", "Restoring a cluster", "sh")
    store = tmp_path / "store"
    store.mkdir()
    url = store.as_uri()
    text = f"{NODE_FILES['other-setups/setup-by-hand-2']}barnabas.backup.url={url}\nbarnabas.backup.interval.ms=1000\n"
    with ExitStack() as stack:
        site = Site(tmp_path, stack)
        nodes = {1: site.start(text, formatting="--standalone")}
        nodes |= {each: site.start(text, each, "--no-initial-controllers") for each in (2, 3)}
        site.use_all_features("before")
        wait_for_backup(site)
        for node in nodes.values():
            node.kill()

        voters = site.localize(run_script(list_voters, tmp_path, url))
        for node_id in nodes:
            directory = tmp_path / f"node{node_id}"
            shutil.rmtree(directory / "data")
            run_script(voters + (restore_first if node_id == 1 else restore_other), directory, url)
        for node in nodes.values():
            node.spawn()

        wait_until(lambda: '"is_healthy": true' in site.run("cluster", "health", check=False), "it is healthy")
        site.use_all_features("after")
        values = site.run("consume", "orders", "-e", "-f", "%v\n").split()
        assert values == ["plain-before", "committed-before", "plain-after", "committed-after"]
