"""The filters of the audit log and of the list of connections find what the user means, or are refused."""

import urllib.request
from types import SimpleNamespace

import pytest
from confluent_kafka import Producer

from admin.audit_filter import AuditFilter
from tests.support.kafka_commands import Commands
from tests.support.node import BarnabasNode, running_node
from tests.support.ports import free_ports
from tests.support.releases import PREVIOUS_RELEASE, build_checkout
from tests.support.waiting import DEADLINE_S

CHANGES = (
    "topic create shop.orders shop.payments jobs-repartition",
    "group seek shop.billing -t shop.orders --to end -y",
    "group seek reports -t shop.orders --to end -y",
    "produce jobs-repartition one",
    "topic trim jobs-repartition --before end -y",
    "topic delete shop.* -y",
)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    (port,) = free_ports(1)
    with running_node(tmp_path_factory.mktemp("node"), {"console.port": str(port)}) as node:
        node.console = f"http://127.0.0.1:{port}"
        for line in CHANGES:
            Commands(node.bootstrap).text(line)
        yield node


def read_page(node, path):
    with urllib.request.urlopen(node.console + path, timeout=DEADLINE_S) as response:
        return response.read().decode()


def check_audit_filters(run):
    def find(options, action, field):
        rows = run.rows(f"cluster audit {options}")
        return sorted(each["fields"][field] for each in rows if each["action"] == action)

    for options in ("-t shop.*", "-t shop.orders -t shop.payments", "--address 127.0.0.0/8", "--user ANON*"):
        assert find(options, "delete-topic", "topic") == ["shop.orders", "shop.payments"]
    assert [each["fields"]["group"] for each in run.rows("cluster audit -g shop.*")] == ["shop.billing"]
    assert find("-g reports -t shop.orders", "set-offsets", "group") == ["reports"]
    assert run.rows("cluster audit --address 10.0.0.0/8") == []
    newest = run.run("cluster audit -t *.orders -n 1")
    assert "delete-topic" in newest.out and "There are older changes" in newest.errors
    assert "routine" not in newest.errors and "1 routine change" in run.run("cluster audit -t jobs-*").errors


def test_the_audit_log_takes_patterns_groups_and_networks(node):
    check_audit_filters(Commands(node.bootstrap))
    page = read_page(node, "/access/audit?group=shop.*&address=127.0.0.0/8")
    assert "group=shop.billing" in page and "group=reports" not in page


@pytest.mark.long
def test_the_filters_work_with_the_previous_release(tmp_path):
    node = BarnabasNode(tmp_path, {})
    node.checkout = build_checkout(PREVIOUS_RELEASE)
    try:
        node.start()
        for line in CHANGES:
            Commands(node.bootstrap).text(line)
        check_audit_filters(Commands(node.bootstrap))
    finally:
        node.kill()


@pytest.mark.parametrize(
    "line",
    [
        "audit -t .*",
        r"audit -t shop\..+",
        "audit -t shop.orders,shop.payments",
        "audit --since 2027-01-05 --until 2027-01-05",
        "audit --address localhost",
        "connections --address 10.0.0.999",
        "connections --address 10.0.0.0/33",
        "connections --address web*",
    ],
)
def test_a_filter_that_cannot_match_is_refused(node, line):
    with pytest.raises(SystemExit, match="2"):
        Commands(node.bootstrap).run(f"cluster {line}")


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("audit -g .*", "write '*'"),
        ("audit -g reports,shop.billing", "not as a list"),
        ("audit -g ^reports$", "looks like a regular expression"),
        ("audit -g shop.billing -g ^reports$", "looks like a regular expression"),
        ("audit --user .*", "write '*'"),
        ("audit --user ANONYMOUS,x", "not as a list"),
        ("audit -t job.*", "write 'job*'"),
        ("connections .*", "write '*'"),
        ("connections --client-id a|b", "looks like a regular expression"),
    ],
)
def test_a_filter_that_was_probably_misunderstood_gets_a_hint(node, line, hint):
    done = Commands(node.bootstrap).run(f"cluster {line}")
    assert hint in done.errors and "No matching" not in done.out + done.errors


@pytest.mark.parametrize("options", ["-t shop.*", "-g nobody", "--user CN=ann,O=shop", "-t nothing*"])
def test_other_filters_get_no_hint(node, options):
    assert "warning" not in Commands(node.bootstrap).run(f"cluster audit {options}").errors


def test_an_acl_for_all_groups_hides_no_hint():
    acl = SimpleNamespace(fields=[("resource_type", "GROUP"), ("resource", "*"), ("pattern", "LITERAL")])
    assert len(AuditFilter(groups=["a,b"]).list_hints([acl])) == 1
    assert AuditFilter(groups=["a,b"]).list_hints([acl, SimpleNamespace(fields=[("group", "a,b")])]) == []


def test_the_console_gives_the_same_hints(node):
    for path in ("/access/audit?group=a,b", "/access/audit?user=a,b", "/access/connections?q=a,b", "/topics?q=a,b"):
        page = read_page(node, path)
        assert "not as a list" in page and "No matching" not in page, path


def test_a_client_id_hides_no_application(node):
    names = ["broker-1-fetcher-0", "node-1-shipper"]
    producers = [Producer({"bootstrap.servers": node.bootstrap, "client.id": each}) for each in names]
    for each in producers:
        each.produce("jobs-repartition", b"")
        assert each.flush(DEADLINE_S) == 0
    for address in ("127.0.0.0/8", "127.0.0.1", "::ffff:127.0.0.1", "127.*"):
        rows = Commands(node.bootstrap).rows(f"cluster connections --address {address}")
        assert [each["client_id"] for each in rows] == names
    for search in ("127.0.0.0/8", "node-*-shipper"):
        assert "node-1-shipper" in read_page(node, f"/access/connections?q={search}")
    assert "node-1-shipper" not in read_page(node, "/access/connections?q=10.0.0.0/8")
