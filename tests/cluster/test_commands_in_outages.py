"""The commands that show a cluster work during an outage, and mark unknown values."""

import json
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.cluster import Cluster, running_cluster
from tests.support.node import ROOT

GROUPS = ("a", "b", "c")
"""Their coordinators are the three brokers."""
NEVER_FENCED = {"broker.session.timeout.ms": "600000", "metrics.port": "-1"}


@pytest.mark.parametrize("outage", ["two nodes die", pytest.param("one node hangs", marks=pytest.mark.long)])
def test_commands_show_what_the_other_brokers_know(tmp_path, outage):
    with running_cluster(Cluster(tmp_path, properties=NEVER_FENCED)) as cluster:

        def run(words):
            command = [sys.executable, "-m", "barnabas", *words.split(), "-b", cluster.nodes[1].bootstrap]
            done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
            return done.returncode, [json.loads(line) for line in done.stdout.splitlines()], done.stderr

        assert run("topic create orders -p 3 -r 3")[0] == 0
        assert [run(f"group seek {group} -t orders --to start -y")[0] for group in GROUPS] == [0, 0, 0]
        down = [2, 3] if outage == "two nodes die" else [3]
        for node_id in down:
            cluster.nodes[node_id].send(signal.SIGSTOP)
        for node_id in down if outage == "two nodes die" else ():
            cluster.nodes[node_id].kill()

        code, (topic,), errors = run("topic describe orders")
        assert (code, topic["records"]) == (0, None) and "broker 3 does not respond" in errors
        assert [each["end_offset"] for each in topic["partitions"]] == [
            None if each["leader"] in down else 0 for each in topic["partitions"]
        ]
        code, listed, _ = run("group list")
        assert (code, len(listed)) == (1, 3 - len(down))
        available, unavailable = listed[0]["group"], min({*GROUPS} - {each["group"] for each in listed})
        commands = (f"group describe {available}", f"group describe {unavailable}", "top -n 1", "doctor")
        with ThreadPoolExecutor() as pool:
            known, unknown, top, doctor = pool.map(run, commands)
        assert (known[0], known[1][0]["lag_is_whole"]) == (0, False)
        assert unknown[0] == 1 and "may exist nevertheless" in unknown[2]
        assert any("broker 3 does not answer" in each for each in top[1][0]["wrong"])
        assert any("broker 3" in each["text"] for each in doctor[1])
