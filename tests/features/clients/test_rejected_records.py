"""Records that librdkafka rejects without sending them."""

import select

import pytest

from tests.support.kafka_commands import Commands, command, started
from tests.support.node import running_node
from tests.support.waiting import DEADLINE_S, wait_until

PROPERTIES = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}


def values(node, topic):
    return [row["value"] for row in Commands(node.bootstrap).rows(f"consume {topic} -e")]


def write_until_error(producer):
    """Returns the number of lines written. The tool reports a failed record when it reads a later one."""
    lines = 0

    def has_error():
        nonlocal lines
        lines += 1
        producer.stdin.write(b"early\n")
        return select.select([producer.stderr], [], [], 0.1)[0]

    wait_until(has_error, "an error")
    return lines


@pytest.mark.extended
@pytest.mark.parametrize(("option", "code", "expected"), [("", 0, ["a", "c"]), ("--sync", 1, ["a"])])
def test_an_oversized_line_ends_the_console_producer_only_with_sync(node, option, code, expected):
    topic = f"oversized{option}"
    line = f"kafka-console-producer --bootstrap-server {node.bootstrap} --topic {topic} {option}"
    done = command(line, stdin=b"a\n" + b"b" * 2_000_000 + b"\nc\n")
    assert (done.code, values(node, topic)) == (code, expected)
    assert f"(value: 2000000 bytes) was not written to topic {topic}: Broker: Message size too large" in done.errors


def test_the_console_producer_reports_every_line_for_an_invalid_topic(node):
    with started(f"kafka-console-producer --bootstrap-server {node.bootstrap} --topic bad/name") as producer:
        lines = write_until_error(producer)
        _, errors = producer.communicate(b"later\n", DEADLINE_S)
    assert producer.returncode == 0
    expected = "ERROR A record (value: 5 bytes) was not written to topic bad/name: Broker: Invalid topic"
    assert errors.decode().splitlines() == [expected] * (lines + 1)


@pytest.mark.extended
def test_the_console_producer_resumes_once_an_acl_allows_it(tmp_path):
    with running_node(tmp_path, PROPERTIES) as node:
        commands = Commands(node.bootstrap)
        commands.text("topic create secret")
        commands.text("acl allow User:alice write topic secret")
        with started(f"kafka-console-producer --bootstrap-server {node.bootstrap} --topic secret") as producer:
            lines = write_until_error(producer)
            commands.text("acl allow User:ANONYMOUS all topic secret")
            _, errors = producer.communicate(b"later\n", DEADLINE_S)
        written = values(node, "secret")
    assert (producer.returncode, written[-1:]) == (0, ["later"])
    assert len(written) + errors.count(b"No right to write topic secret") == lines + 1


@pytest.mark.parametrize(
    ("topic", "size", "cause"),
    [
        ("bad/name", 5, "Invalid topic"),
        ("oversized-perf", 2_000_000, "size too large"),
        ("x" * 600, 5, "Invalid argument"),
    ],
    ids=["invalid name", "oversized record", "oversized name"],
)
def test_the_performance_test_names_the_cause(node, topic, size, cause):
    options = f"--topic {topic} --record-size {size} --num-records 1000000 --throughput -1"
    done = command(f"kafka-producer-perf-test --bootstrap-server {node.bootstrap} {options}")
    assert done.code == 1
    assert "Only 0 of 1000000 records were written" in done.errors and cause in done.errors
