"""`barnabas produce` writes every record that the topic accepts, and stops at the first other one."""

import json

import pytest

from tests.support.kafka_commands import Commands, command
from tests.support.node import running_node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

PROPERTIES = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}


def produce(node, words, lines):
    return command(f"produce {words} -b {node.bootstrap}", stdin="".join(f"{each}\n" for each in lines).encode())


def read_values(node, topic):
    return [row["value"] for row in Commands(node.bootstrap).rows(f"consume {topic} -e")]


def create(node, topic, limit):
    Commands(node.bootstrap).text(f"topic create {topic} -p 1 -c max.message.bytes={limit}")


def test_each_topic_gets_the_batches_that_it_accepts(node):
    create(node, "large", 5_000_000)
    create(node, "small", 2000)
    large = ["first", "x" * 3_000_000, "last"]
    small = [*map(str, range(1000)), "x" * 1930]  # The last one fills its batch to the byte.
    records = [("large", large[0]), ("large", large[1]), *(("small", each) for each in small), ("large", large[2])]
    done = produce(node, "-f json", [json.dumps({"topic": topic, "value": value}) for topic, value in records])
    assert done.code == 0, done.errors
    assert (read_values(node, "large"), read_values(node, "small")) == (large, small)


@pytest.mark.parametrize(
    ("size", "option", "cause"),
    [
        (1931, "", "size too large"),
        (3000, "", "Record 2: Message size too large: it needs at least 3068 bytes"),
        (1500, "-X max.request.size=1000", "size too large"),
    ],
)
def test_no_record_follows_one_that_is_too_large(node, size, option, cause):
    create(node, f"limited-{size}", 2000)
    done = produce(node, f"limited-{size} {option}", ["first", "x" * size, "last"])
    assert done.code == 1 and cause in done.errors
    assert read_values(node, f"limited-{size}") == ["first"]


def test_the_limit_applies_after_compression(node):
    assert produce(node, "compressed -z zstd", ["x" * 3_000_000]).code == 0
    assert read_values(node, "compressed") == ["x" * 3_000_000]


def test_a_user_needs_no_permission_to_see_the_limit(tmp_path):
    with running_node(tmp_path, PROPERTIES) as node:
        create(node, "hidden", 5_000_000)
        Commands(node.bootstrap).text("acl allow User:ANONYMOUS read,write topic hidden")
        done = produce(node, "hidden", ["x" * 3_000_000, "x" * 6_000_000, "last"])
        assert done.code == 1 and "size too large" in done.errors
        assert read_values(node, "hidden") == ["x" * 3_000_000]
        before = node.log_text()
        command(f"config get topic hidden -b {node.bootstrap}")
        wait_until(lambda: "DescribeConfigs" in node.log_text(), "the log has this denial")
        assert "DescribeConfigs" not in before
