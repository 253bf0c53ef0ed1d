"""Follows the secured setups of the manual with their files and commands. Only addresses and folders are replaced."""

import json
import os
import re
import shutil
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.features.cluster.documented_site import CLUSTER_ID, Site
from tests.packaging.programs import ROOT, run
from tests.support.apache_kafka import ApacheKafka
from tests.support.manual import blocks, properties, section
from tests.support.node import NodeWithFile
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

SERVER, ADMIN, ALICE = map(properties, blocks("other-setups/setup-by-hand", "One secured node", "properties"))
CERTIFICATES, CREATE_USER, USE = blocks("other-setups/setup-by-hand", "One secured node", "sh")
(PRODUCER,) = blocks("other-setups/setup-by-hand", "One secured node", "python")
NODES = (1, 2, 3)


class Reader:
    """Works in one directory, which stands for all machines."""

    def __init__(self, directory, stack):
        self.site, self._stack, self.nodes = Site(directory, stack), stack, {}
        (directory / "ops").symlink_to(ROOT / "ops")

    def type(self, script, config=""):
        script = re.sub(r"host\d\.example", "127.0.0.1", self.site.localize(script))
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        variables = {"PATH": path, "BARNABAS_COMMAND_CONFIG": config, "KAFKA_METRICS_PORT": -1}
        return run("sh", "-ec", script, cwd=self.site.directory, **variables)

    def administer(self, script):
        return self.type(script, "admin.properties")

    def write(self, name, values):
        text = "".join(f"{key}={value}\n" for key, value in values.items())
        (self.site.directory / f"{name}.properties").write_text(self.site.localize(text))

    def write_node(self, node_id, values):
        own = {"node.id": node_id, "log.dirs": self.site.directory / f"data{node_id}", "metrics.port": -1}
        for key in {"listeners", "ssl.keystore.location"} & values.keys():
            own[key] = re.sub(r"(host|node)1", rf"\g<1>{node_id}", values[key])
        for key in {"gateway.registry.port", "gateway.rest.port"} & values.keys():
            own[key] = self.site.localize(f"host{node_id}.example:{values[key]}").partition(":")[2]
        self.write(f"server{node_id}", values | own)

    def start(self, node_id):
        directory = self.site.directory
        self.nodes[node_id] = NodeWithFile(directory / f"node{node_id}", directory / f"server{node_id}.properties")
        self._stack.callback(self.nodes[node_id].kill)
        self.nodes[node_id].spawn()
        wait_until(lambda: "Kafka Server started" in self.nodes[node_id].log_since_start(), f"node {node_id} runs")

    def start_three(self, values):
        recipe = blocks("other-setups/setup-by-hand", "Several nodes", "sh")
        _, first, others, check = (each.splitlines()[0].replace("CLUSTER_ID", CLUSTER_ID) for each in recipe)
        for node_id in NODES:
            self.write_node(node_id, values)
            self.type((first if node_id == 1 else others).replace("server.", f"server{node_id}."))
            self.start(node_id)
        self.administer(check.partition(" -b ")[0])

    def check_loss_of_each_node(self):
        for node_id in NODES:
            self.administer(f"barnabas cluster can-stop {node_id} --wait --timeout 2m")
            self.nodes[node_id].kill()
            self.administer(f"barnabas topic create without-{node_id}")
            assert "one order" in self.type(USE)
            self.start(node_id)


@pytest.fixture
def reader(tmp_path):
    with ExitStack() as stack:
        yield Reader(tmp_path, stack)


def on_two_hosts(port):
    return {"bootstrap.servers": f"host1.example:{port},host2.example:{port}"}


def start_secured_node(reader):
    reader.type(CERTIFICATES)
    reader.write_node(1, SERVER)
    reader.write("admin", ADMIN)
    reader.write("alice", ALICE)
    reader.start(1)
    reader.type(CREATE_USER)
    assert "one order" in reader.type(USE)


def test_one_node_with_acls_and_quotas(reader):
    start_secured_node(reader)
    assert "delivered" in reader.type(f"python - <<'END'\n{PRODUCER}END")
    assert "User:billing" in reader.administer(*blocks("run/security", "ACLs", "sh"))
    assert "reports" in reader.administer(*blocks("run/security", "Quotas", "sh"))
    assert "Nothing is wrong" in reader.administer("barnabas doctor --table")


class KafkaOnFile(ApacheKafka):
    def write_properties(self):
        return self.directory.parent / "server1.properties"


def test_apache_kafka_starts_on_the_same_file_and_data(reader):
    start_secured_node(reader)
    reader.nodes[1].stop()
    kafka = KafkaOnFile(reader.site.directory / "kafka")
    kafka.port = int(reader.site.bootstrap.partition(":")[2])
    try:
        kafka.start()
        assert "User:alice" in reader.administer("barnabas acl list")
        assert "one order" in reader.type(USE)
    finally:
        kafka.kill()


def test_tls_alone(reader):
    script = blocks("other-setups/security-by-hand", "TLS", "sh")[0]
    assert '"first"' in reader.type(f"trap 'kill $!; wait' EXIT\n{script}")


def start_secured_cluster(reader):
    """Returns the settings of its first node."""
    reader.type(blocks("other-setups/setup-by-hand", "Several secured nodes", "sh")[0])
    (servers,) = re.findall(
        r"`(bootstrap\.servers=.*?)`", section("other-setups/setup-by-hand", "Several secured nodes")
    )
    reader.write("admin", ADMIN | properties(servers))
    reader.write("alice", ALICE | on_two_hosts(9092))
    shared = {key: value for key, value in SERVER.items() if not key.startswith(("offsets.", "transaction."))}
    values = shared | properties(*blocks("other-setups/setup-by-hand", "Several secured nodes", "properties"))
    reader.start_three(values)
    reader.type(CREATE_USER + USE)
    return values


def test_a_dead_node_is_replaced_without_a_restart_of_the_others(reader):
    values = start_secured_cluster(reader)
    reader.nodes[3].kill()
    reader.type(*blocks("other-setups/setup-by-hand", "A certificate for a new node", "sh"))
    reader.write_node(4, values)
    reader.type(f"barnabas format -t {CLUSTER_ID} -c server4.properties --no-initial-controllers")
    reader.start(4)
    reader.administer("barnabas cluster decommission 3 -y; barnabas cluster can-stop 1 --wait --timeout 2m")
    reader.nodes[1].kill()
    assert "one order" in reader.type(USE)


def test_two_of_three_nodes_find_each_other_at_new_addresses_with_new_certificates(reader):
    start_secured_cluster(reader)
    for node in reader.nodes.values():
        node.kill()
    # The stored addresses still accept connections, but the new certificates are not valid for them.
    for file in reader.site.directory.glob("*.properties"):
        file.write_text(file.read_text().replace("127.0.0.1", "localhost"))
    script = ["sh", ROOT / "ops/certificates.sh", "certificates", "node1=localhost", "node2=localhost"]
    run(*script, cwd=reader.site.directory)
    reader.nodes[1].spawn()
    reader.start(2)

    def count_new_endpoints():
        quorum = json.loads(reader.administer("barnabas cluster info --json"))["quorum"]
        return sum("localhost" in str(each) for each in quorum)

    wait_until(lambda: count_new_endpoints() == 2, "the new addresses are stored")
    assert "one order" in reader.type(USE)


def test_three_nodes_survive_the_loss_of_any_one(reader):
    start_secured_cluster(reader)
    assert '"value": "2"' in reader.administer("barnabas config get topic orders min.insync.replicas")
    reader.check_loss_of_each_node()

    reader.nodes[1].kill()
    formatting = f"barnabas format -t {CLUSTER_ID} -c server1.properties"
    reader.type(f"{formatting} --standalone --ignore-formatted")
    shutil.rmtree(reader.site.directory / "data1")
    assert "use --no-initial-controllers" in reader.type(f"! {formatting} --standalone 2>&1")
    reader.type(f"{formatting} --no-initial-controllers")
    reader.start(1)
    assert "one order" in reader.type(USE)


def test_an_open_cluster_is_secured_and_survives_the_loss_of_any_node(reader):
    def restart_all(values):
        for node_id in NODES:
            reader.administer(f"barnabas cluster can-stop {node_id} --wait --timeout 2m")
            reader.nodes[node_id].stop()
            reader.write_node(node_id, values)
            reader.start(node_id)

    values = properties(*blocks("other-setups/setup-by-hand", "Several nodes", "properties")) | {
        "gateway.registry.port": 8081
    }
    reader.write("admin", on_two_hosts(9092))
    reader.start_three(values)
    reader.type(blocks("other-setups/setup-by-hand", "Several secured nodes", "sh")[0])
    keys = list(SERVER)
    for key in keys[keys.index("ssl.keystore.type") : keys.index("authorizer.class.name") + 1]:
        values[key.replace("name.controller", "name.controllers")] = SERVER[key]
    reader.write("rest", {"client.security.protocol": "PLAINTEXT"})
    values |= {"gateway.rest.port": 8082, "gateway.rest.config": reader.site.directory / "rest.properties"}
    for block in blocks("other-setups/security-by-hand", "Securing an open cluster", "properties"):
        restart_all(values := values | properties(block))
        assert sorted(json.loads(reader.type("curl -sS http://host1.example:8082/brokers"))["brokers"]) == [*NODES]
    del values["gateway.rest.config"]
    reader.write("admin", ADMIN | on_two_hosts(19092))
    reader.write("alice", ALICE | on_two_hosts(9192))
    reader.type(CREATE_USER + USE)
    reader.administer(*blocks("other-setups/security-by-hand", "Securing an open cluster", "sh"))
    reader.write("registry", properties(*blocks("run/gateway", "Security", "properties")))
    values["gateway.registry.config"] = reader.site.directory / "registry.properties"
    for key in ("listeners", "listener.security.protocol.map", "controller.listener.names"):
        values[key] = ",".join(each for each in values[key].split(",") if not re.match(r"PLAINTEXT|CONTROLLER\b", each))
    restart_all(values | {"super.users": values["super.users"].removesuffix(";User:ANONYMOUS")})
    post = "curl -sS --cacert certificates/ca.pem -u registry:secret -H content-type:application/json -d @schema.json"
    (reader.site.directory / "schema.json").write_text(json.dumps({"schema": '"int"'}))
    for node_id in NODES:
        response = reader.type(f"{post} https://host{node_id}.example:8081/subjects/of-{node_id}/versions")
        assert json.loads(response).get("id") == 1, response
    reader.check_loss_of_each_node()
