"""The chart without a cluster: Helm's checks, the nodes' properties, and the decisions of its scripts."""

import importlib
import json
import socket
import sys
from http.client import HTTPConnection

import pytest
import yaml

from commands.cluster_file.declarations import read_declarations
from config.properties import load_node_config
from tests.packaging.helm.chart import CHART, EVERYTHING, WATCHED, helm, render
from tests.support.node import ROOT

pytestmark = pytest.mark.extended


@pytest.fixture
def script(monkeypatch):
    """Imports one of the chart's scripts."""
    monkeypatch.syspath_prepend(CHART / "files")
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    yield importlib.import_module
    for each in (CHART / "files").glob("*.py"):
        sys.modules.pop(each.stem, None)


@pytest.mark.parametrize(
    ("layout", "ids"), [("single", [0]), ("combined", [0, 1, 2]), ("dedicated", [0, 1, 2, 9000, 9001, 9002])]
)
def test_each_pod_gets_valid_properties(layout, ids, script, tmp_path, monkeypatch):
    values = f"layout={layout},{EVERYTHING},{WATCHED}"
    linted = helm("lint", "--strict", CHART, f"--set={values}")
    assert linted.returncode == 0, linted.stdout
    manifests = render(values)
    data = manifests["ConfigMap", "kafka"]["data"]
    properties = script("properties")
    monkeypatch.setattr(properties, "RUN", tmp_path)
    configs = []
    for pod in data["pods"].split():
        found = properties.node_properties(pod, json.loads(data["settings.json"]), 'a"\\ü', "10.0.0.1")
        configs.append(load_node_config(properties.write_properties("server.properties", found)).config)
    assert [each.node_id for each in configs] == ids
    assert sum(each.is_controller for each in configs) == min(3, len(ids))
    for pod, config in zip(data["pods"].split(), configs, strict=True):
        endpoints = config.advertised_controller_listeners if config.is_controller else config.advertised_listeners
        assert endpoints[0].host == f"{pod}.kafka-nodes.default.svc.cluster.local"
    assert configs[0].log_retention_bytes == 10737418240
    assert all(each.barnabas_sasl_revocation_enable for each in configs)
    (container, _) = manifests["StatefulSet", "kafka"]["spec"]["template"]["spec"]["containers"]
    assert ("lifecycle" in container) == (("PodDisruptionBudget", "kafka") in manifests) == (layout != "single")


def test_the_value_apply_becomes_the_cluster_file_of_the_nodes(script, tmp_path):
    (tmp_path / "values.yaml").write_text("apply: {topics: {orders: {config: {retention.ms: 604800000}}, events: {}}}")
    done = helm("template", "kafka", CHART, "--namespace=default", f"--values={tmp_path}/values.yaml")
    (data,) = (each["data"] for each in yaml.safe_load_all(done.stdout) if each and each["kind"] == "ConfigMap")
    (tmp_path / "cluster.yaml").write_text(data["cluster.yaml"])
    topics = read_declarations(str(tmp_path / "cluster.yaml")).topics
    assert {name: each.config for name, each in topics.items()} == {
        "events": {},
        "orders": {"retention.ms": "604800000"},
    }
    found = script("properties").node_properties("kafka-0", json.loads(data["settings.json"]), "", "10.0.0.1")
    assert str(found["barnabas.apply.file"]) == "/etc/barnabas/chart/cluster.yaml"


@pytest.mark.parametrize(
    ("values", "interval"),
    [
        ("layout=combined", 1),
        ("durable=false", 2**63 - 1),
        ("durable=null", 1),
        (r"config.log\.flush\.interval\.ms=9", 1),
        ("extraEnv[0].name=KAFKA_LOG_FLUSH_INTERVAL_MS", 1),
        (r"config.log\.flush\.interval\.messages=9", 9),
        (r"config.log\.flush\.interval\.messages=1,durable=true", 1),
    ],
)
def test_writes_are_synced_unless_the_values_choose_otherwise(values, interval, script):
    settings = json.loads(render(values)["ConfigMap", "kafka"]["data"]["settings.json"])
    found = script("properties").node_properties("kafka-0", settings, "", "10.0.0.1")
    assert found.get("log.flush.interval.messages") == interval


def test_the_watcher_needs_no_default_values_and_no_service_selects_it():
    removed = ",".join(f"watch.{each}=null" for each in ("interval", "hold", "extraEnv", "resources"))
    manifests = render(f"{EVERYTHING},{WATCHED},{removed},watch.ignore[0]=group:a: *")
    pod = manifests["Deployment", "kafka-watch"]["spec"]["template"]
    assert pod["spec"]["containers"][0]["command"][2:] == ["--ignore=group:a: *"]
    labels = pod["metadata"]["labels"].items()
    services = [each["spec"] for each in manifests.values() if each["kind"] == "Service"]
    assert not any(each["selector"].items() <= labels for each in services)
    (own_pods,) = manifests["NetworkPolicy", "kafka"]["spec"]["ingress"][0]["from"]
    assert own_pods["podSelector"]["matchLabels"].items() <= labels


def test_pods_prefer_different_hosts_without_zone_labels():
    pods = render("brokers.affinity.nodeAffinity.x=y")["StatefulSet", "kafka"]["spec"]
    affinity = pods["template"]["spec"]["affinity"]
    (preference,) = affinity["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"]
    assert preference["podAffinityTerm"] == {"topologyKey": "kubernetes.io/hostname", "labelSelector": pods["selector"]}
    assert affinity["nodeAffinity"] == {"x": "y"}


@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
def test_a_pod_with_an_empty_volume_responds_in_both_address_families(host, script, monkeypatch):
    if host == "::1":
        try:
            socket.create_server((host, 0), family=socket.AF_INET6).close()
        except OSError:
            pytest.skip("this machine has no IPv6")
    start = script("start")
    monkeypatch.setattr(start, "METRICS_PORT", 0)
    with start._serving_status("kafka-1") as server:
        connection = HTTPConnection(host, server.server_address[1])
        connection.request("GET", "/healthz")
        assert connection.getresponse().status == 200
        connection.close()


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("brokers.replicas=3", "brokers.replicas=5"),
        ("layout=dedicated,brokers.replicas=1", "layout=dedicated,brokers.replicas=3"),
        ("restore.enabled=true", "upgrade.allowUnhealthy=true"),
        ("watch=null", WATCHED),
    ],
)
def test_scaling_restoring_and_watching_restart_no_node(before, after):
    def templates(values):
        return {key: each["spec"]["template"] for key, each in render(values).items() if key[0] == "StatefulSet"}

    assert templates(f"{EVERYTHING},{before}") == templates(f"{EVERYTHING},{after}")


def test_the_values_of_the_first_release_suffice():
    """`helm upgrade --reuse-values` ignores the defaults of values that were added later."""
    added = ("restore", "upgrade", "networkPolicy", "serviceAccount", "commonLabels", "extraVolumes", "image.digest")
    removed = ",".join(
        f"{each}=null" for each in (*added, "extraVolumeMounts", "metrics.prometheusRule", "durable", "watch")
    )
    manifests = render(removed)
    assert manifests.keys() == render("layout=combined").keys()
    assert json.loads(manifests["ConfigMap", "kafka"]["data"]["restore.json"]) == {}


def test_pod_annotations_replace_the_defaults_without_a_duplicate_key():
    done = helm("template", "kafka", CHART, r"--set=metrics.annotations=true,podAnnotations.prometheus\.io/port=own")
    assert [line.split()[1] for line in done.stdout.splitlines() if "prometheus.io/port:" in line] == ["own"]


@pytest.mark.parametrize("value", ["true", "null"])
def test_the_hook_allows_min_isr_equal_to_replicas_only_on_request(value):
    pod = render(f"restart.allowMinIsrEqualsReplicas={value}")["StatefulSet", "kafka"]["spec"]["template"]["spec"]
    command = pod["containers"][0]["lifecycle"]["preStop"]["exec"]["command"]
    assert ("--allow-min-isr-equals-replicas" in command) == (value == "true")


def test_common_values_reach_their_objects():
    digest = "sha256:" + "ab" * 32
    volumes = "extraVolumes[0].name=backup,extraVolumeMounts[0].name=backup,extraVolumeMounts[0].mountPath=/backup"
    manifests = render(f"{EVERYTHING},{WATCHED},image.digest={digest},metrics.prometheusRule.enabled=true,{volumes}")
    pods = [each["spec"]["template"] for each in manifests.values() if "template" in each.get("spec", ())]
    assert {each["metadata"]["labels"]["team"] for each in (*manifests.values(), *pods)} == {"data"}
    assert {each["image"].partition("@")[2] for pod in pods for each in pod["spec"]["containers"]} == {digest}
    assert manifests["ServiceAccount", "kafka"]["metadata"]["annotations"] == {"role": "backup"}
    node = manifests["StatefulSet", "kafka"]["spec"]["template"]["spec"]
    assert node["volumes"][-1]["name"] == node["containers"][0]["volumeMounts"][-1]["name"] == "backup"
    own, clients, external = manifests["NetworkPolicy", "kafka"]["spec"]["ingress"]
    assert own["from"] == [{"podSelector": manifests["NetworkPolicy", "kafka"]["spec"]["podSelector"]}]
    assert [each["port"] for rule in (clients, external) for each in rule["ports"]] == [9092, 8081, 8080, 9094]
    alerts = yaml.safe_load((ROOT / "ops/prometheus/alerts.yml").read_text())
    assert manifests["PrometheusRule", "kafka"]["spec"] == alerts, "run `make docs`"


IDENTITIES = {
    "empty": {"cluster_id": None},
    "restored": {"cluster_id": None, "is_restored": True},
    "down": None,
    "A": {"cluster_id": "A"},
    "A, stopping": {"cluster_id": "A", "is_stopping": True},
    "B": {"cluster_id": "B"},
}


def pods_with(states):
    return {f"pod-{number}": IDENTITIES[each] for number, each in enumerate(states)}


@pytest.mark.parametrize(
    ("others", "is_first", "may_restore", "may_start"),
    [
        (("empty", "empty"), True, True, False),
        (("empty", "empty"), False, False, False),
        (("restored", "empty"), False, True, False),
        (("restored", "down"), False, False, False),
        (("restored", "restored"), False, True, True),
        (("A", "down"), True, False, True),
    ],
)
def test_the_first_controller_restores_first_and_nodes_start_last(others, is_first, may_restore, may_start, script):
    start = script("start")
    assert (start.why_not_restore(pods_with(others), is_first=is_first) is None) == may_restore
    assert (start.why_not_start(pods_with(others)) is None) == may_start


def test_only_a_url_that_is_known_to_have_no_backup_allows_a_new_cluster(script, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{sys.prefix}/bin")
    why_no_new_cluster = script("backup").why_no_new_cluster
    assert why_no_new_cluster(f"file://{tmp_path}") is None
    assert "cannot be read" in why_no_new_cluster(f"file://{tmp_path}/not-mounted")


ACL = "apply.acls[0].allow=User:shop read topic orders"
EXTERNAL_TLS = "external.enabled=true,tls.secretName=tls"
CLIENT_AUTH = r"config.ssl\.client\.auth"
ANONYMOUS = "external.allowAnonymous=true"


@pytest.mark.parametrize(
    "values",
    [
        ACL,
        f"auth.nodeSecretName=nodes,auth.acls=true,{ACL}",
        f"auth.nodeSecretName=nodes,extraEnv[0].name=KAFKA_AUTHORIZER_CLASS_NAME,{ACL}",
        "external.enabled=true,external.allowAnonymous=true",
        "external.allowAnonymous=null,external.allowPlaintextLogins=null,auth.nodeSecretName=nodes",
        "external.enabled=true,auth.nodeSecretName=nodes,external.allowPlaintextLogins=true",
        f"{EXTERNAL_TLS},extraEnv[0].name=KAFKA_LISTENER_NAME_EXTERNAL_SSL_CLIENT_AUTH,extraEnv[0].value=required",
        f"{EXTERNAL_TLS},{CLIENT_AUTH}=required",
    ],
)
def test_values_that_skip_no_access_rule_are_accepted(values):
    assert ("StatefulSet", "kafka") in render(values)


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ("brokers.replica=3", "replica"),
        ("controllers.replicas=2", "replicas"),
        ("brokers.replicas=2", "layout=single"),
        ("auth.usersSecretName=users", "need auth.nodeSecretName"),
        (
            "external.enabled=true,external.allowAnonymous=true,external.type=LoadBalancer,external.host=one.example",
            "a name of its own",
        ),
        ("commonLabels.barnabas/node=x", "the chart sets it"),
        (r"podLabels.app\.kubernetes\.io/name=x", "the chart sets it"),
        ("podAnnotations.checksum/settings=x", "the chart sets it"),
        ("watch.enabled=true", "needs watch.secretName"),
        (f"{WATCHED},watch.webhook=http://127.0.0.1:1", "webhook"),
        (f"auth.nodeSecretName=nodes,{ACL}", "needs auth.acls=true"),
        ("external.enabled=true", ANONYMOUS),
        ("external.enabled=true,external.allowAnonymous=null", ANONYMOUS),
        (f"external.enabled=true,{CLIENT_AUTH}=required", ANONYMOUS),
        (f"{EXTERNAL_TLS},{CLIENT_AUTH}=requested", ANONYMOUS),
        (rf"{EXTERNAL_TLS},{CLIENT_AUTH}=required,config.listener\.name\.external\.ssl\.client\.auth=none", ANONYMOUS),
        (f"{EXTERNAL_TLS},{CLIENT_AUTH}=required,extraEnv[0].name=KAFKA_SSL_CLIENT_AUTH", ANONYMOUS),
        (
            "external.enabled=true,auth.nodeSecretName=nodes,external.allowPlaintextLogins=null",
            "external.allowPlaintextLogins=true",
        ),
        ("image.digest=latest", "digest"),
        ("config.node\\.id=1", "the chart sets it"),
    ],
)
def test_bad_values_are_refused(values, reason):
    done = helm("template", "kafka", CHART, f"--set={values}")
    assert done.returncode != 0 and reason in done.stderr


@pytest.mark.parametrize(
    ("others", "may_create", "expected"),
    [
        ((), True, "create"),
        (("empty", "empty"), True, "create"),
        (("empty", "empty"), False, "wait"),
        (("empty", "down"), True, "wait"),
        (("down", "down"), True, "wait"),
        (("down", "A"), True, "A"),
        (("empty", "empty", "A"), True, "A"),
        (("A", "B"), True, "wait"),
        (("empty", "A, stopping"), True, "wait"),
        (("A", "A, stopping"), True, "A"),
        (("B", "A, stopping"), True, "wait"),
        (("restored", "empty"), True, "wait"),
    ],
)
def test_a_cluster_is_created_only_if_every_volume_is_empty(others, may_create, expected, script):
    decision = script("start").decide(pods_with(others), may_create=may_create)
    assert (decision.cluster_id or ("wait" if decision.waits_for else "create")) == expected


def test_a_pod_that_has_taken_over_an_address_does_not_count(script, monkeypatch):
    pod = script("pod")
    monkeypatch.setattr(pod, "get", lambda *_: (200, json.dumps({"cluster_id": None, "hosts": ["b"]})))
    assert [each is not None for each in pod.identities(["a", "b"]).values()] == [False, True]


def test_the_hook_announces_its_intent_and_then_asks_about_all_stopping_nodes(script, monkeypatch):
    pre_stop, paths = script("pre_stop"), []

    def get(host, path, *_):
        paths.append(path)
        return (503, "no") if "can-stop" in path else (200, json.dumps({"node": 0}))

    def identities(hosts):
        assert paths == ["/stop-intent?seconds=120"]
        return {"a": {"node": 1, "is_stopping": True}, "b": {"node": 2, "is_stopping": False}, "c": None}

    for name, value in {"get": get, "identities": identities, "other_hosts": lambda *_: []}.items():
        monkeypatch.setattr(pre_stop, name, value)
    assert pre_stop.why_wait("kafka-0", {}, allows_single_replica=True) == "no"
    assert paths[-1] == "/can-stop?nodes=0,1&allow-single-replica=true&allow-min-isr-equals-replicas=false"
    paths.clear()
    pre_stop.why_wait("kafka-0", {}, allows_single_replica=False, allows_min_isr_equals_replicas=True)
    assert paths[-1].endswith("&allow-single-replica=false&allow-min-isr-equals-replicas=true")


@pytest.mark.parametrize(("is_broker_stopping", "asked"), [(True, "broker"), (False, "127.0.0.1")])
def test_a_controller_asks_a_broker_if_a_broker_stops_too(script, monkeypatch, is_broker_stopping, asked):
    pre_stop = script("pre_stop")
    others = {
        "controller": {"node": 1, "is_broker": False},
        "broker": {"node": 2, "is_broker": True, "is_stopping": is_broker_stopping},
    }

    def get(host, path, *_):
        return (503, host) if "can-stop" in path else (200, json.dumps({"node": 0, "is_broker": False}))

    for name, value in {"get": get, "identities": lambda _: others, "other_hosts": lambda *_: []}.items():
        monkeypatch.setattr(pre_stop, name, value)
    assert pre_stop.why_wait("kafka-0", {}, allows_single_replica=True) == asked
