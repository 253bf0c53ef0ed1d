"""Synced writes, lost volumes and the watcher, with the rendered commands on real processes."""

import json
import shutil

import pytest

from tests.packaging.helm.chart import WATCHED, render
from tests.packaging.helm.pods import LocalPods
from tests.support.certificates import Authority, chain_of
from tests.support.marks import mark_long
from tests.support.waiting import DEADLINE_S, poll, wait_until
from tests.support.watcher import SECRET, running_receiver

pytestmark = pytest.mark.extended

SECURED = "tls.secretName=tls,auth.nodeSecretName=nodes,auth.acls=true"
WITHOUT_PROXY = "watch.extraEnv[0].name=no_proxy,watch.extraEnv[0].value=*"


def build_tls_secret(hosts):
    authority = Authority()
    issued = authority.issue(*hosts)
    key = issued.private_key_pem.bytes().decode()
    return {"ca.crt": authority.certificate, "tls.crt": chain_of(issued), "tls.key": key}


def run_in_watcher(pods, line):
    command = pods.spawn("kafka-watch", "barnabas", *line.split())
    assert command.process.wait(DEADLINE_S) == 0, command.log_text()
    return command.log_since_start()


@pytest.mark.parametrize("layout", mark_long(["single", "combined", "dedicated"], "combined", "dedicated"))
def test_writes_are_synced_and_a_dead_pod_is_reported(layout, tmp_path):
    values = f"layout={layout},{SECURED},{WATCHED},{WITHOUT_PROXY},watch.interval=500ms,watch.hold=0s"
    with running_receiver() as receiver, LocalPods(tmp_path, render(values)) as pods:
        pods.secrets = {
            "tls": build_tls_secret(pods.addresses.values()),
            "nodes": {"password": "of the nodes"},
            "receivers": {"webhook": f"{receiver.url}\r\n", "ping": receiver.url},
        }
        nodes = [pods.spawn(name) for name in pods.addresses]
        for node in nodes:
            node.await_ready()
        watcher = pods.spawn("kafka-watch")
        poll(lambda: receiver.messages, lambda sent: sent and sent[-1]["title"].endswith(("no problem", "all clear")))
        wait_until(lambda: receiver.pings)
        run_in_watcher(pods, "topic create orders")
        assert json.loads(run_in_watcher(pods, "config get topic orders flush.messages --json"))["value"] == "1"
        receiver.messages.clear()
        nodes[0].kill()
        poll(
            lambda: str([each["findings"] for each in receiver.messages]),
            lambda text: pods.addresses["kafka-0"] in text,
        )
        assert SECRET not in watcher.log_text()


def test_an_upgrade_stores_only_the_passwords_that_have_changed(tmp_path):
    """Storing a password closes the user's connections."""
    with LocalPods(
        tmp_path, render("layout=single,auth.nodeSecretName=nodes,auth.usersSecretName=users,auth.acls=true")
    ) as pods:

        def run_hook(**users):
            pods.secrets["users"] = users
            job = pods.spawn("kafka-users")
            assert job.process.wait(DEADLINE_S) == 0, job.log_text()
            output = job.log_text()
            shutil.rmtree(job.directory)
            return output

        pods.secrets = {"nodes": {"password": "of the nodes"}}
        pods.spawn("kafka-0").await_ready()
        run_hook(shop='a "b" \\c; ü\n', billing="first")
        output = run_hook(shop='a "b" \\c; ü\n', billing="second")
        assert "billing" in output and "shop" not in output


def test_empty_pods_do_not_join_a_cluster_whose_last_node_is_stopping(tmp_path):
    with LocalPods(tmp_path, render("layout=combined")) as pods:
        *others, last = [pods.spawn(name) for name in pods.addresses]
        for node in (*others, last):
            node.await_ready()
        # Unlike SIGTERM, this keeps the node in that state for as long as the test needs.
        lost_id = json.loads(pods.get("kafka-2", "/stop-intent?seconds=600"))["cluster_id"]
        for node in others:
            node.kill()
        empty = [pods.replace_with_empty_volume(node) for node in others]
        for node in empty:
            assert "Waiting: all running nodes are stopping" in poll(node.log_text, bool)
        for node in (*empty, pods.replace_with_empty_volume(last)):
            node.await_ready()
        assert json.loads(pods.get("kafka-0", "/identity"))["cluster_id"] not in (None, lost_id)


@pytest.mark.parametrize(
    ("secret", "reason"),
    [
        ({}, "but it has none"),
        ({"ping": "http://127.0.0.1:1", "webhooks": SECRET}, "but it has ping, webhooks"),
        ({"webhook": SECRET}, "begins with https://"),
    ],
)
def test_the_watcher_does_not_run_with_an_unusable_secret(secret, reason, tmp_path):
    with LocalPods(tmp_path, render(WATCHED)) as pods:
        pods.secrets = {"receivers": secret}
        watcher = pods.spawn("kafka-watch")
        assert watcher.process.wait(DEADLINE_S) != 0
        assert reason in watcher.log_text() and SECRET not in watcher.log_text()
