"""The commands that show a cluster work during an outage, and mark unknown values."""

import json
import re
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer

from client.addresses import parse_addresses
from client.settings import Settings
from gateway.console.serving import console_of
from tests.features.cluster.test_administration import rows_of
from tests.features.rest.proxy import proxy_here
from tests.support.asgi import ask
from tests.support.client_timeouts import without_socket_timeouts
from tests.support.cluster import BROKER, COMBINED, Cluster, running_cluster
from tests.support.lines import run_line
from tests.support.node import ROOT
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.long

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
        commands = (f"group describe {available}", f"group describe {unavailable} {available}", "top -n 1", "doctor")
        with ThreadPoolExecutor() as pool:
            known, unknown, top, doctor = pool.map(run, commands)
        assert (known[0], known[1][0]["lag_is_whole"]) == (0, False)
        assert unknown[0] == 1 and "so it may exist" in unknown[2]
        assert [each["group"] for each in unknown[1]] == [available]
        assert any("broker 3 is not responding" in each for each in top[1][0]["wrong"])
        assert any(re.search("(broker|node) 3", each["text"]) for each in doctor[1])


def test_groups_and_transactions_without_a_coordinator_are_not_taken_for_missing(tmp_path):
    properties = {
        "offsets.topic.replication.factor": "1",
        "offsets.topic.num.partitions": "2",
        "transaction.state.log.replication.factor": "1",
        "transaction.state.log.min.isr": "1",
        "transaction.state.log.num.partitions": "2",
    }
    impatient = tmp_path / "client.properties"
    impatient.write_text("default.api.timeout.ms=1000\n")
    with running_cluster(Cluster(tmp_path, (COMBINED, BROKER), properties)) as cluster, without_socket_timeouts():
        bootstrap = cluster.nodes[1].bootstrap
        rows_of(bootstrap, "topic create orders -p 1 -r 2")
        producers = {}
        for name in "ab":
            rows_of(bootstrap, f"group seek {name} -t orders --to start -y")
            producers[name] = Producer({"bootstrap.servers": bootstrap, "transactional.id": name, "log_level": 0})
            producers[name].init_transactions(DEADLINE_S)
            producers[name].begin_transaction()
            producers[name].produce("orders", name)
            assert producers[name].flush(DEADLINE_S) == 0
        (lost,) = (each["id"] for each in rows_of(bootstrap, "txn list") if each["coordinator"] == 2)
        cluster.nodes[2].stop()
        wait_until(lambda: '"without_leader": 2' in run_line("cluster health", bootstrap).out, "the outage")

        for words in (
            "txn abort --hanging orders:0 -y",
            "txn find-hanging --idle 0s",
            f"txn describe {lost}",
            "group export",
            "group export a b",
            "group delete '*' -y",
        ):
            done = run_line(f"{words} --command-config {impatient}", bootstrap)
            assert done.code == 1 and "there is no coordinator for __" in done.errors, words
        done = run_line("txn list", bootstrap)
        assert (done.code, len(done.out.splitlines())) == (1, 1) and "are not available" in done.errors
        assert run_line(f"txn describe {json.loads(done.out)['id']}", bootstrap).code == 0
        available = json.loads(run_line("group list", bootstrap).out)["group"]
        assert len(rows_of(bootstrap, f"group export {available}")) == 1
        done = run_line(f"group export --allow-partial --command-config {impatient}", bootstrap)
        assert (done.code, json.loads(done.out)["group"]) == (0, available) and "warning: " in done.errors

        done = run_line("cluster dirs", bootstrap)
        assert (done.code, json.loads(done.out)["broker"]) == (1, 1) and "broker 2: It is down" in done.errors
        console = console_of(parse_addresses(bootstrap), Settings())
        for page, topic in ("/transactions", "__transaction_state"), ("/groups", "__consumer_offsets"):
            assert f"incomplete: there is no coordinator for {topic}-" in ask(console, page).text
        with proxy_here(bootstrap, {"client.default.api.timeout.ms": "1000"}) as (proxy, _):
            answer = proxy.ask("GET", f"{proxy.cluster()}/consumer-groups")
        assert answer.json["error_code"] == 50003 and "there is no coordinator" in answer.json["message"]


def test_health_fails_while_a_broker_without_a_vote_hangs(tmp_path):
    with running_cluster(Cluster(tmp_path, (COMBINED, BROKER), NEVER_FENCED)) as cluster:
        cluster.nodes[2].send(signal.SIGSTOP)
        try:
            done = run_line("cluster health --table", cluster.nodes[1].bootstrap)
        finally:
            cluster.nodes[2].send(signal.SIGCONT)
        assert done.code == 1 and "broker 2 does not respond" in done.out
