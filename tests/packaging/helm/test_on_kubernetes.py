"""The chart on a real Kubernetes: each layout, rolling updates under load, and lost volumes."""

import itertools
import json
import subprocess
import sys
from contextlib import contextmanager

import pytest
import yaml

from tests.packaging.helm.chart import CHART, EVERYTHING
from tests.packaging.helm.kubernetes import DEADLINE_S, HOST, running_kubernetes
from tests.support.waiting import wait_until

# One worker runs them all: a small machine is too slow for several Kubernetes clusters at once.
pytestmark = [pytest.mark.long, pytest.mark.xdist_group("kubernetes")]

BOOTSTRAP = "kafka.default.svc.cluster.local"
SMALL = ("brokers.resources.requests.cpu=10m", "controllers.resources.requests.cpu=10m")
IMAGE = ("image.repository=localhost/barnabas", "image.tag=test", "image.pullPolicy=Never")


@pytest.fixture
def kubernetes(tmp_path):
    with running_kubernetes(tmp_path / "k") as cluster:
        cluster.add_volumes(10)
        yield cluster


def helm(kubernetes, *values, check=True):
    """Installs or upgrades the release, and keeps its earlier values."""
    flags = ["--install", "--reuse-values", f"--timeout={DEADLINE_S}s", "--wait"]
    settings = [f"--set={each}" for each in (*SMALL, *IMAGE, *values)]
    return kubernetes.run("helm", "upgrade", "kafka", CHART, *flags, *settings, check=check)


def barnabas(kubernetes, words, pod="kafka-0", check=True):
    output = kubernetes.kubectl("exec", pod, "--", "barnabas", *words.split(), check=check)
    return [json.loads(line) for line in output.splitlines()]


def until(condition, what):
    return wait_until(condition, what, DEADLINE_S)


def await_healthy(kubernetes, voters=3):
    """Returns the cluster's id."""

    def healthy():
        (info,) = barnabas(kubernetes, "cluster info", check=False) or [None]
        is_complete = info and sum(each["role"] != "observer" for each in info["quorum"]) == voters
        health = is_complete and barnabas(kubernetes, "cluster health", check=False)
        return health and health[0]["is_healthy"] and identity(kubernetes, "kafka-0")["cluster_id"]

    return until(healthy, "a healthy cluster")


def curl(kubernetes, *words):
    return kubernetes.run("curl", "-s", "--max-time", "30", *words, check=False).stdout


def page(kubernetes, pod, path):
    return curl(kubernetes, f"http://{pod}.kafka-nodes.default.svc.cluster.local:9404{path}")


def identity(kubernetes, pod):
    return json.loads(page(kubernetes, pod, "/identity"))


def addresses(kubernetes):
    pods = kubernetes.get("pods", "-l", "barnabas/node")["items"]
    return {each["metadata"]["name"]: each["status"].get("podIP") for each in pods}


@contextmanager
def load(kubernetes, bootstrap, *settings):
    """No write may fail, no partition may reject one, and every acknowledged record must be there at the end."""
    barnabas(kubernetes, "topic create orders -p 3")
    command = kubernetes.command(
        sys.executable, "-m", "tests.packaging.helm.load", bootstrap, "orders", "debug=msg", *settings
    )
    log = kubernetes.directory / "load.log"
    with log.open("w") as errors, subprocess.Popen(command, stdin=-1, stdout=-1, stderr=errors, text=True) as process:
        try:
            assert process.stdout.readline() == "writing\n", log.read_text()[-3000:]
            yield
            output, _ = process.communicate(timeout=DEADLINE_S)
        finally:
            process.kill()
    assert process.returncode == 0, log.read_text()[-3000:]
    sys.stdout.write(f"{output}\n")
    result = json.loads(output)
    assert result["acknowledged"] > 0 and result["failures"] == []
    assert [line for line in log.read_text().splitlines() if "in-sync replicas" in line][:3] == []


def roll(kubernetes, *values):
    before = addresses(kubernetes)
    helm(kubernetes, "config.log\\.retention\\.bytes=1073741824", *values)
    after = addresses(kubernetes)
    assert after.keys() == before.keys() and set(after.values()).isdisjoint(before.values())
    assert "FailedPreStopHook" not in kubernetes.kubectl("get", "events")


def lose_volume(kubernetes, pod):
    kubernetes.kubectl("delete", "pvc", f"data-{pod}", "--wait=false")
    kubernetes.delete_pods(pod, grace_period_s=1)


def test_one_node_grows_to_three(kubernetes):
    helm(kubernetes, "layout=single", "console.enabled=true", "registry.enabled=true", "metrics.annotations=true")
    cluster_id = await_healthy(kubernetes, voters=1)
    assert curl(kubernetes, f"http://{BOOTSTRAP}:8081/subjects") == "[]"
    key = kubernetes.kubectl("logs", "deployment/kafka-console").partition("access_key=")[2].split()[0]
    topics = f"http://kafka-console.default.svc.cluster.local:8080/topics?internal=1&access_key={key}"
    assert "_schemas" in curl(kubernetes, "-Lb", "", topics)
    assert "kafka_server_" in page(kubernetes, "kafka-0", "/metrics")
    with load(kubernetes, f"{BOOTSTRAP}:9092"):
        roll(kubernetes)
        helm(kubernetes, "layout=combined")
        assert await_healthy(kubernetes) == cluster_id
        barnabas(kubernetes, "cluster reassign --brokers 0,1,2 --replicas 3 -y")
        barnabas(kubernetes, "config set cluster min.insync.replicas=2")
        until(lambda: page(kubernetes, "kafka-0", "/can-stop") == "node 0 can stop\n", "three replicas of everything")
    assert "cannot change from combined" in helm(kubernetes, "layout=dedicated", check=False).stderr
    assert "cannot switch TLS" in helm(kubernetes, "tls.secretName=tls", check=False).stderr


def test_combined_nodes_roll_and_stop_one_at_a_time(kubernetes):
    helm(kubernetes, "external.enabled=true", "external.allowAnonymous=true", "spread.rackFromZone=true")
    cluster_id = await_healthy(kubernetes)
    assert "zone-a" in str(barnabas(kubernetes, "config get broker 1 broker.rack"))
    with load(kubernetes, f"{HOST}:31090,{HOST}:31091"):
        roll(kubernetes)
        await_healthy(kubernetes)
        kubernetes.delete_pods("kafka-0", "kafka-1")
        await_healthy(kubernetes)
    assert "FailedPreStopHook" not in kubernetes.kubectl("get", "events")
    # The pods would wait for five minutes, which is longer than this command's timeout.
    kubernetes.run("helm", "uninstall", "kafka")
    until(lambda: not addresses(kubernetes), "the end of the pods")
    install_secured(kubernetes, "combined")
    assert await_healthy(kubernetes) == cluster_id


def test_a_pod_with_a_lost_volume_waits_for_the_others(kubernetes):
    helm(kubernetes, "restart.waitSeconds=0")
    cluster_id = await_healthy(kubernetes)
    barnabas(kubernetes, "topic create orders")
    kubernetes.kubectl("exec", "kafka-0", "--", "barnabas", "produce", "orders", "kept")
    kubernetes.kubectl("scale", "statefulset", "kafka", "--replicas=1")
    until(lambda: list(addresses(kubernetes)) == ["kafka-0"], "the end of the other pods")
    lose_volume(kubernetes, "kafka-0")
    until(lambda: "no response from kafka-1, kafka-2" in page(kubernetes, "kafka-0", "/readyz"), "pod 0 waiting")
    assert identity(kubernetes, "kafka-0")["cluster_id"] is None
    kubernetes.kubectl("scale", "statefulset", "kafka", "--replicas=3")
    assert await_healthy(kubernetes) == cluster_id
    assert "joining the cluster" in kubernetes.kubectl("logs", "kafka-0")
    assert "kept" in kubernetes.kubectl("exec", "kafka-0", "--", "barnabas", "consume", "orders", "-n", "1")


def test_brokers_are_added_without_a_restart_and_not_removed_by_accident(kubernetes):
    helm(kubernetes, "restart.waitSeconds=10", "restart.allowSingleReplica=false")
    await_healthy(kubernetes)
    removal = ("exec", "kafka-0", "--", "barnabas", "cluster", "remove-controller", "2", "--dry-run")
    assert "will rejoin the quorum" in kubernetes.run("kubectl", *removal).stderr
    before = addresses(kubernetes)
    helm(kubernetes, "brokers.replicas=4")
    assert before.items() < addresses(kubernetes).items()
    barnabas(kubernetes, "topic create alone -r 1")
    barnabas(kubernetes, "cluster reassign alone --brokers 3 -y")
    assert "decommission" in helm(kubernetes, "brokers.replicas=3", check=False).stderr
    kubernetes.delete_pods("kafka-3")  # The wait is bounded.
    assert "FailedPreStopHook" in kubernetes.kubectl("get", "events")
    await_healthy(kubernetes)
    barnabas(kubernetes, "cluster decommission 3 -y")
    helm(kubernetes, "brokers.replicas=3", "brokers.allowScaleDown=true")
    until(lambda: addresses(kubernetes) == before, "the end of pod 3")
    until(lambda: barnabas(kubernetes, "cluster unregister 3 -y", check=False), "broker 3 being fenced")
    await_healthy(kubernetes)


def lose_all_volumes(kubernetes):
    kubernetes.kubectl("delete", "pvc", "-l", "app.kubernetes.io/name=barnabas", "--wait=false")
    kubernetes.delete_pods(*addresses(kubernetes), grace_period_s=1)


@pytest.mark.parametrize("layout", ["single", "combined", "dedicated"])
def test_lost_volumes_wait_for_the_restore_and_one_value_restores_them(kubernetes, layout):
    kubernetes.add_volumes(4)
    kubernetes.add_shared_volume("backup")
    first, voters = "kafka-controller-0" if layout == "dedicated" else "kafka-0", 1 if layout == "single" else 3
    helm(
        kubernetes,
        f"layout={layout},restart.waitSeconds=0,config.barnabas\\.backup\\.url=file:///backup",
        "extraVolumes[0].name=backup,extraVolumes[0].persistentVolumeClaim.claimName=backup",
        "extraVolumeMounts[0].name=backup,extraVolumeMounts[0].mountPath=/backup",
    )
    cluster_id = await_healthy(kubernetes, voters)
    barnabas(kubernetes, "topic create orders -p 3")
    for partition in range(3):
        barnabas(kubernetes, f"produce orders -p {partition} kept-{partition}")
    written = kubernetes.kubectl("exec", "kafka-0", "--", "date", "+%s")
    until(lambda: backed_up_at(kubernetes) > int(written) + 1, "a point with the records")

    def check_records():
        assert await_healthy(kubernetes, voters) == cluster_id
        output = kubernetes.kubectl("exec", "kafka-0", "--", "barnabas", "consume", "orders", "-e")
        assert [f"kept-{each}" in output for each in range(3)] == [True] * 3

    lose_all_volumes(kubernetes)
    until(lambda: "set restore.enabled=true" in page(kubernetes, first, "/readyz"), "the first controller waiting")
    helm(kubernetes, "restore.enabled=true")
    check_records()
    until(lambda: barnabas(kubernetes, "backup status", check=False)[0]["state"] == "ok", "the backup continuing")
    if layout != "single":
        lose_volume(kubernetes, "kafka-1")
        until(lambda: "joining the cluster" in kubernetes.kubectl("logs", "kafka-1", check=False), "pod 1 joining")
        check_records()


def backed_up_at(kubernetes):
    now = int(kubernetes.kubectl("exec", "kafka-0", "--", "date", "+%s"))
    (status,) = barnabas(kubernetes, "backup status", check=False)
    return now - status["age_s"] if status["state"] == "ok" else 0


def test_hooks_refuse_a_rollback_that_loses_replicas_and_an_upgrade_of_an_unhealthy_cluster(kubernetes):
    def rollback():
        return kubernetes.run("helm", "rollback", "kafka", "1", "--wait", check=False)

    helm(kubernetes, "restart.waitSeconds=0")
    await_healthy(kubernetes)
    helm(kubernetes, "brokers.replicas=4")
    barnabas(kubernetes, "topic create alone -r 1")
    barnabas(kubernetes, "cluster reassign alone --brokers 3 -y")
    assert rollback().returncode != 0
    assert "remove the brokers 3, which have replicas" in kubernetes.kubectl("logs", "job/kafka-check-rollback")
    assert len(addresses(kubernetes)) == 4
    barnabas(kubernetes, "cluster decommission 3 -y")
    assert rollback().returncode == 0
    until(lambda: barnabas(kubernetes, "cluster unregister 3 -y", check=False), "broker 3 being fenced")

    kubernetes.kubectl("scale", "statefulset", "kafka", "--replicas=2")
    until(lambda: len(addresses(kubernetes)) == 2, "the end of pod 2")
    assert helm(kubernetes, "podAnnotations.a=b", check=False).returncode != 0
    assert "no node runs in kafka-2" in kubernetes.kubectl("logs", "job/kafka-check-upgrade")
    assert "a" not in kubernetes.get("statefulset", "kafka")["spec"]["template"]["metadata"]["annotations"]
    kubernetes.kubectl("scale", "statefulset", "kafka", "--replicas=3")
    kubernetes.kubectl("delete", "pod", "kafka-1", "--wait=false")
    helm(kubernetes, "upgrade.allowUnhealthy=true")
    await_healthy(kubernetes)


def test_a_tool_that_only_renders_the_chart_installs_it_and_is_refused_unsafe_changes(kubernetes):
    def render(*options):
        values = ",".join((*SMALL, *IMAGE, "auth.nodeSecretName=nodes"))
        return kubernetes.run("helm", "template", "kafka", CHART, f"--set={values}", *options).stdout

    def passes_hook(values):
        """Argo CD begins each sync with this."""
        manifests = yaml.safe_load_all(render(f"--set={values}"))
        (job,) = (each for each in manifests if each and each["metadata"]["name"] == "kafka-check-upgrade")
        kubernetes.kubectl("replace", "--force", "-f-", stdin=json.dumps(job))
        ends = {"succeeded", "failed"}
        return "succeeded" in until(
            lambda: kubernetes.get("job", "kafka-check-upgrade")["status"].keys() & ends, "its end"
        )

    assert passes_hook("layout=combined")
    apply_secret(kubernetes, "nodes", "--from-literal=password=secret")
    kubernetes.kubectl("apply", "-f-", stdin=render("--no-hooks"))
    await_healthy(kubernetes)
    assert passes_hook("brokers.replicas=4")
    assert not passes_hook("layout=single,upgrade.allowUnhealthy=true")
    assert "remove the controllers kafka-1, kafka-2" in kubernetes.kubectl("logs", "job/kafka-check-upgrade")


def test_the_value_apply_creates_topics_before_the_pods_are_ready(kubernetes):
    helm(kubernetes, "apply.topics.orders.partitions=6")
    (topic,) = barnabas(kubernetes, "topic describe orders")
    assert [len(each["replicas"]) for each in topic["partitions"]] == [3] * 6


def test_the_api_server_accepts_every_field(kubernetes):
    balancers = (
        "external.type=LoadBalancer,external.host=k{ordinal}.example,external.loadBalancerSourceRanges={10.0.0.0/8}"
    )
    for layout, more in itertools.product(("single", "combined", "dedicated"), ("metrics.annotations=true", balancers)):
        values = f"layout={layout},{EVERYTHING},metrics.podMonitor.enabled=false,{more}"
        manifests = kubernetes.run("helm", "template", "kafka", CHART, f"--set={values}").stdout
        kubernetes.kubectl(
            "apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f-", stdin=manifests
        )


def test_without_the_hook_writes_are_rejected(kubernetes):
    """Shows that the other tests can fail. The controllers are dedicated, because an ISR cannot shrink without a
    quorum."""
    helm(kubernetes, "layout=dedicated", "restart.waitSeconds=0")
    await_healthy(kubernetes)
    writing = load(kubernetes, f"{BOOTSTRAP}:9092", "request.timeout.ms=2000")
    with pytest.raises(AssertionError, match="in-sync replicas"), writing:
        # A write in flight holds back the later ones until it times out, so the pods must stay down for that long.
        kubernetes.kubectl("cordon", "host")
        kubernetes.delete_pods("kafka-0", "kafka-1")
        until(lambda: "in-sync replicas" in (kubernetes.directory / "load.log").read_text(), "a rejected write")
        kubernetes.kubectl("uncordon", "host")
        await_healthy(kubernetes)


def apply_secret(kubernetes, name, *sources):
    manifest = kubernetes.kubectl("create", "secret", "generic", name, *sources, "--dry-run=client", "-o", "json")
    kubernetes.kubectl("apply", "-f-", stdin=manifest)


def issue_certificate(kubernetes):
    """Creates or renews the TLS Secret, and returns the directory with the files."""
    directory = kubernetes.directory / "certificates"
    directory.mkdir(exist_ok=True)
    new_key = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -config /dev/null"
    names = f"-addext subjectAltName=DNS:*.kafka-nodes.default.svc.cluster.local,DNS:{BOOTSTRAP}"
    commands = [f"{new_key} -subj /CN=kafka -CA ca.crt -CAkey ca.key {names} -keyout tls.key -out tls.crt"]
    if not (directory / "ca.crt").exists():
        usage = "-addext basicConstraints=critical,CA:TRUE -addext keyUsage=critical,keyCertSign"
        commands.insert(0, f"{new_key} -subj /CN=ca {usage} -keyout ca.key -out ca.crt")
    for each in commands:
        subprocess.run(each.split(), cwd=directory, check=True, capture_output=True)
    apply_secret(kubernetes, "tls", *(f"--from-file={directory / each}" for each in ("tls.crt", "tls.key", "ca.crt")))
    return directory


def install_secured(kubernetes, layout, *values):
    """Returns the CA's file."""
    ca = issue_certificate(kubernetes) / "ca.crt"
    apply_secret(kubernetes, "nodes", '--from-literal=password=a "b" \\c; ü')
    apply_secret(kubernetes, "users", "--from-literal=app=first")
    secrets = ("tls.secretName=tls", "auth.nodeSecretName=nodes", "auth.usersSecretName=users")
    helm(kubernetes, f"layout={layout}", *secrets, "auth.acls=true", "auth.superUsers={app}", *values)
    return ca


@pytest.mark.parametrize("layout", ["single", "combined", "dedicated"])
def test_tls_and_scram_with_a_rolling_update_and_a_lost_volume(kubernetes, layout):
    ca = install_secured(kubernetes, layout)
    cluster_id = await_healthy(kubernetes, voters=1 if layout == "single" else 3)
    login = ("sasl.mechanism=SCRAM-SHA-512", "sasl.username=app", "sasl.password=first")
    with load(kubernetes, f"{BOOTSTRAP}:9092", "security.protocol=SASL_SSL", f"ssl.ca.location={ca}", *login):
        roll(kubernetes)
        if layout != "single":
            await_healthy(kubernetes)
            lose_volume(kubernetes, "kafka-controller-0" if layout == "dedicated" else "kafka-0")
            assert await_healthy(kubernetes) == cluster_id


def test_new_passwords_and_certificates_need_no_restart(kubernetes):
    ca = install_secured(kubernetes, "combined", "registry.enabled=true", "console.enabled=true")
    before = addresses(kubernetes)

    def register(pod, password):
        url = f"https://{pod}.kafka-nodes.default.svc.cluster.local:8081/subjects/{pod}/versions"
        body = ("-H", "content-type: application/json", "-d", json.dumps({"schema": '"int"'}))
        return json.loads(curl(kubernetes, "--cacert", ca, "-u", f"app:{password}", *body, url))

    assert [register(pod, "first").get("id") for pod in ("kafka-0", "kafka-1")] == [1, 1]
    assert "password" in curl(kubernetes, "-L", "http://kafka-console.default.svc.cluster.local:8080/")
    apply_secret(kubernetes, "users", "--from-literal=app=second")
    helm(kubernetes)
    assert (register("kafka-2", "first").get("id"), register("kafka-2", "second").get("id")) == (None, 1)

    renewed = (issue_certificate(kubernetes) / "tls.crt").read_text()
    for address in (f"{before['kafka-0']}:9092", f"{before['kafka-0']}:8081"):
        connect = ("openssl", "s_client", "-connect", address)
        until(lambda c=connect: renewed in kubernetes.run(*c, stdin="", check=False).stdout, "the new certificate")
    assert addresses(kubernetes) == before
