"""The hook before an upgrade, as Argo CD runs it: rendered without `lookup`, and before anything is applied."""

import subprocess
import sys

import pytest

from tests.packaging.helm.chart import EVERYTHING, render
from tests.support.node import running_node

pytestmark = [pytest.mark.extended, pytest.mark.xdist_group("hooks")]

RUNNING_PODS = "\ndef identities(hosts): return {each: {'cluster_id': 'A'} for each in hosts}\n"
THREE = "brokers.replicas=3"
ALLOWED = "brokers.allowScaleDown=true,upgrade.allowUnhealthy=true"
LOGINS = "auth.nodeSecretName=nodes"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """Broker 1 has the only replica in the cluster."""
    with running_node(tmp_path_factory.mktemp("node")) as node:
        command = [f"{sys.prefix}/bin/barnabas", "topic", "create", "orders", "--bootstrap-server", node.bootstrap]
        subprocess.run(command, check=True)
        yield node


def hook_pod(values):
    return render(values)["Job", "kafka-check-upgrade"]["spec"]["template"]["spec"]


def test_only_the_hook_starts_without_the_secrets():
    def optional(pod):
        return [each[kind].get("optional") for each in pod["volumes"] for kind in each.keys() & {"secret", "configMap"}]

    assert optional(hook_pod(EVERYTHING)) == [True] * 3
    assert optional(render(EVERYTHING)["StatefulSet", "kafka"]["spec"]["template"]["spec"]) == [None] * 3


@pytest.mark.parametrize(
    ("before", "after", "refusal"),
    [
        (None, EVERYTHING, None),
        ("layout=single", THREE, None),
        (THREE, f"layout=single,{ALLOWED}", "remove the controllers kafka-1, kafka-2"),
        (THREE, "layout=dedicated", "remove the controllers kafka-0"),
        ("layout=dedicated,controllers.replicas=5", "layout=dedicated", "remove the controllers kafka-controller-3"),
        (THREE, f"tls.secretName=tls,{ALLOWED}", "cannot switch TLS"),
        (f"layout=single,{LOGINS}", f"layout=single,{ALLOWED}", None),
        ("brokers.replicas=4", THREE, "needs brokers.allowScaleDown=true"),
        ("brokers.replicas=4", ALLOWED, None),
        ("layout=dedicated", f"layout=dedicated,brokers.replicas=1,{ALLOWED}", "brokers 1, which have replicas"),
        (LOGINS, LOGINS, "health is unknown: auth.nodeSecretName names no Secret"),
        (f"{LOGINS},brokers.replicas=4", f"{LOGINS},{ALLOWED}", "replicas are unknown"),
    ],
)
def test_a_sync_is_refused_only_if_it_is_unsafe(before, after, refusal, node, tmp_path):
    def relocate(text):
        return text.replace("/etc/barnabas", str(tmp_path)).replace("/run/barnabas", str(tmp_path))

    (tmp_path / "chart").mkdir()
    for name, text in render(before)["ConfigMap", "kafka"]["data"].items() if before else ():
        (tmp_path / "chart" / name).write_text(relocate(text) + RUNNING_PODS * (name == "pod.py"))
    command = map(relocate, hook_pod(after)["containers"][0]["command"])
    variables = {"PATH": f"{sys.prefix}/bin", "BARNABAS_BOOTSTRAP_SERVER": node.bootstrap}
    done = subprocess.run([*command], env=variables, capture_output=True, text=True)
    assert done.returncode == (1 if refusal else 0), done.stderr
    assert refusal in done.stderr if refusal else done.stderr == ""
