"""A task of real Kafka Connect fails and recovers, while `doctor` and the watcher check the cluster."""

import json

import pytest

from tests.kafka.ecosystem import connect
from tests.kafka.ecosystem.brokers import broker_settings
from tests.kafka.ecosystem.connectors import file_sink
from tests.kafka.ecosystem.faults import DEADLINE_S
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.waiting import wait_until
from tests.support.watcher import running_receiver, running_watcher

pytestmark = pytest.mark.long

FAILURE = "task 0 of the connector to-file has failed with org.apache.kafka.connect.errors.ConnectException"
SECRET = "password-hunter2"


def test_a_failed_task_is_reported_until_it_is_restarted(tmp_path):
    missing_folder = tmp_path / SECRET
    sink = file_sink(missing_folder / "sink.txt", "orders") | {"tasks.max": "1"}
    # With a client id of its own, only a worker's metadata has its id.
    own = {"client.id": "worker", "exactly.once.source.support": "disabled"}
    with (
        running_node(tmp_path / "node", broker_settings(1)) as node,
        connect.workers(tmp_path, node.bootstrap, own) as (_, connectors),
        running_receiver() as receiver,
    ):
        commands = Commands(node.bootstrap)

        def find():
            said = commands.run("doctor --json").out
            assert SECRET not in said
            return [each["text"] for each in map(json.loads, said.splitlines()) if each["kind"].startswith("connect-")]

        def await_message(event):
            messages = wait_until(
                lambda: [each for each in receiver.messages if each["event"] == event], event, DEADLINE_S
            )
            return json.dumps(messages)

        commands.text("topic create orders")
        connectors.configure("to-file", sink)
        assert wait_until(find, "doctor reports the task", DEADLINE_S) == [FAILURE]
        assert SECRET in connectors.trace("to-file", 0)
        options = ("--interval=200ms", "--hold=500ms", "--ignore=disk-*", "--webhook", receiver.url)
        with running_watcher(tmp_path, "-b", node.bootstrap, *options):
            assert FAILURE[1:] in await_message("problem")
            missing_folder.mkdir()
            connectors.restart("to-file", only_failed=True)
            wait_until(lambda: not find(), "the task has recovered", DEADLINE_S)
            connectors.await_state("to-file")
            await_message("all-clear")
        assert SECRET not in json.dumps(receiver.messages)
