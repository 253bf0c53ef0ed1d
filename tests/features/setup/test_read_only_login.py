"""What a login from `barnabas client --read-only` can and cannot do on a generated node."""

import json
import re
import shlex
import subprocess
import sys
from base64 import b64encode
from html import unescape

import pytest

from tests.features.console.offers import list_offered
from tests.features.setup.nodes import folder_nodes
from tests.features.setup.web import log_in_at_console, request
from tests.support.manual import blocks
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.extended
AS_BOB = ("--command-config", "bob/java.properties")
SCHEMA = {"type": "record", "name": "Order", "fields": [{"name": "item", "type": "string"}]}
STATE = (
    "topic list",
    "group export shop.billing",
    "schema list",
    "acl list",
    "cluster audit --all",
)


def read_state(node):
    """The topic's description also has the time of its last read, which changes."""
    (topic,) = node.rows("topic", "describe", "shop.orders")
    outputs = [node.run(*each.split()).stdout for each in STATE]
    return [topic["id"], topic["settings"], topic["partitions"], *outputs]


def follow_manual(node, number):
    return node.run(*shlex.split(blocks("run/security", "A login that only reads", "sh")[number])[1:])


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with folder_nodes(tmp_path_factory.mktemp("read-only"), 1) as (first,):
        (first.rest_port,) = free_ports(1)
        (first.folder.parent / "more.properties").write_text(f"gateway.rest.port={first.rest_port}\n")
        (first.folder.parent / "order.avsc").write_text(json.dumps(SCHEMA))
        first.init("--settings", "more.properties")
        first.run("topic", "create", "shop.orders", "hr.salaries", "-p", 1)
        first.run("schema", "register", "shop.orders-value", "order.avsc")
        first.run("produce", "shop.orders", "--encode", '{"item": "book"}')
        first.run("produce", "hr.salaries", "confidential")
        for group, topic in (("shop.billing", "shop.orders"), ("reports", "shop.orders"), ("hr.pay", "hr.salaries")):
            first.run("group", "seek", group, "-t", topic, "--to", "start", "--yes")
        made = follow_manual(first, 0)
        assert "It can read shop.*" in made.stdout and made.stderr == ""
        first.password = json.loads((first.folder.parent / "bob" / "go.json").read_text())["password"]
        yield first


def call(node, port, method, path, body=None, content_type="application/json"):
    headers = {"authorization": "Basic " + b64encode(f"bob:{node.password}".encode()).decode()}
    ca = (node.folder / "ca.pem").read_text()
    return request(port, path, headers | {"content-type": content_type}, ca=ca, method=method, body=body)


def test_it_reads_its_topics_their_groups_and_schemas(node):
    assert "book" in follow_manual(node, 1).stdout
    assert node.rows("sql", 'select item from "shop.orders"', *AS_BOB) == [{"item": "book"}]
    assert [each["group"] for each in node.rows("group", "list", *AS_BOB)] == ["reports", "shop.billing"]
    assert "Order" in call(node, node.port + 3, "GET", "/subjects/shop.orders-value/versions/1").text
    assert "shop.orders" in call(node, node.rest_port, "GET", "/topics").text


def test_it_reads_with_the_manuals_python_program(node):
    (program,) = blocks("run/security", "A login that only reads", "python")
    until_first_record = program.replace("poll(10)", f"poll({DEADLINE_S})").replace("value())", "value()); break")
    done = subprocess.run(
        [sys.executable, "-c", until_first_record], cwd=node.folder.parent, capture_output=True, text=True
    )
    # Ending the program so early can interrupt the login at the group's coordinator.
    errors = [line for line in done.stderr.splitlines() if "Local: Broker transport failure" not in line]
    assert "book" in done.stdout and (done.returncode, errors) == (0, [])


def test_it_sees_no_size_instead_of_a_wrong_one(node):
    (topic,) = node.rows("topic", "describe", "shop.orders", *AS_BOB)
    assert (topic["records"], topic["bytes"]) == (1, None)


def test_the_settings_follow_the_logins_permissions(node):
    def read_settings():
        return json.loads((node.folder.parent / "eve" / "confluent-kafka.json").read_text())

    node.run("client", "eve", "--like", "bob")
    assert read_settings().items() >= {"group.id": "eve.read-only", "enable.auto.commit": "false"}.items()
    node.run("client", "eve", "--all-topics")
    assert read_settings().keys().isdisjoint({"group.id", "enable.auto.commit"})


def test_its_console_has_no_action_and_no_other_topic(node):
    console = node.port + 4
    session = log_in_at_console(console, "bob", node.password)
    pages, waiting = {}, ["/"]
    while waiting:
        url = waiting.pop()
        if url not in pages:
            pages[url] = request(console, url, session)
            links = map(unescape, re.findall(r'(?:href|data-load)="(/(?!static)[^"]*)"', pages[url].text))
            waiting += [each for each in links if not re.search("range=|sort=|download|/(key|value)", each)]
    text = "".join(each.text for each in pages.values())
    assert list_offered(text) == set()
    assert "hr." not in text and "book" in pages["/topics/shop.orders"].text
    own = [url for url in pages if "shop." in url or "reports" in url]
    assert {"/group?id=reports", "/topics/shop.orders/settings", "/schema?subject=shop.orders-value"} <= {*own}
    assert [url for url in own if pages[url].status != 200] == []
    node.run("doctor")  # Looking around is no refused request.
    for url in ("/topics/hr.salaries", "/topics/hr.salaries/records/0/0", "/topics/hr.salaries/download"):
        page = request(console, url, session)
        assert page.status in (403, 404) and "confidential" not in page.text


def test_it_changes_nothing_and_reads_no_other_topic(node):
    before = read_state(node)
    for line in (
        "produce shop.orders --force x",
        "produce shop.new x",
        "topic create shop.new",
        "topic delete shop.orders -y",
        "topic trim shop.orders --before end -y",
        "topic alter shop.orders -c retention.ms=1000d",
        "group seek shop.billing --to end -y",
        "group delete shop.billing -y",
        "consume shop.orders -g shop.billing -n 1",
        "config set group shop.billing consumer.session.timeout.ms=50000",
        "schema delete shop.orders-value -y",
        "acl allow User:bob all topic hr.salaries",
        "user delete bob -y",
        "consume hr.salaries -e",
        "consume __consumer_offsets -e",
    ):
        done = node.run(*line.split(), *AS_BOB, code=1)
        assert re.search("No right|may not", done.stderr) and "confidential" not in done.stdout, line
    node.run("sql", 'select * from "hr.salaries"', *AS_BOB, code=1)

    schema = json.dumps({"schema": '"string"'})
    for method, path, body in (
        ("POST", "/subjects/shop.new-value/versions", schema),
        ("PUT", "/config", '{"compatibility": "NONE"}'),
        ("DELETE", "/subjects/shop.orders-value", None),
    ):
        assert call(node, node.port + 3, method, path, body).status == 403
    json_v2, records = "application/vnd.kafka.json.v2+json", json.dumps({"records": [{"value": 1}]})
    for topic in ("shop.orders", "shop.new"):
        call(node, node.rest_port, "POST", f"/topics/{topic}", records, json_v2)
    avro = json.dumps({"value_schema": '"int"', "records": [{"value": 1}]})
    call(node, node.rest_port, "POST", "/topics/shop.new", avro, "application/vnd.kafka.avro.v2+json")
    cluster = json.loads(call(node, node.rest_port, "GET", "/v3/clusters").text)["data"][0]["cluster_id"]
    assert call(node, node.rest_port, "DELETE", f"/v3/clusters/{cluster}/topics/shop.orders").status == 403
    assert call(node, node.rest_port, "POST", "/consumers/shop.billing", '{"name": "a"}', json_v2).status == 200
    offsets = json.dumps({"offsets": [{"topic": "shop.orders", "partition": 0, "offset": 0}]})
    instance = "/consumers/shop.billing/instances/a"
    assert call(node, node.rest_port, "POST", f"{instance}/offsets", offsets, json_v2).status == 403
    partitions = json.dumps({"partitions": [{"topic": "hr.salaries", "partition": 0}]})
    call(node, node.rest_port, "POST", f"{instance}/assignments", partitions, json_v2)
    assert call(node, node.rest_port, "GET", f"{instance}/records").status == 403
    assert read_state(node) == before


def test_a_name_whose_acls_allow_changes_is_refused(node):
    node.run("acl", "allow", "User:carl", "read", "group", "shop.billing")
    assert "allow read group shop.billing" in node.refuse("client", "carl", "--read-only", "shop.*")
    assert "cannot be combined" in node.refuse("client", "dan", "--read-only", "shop.*", "--all-topics")
    assert "one topic, or a prefix" in node.refuse("client", "dan", "--read-only", "*.orders", code=2)
