"""The text of messages, and receivers that fail or hang."""

import json
import socket
import threading
from functools import partial

import pytest

from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.kinds import GROUP_STUCK
from admin.watch.notification import Event, Notification
from admin.watch.outbox import QUEUED_MAX, Outbox
from admin.watch.receivers import DeliveryError, HttpReceiver, run_command
from tests.support.waiting import wait_until
from tests.support.watcher import SECRET, running_receiver

NAME = "<!channel> ``` @all\n~!date \x1b[2J $(date) é"
MESSAGE = Notification(Event.PROBLEM, [Finding(GROUP_STUCK, Severity.WARNING, NAME, "restart it", group=NAME)])


@pytest.fixture(autouse=True)
def without_proxy(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")


@pytest.mark.parametrize("count", [1, 5000])
def test_names_stay_text_in_a_chat(count):
    sent = json.loads(MESSAGE._replace(findings=MESSAGE.findings * count).to_json())
    title, block, rest = sent["text"].split("```")
    assert (title, rest) == (f"{sent['title']}\n", "")
    assert "&lt;!channel&gt; ''' @all\\n~!date \\x1b[2J" in block
    assert len(sent["text"]) < 4000
    assert sent["findings"][0]["group"] == NAME


def test_a_command_gets_names_as_text(tmp_path):
    run_command(f"cat > '{tmp_path}/message'", MESSAGE)
    assert "@all\\n~!date \\x1b[2J $(date) é\n    restart it\n" in (tmp_path / "message").read_text()


def test_a_hanging_receiver_times_out():
    with pytest.raises(DeliveryError, match="has not ended"):
        run_command("sleep 600 | cat", MESSAGE, 0.05)
    with socket.create_server(("127.0.0.1", 0)) as silent, pytest.raises(DeliveryError, match="Timeout"):
        HttpReceiver(f"http://127.0.0.1:{silent.getsockname()[1]}/", 0.05).post(MESSAGE)


def test_errors_and_redirects_are_retried_in_order():
    warnings = []
    with running_receiver() as receiver:
        receiver.failures = [500, 302, 429]
        outbox = Outbox("hook", warnings.append, lambda _: None)
        webhook = HttpReceiver(receiver.url.replace("//", "//me:p%40ss@"))
        for each in (MESSAGE, Notification(Event.ALL_CLEAR)):
            outbox.send(partial(webhook.post, each))
        wait_until(lambda: len(receiver.messages) == 2)
    assert [each["event"] for each in receiver.messages] == ["problem", "all-clear"]
    assert (len(warnings), receiver.pings, receiver.authorization) == (3, 0, "Basic bWU6cEBzcw==")
    assert SECRET not in str(warnings)


def test_a_rejected_message_gives_way_to_the_next():
    delivered = []
    outbox = Outbox("command", lambda _: None, lambda _: None)
    outbox.send(partial(run_command, "exit 1", MESSAGE))
    outbox.send(partial(delivered.append, 2))
    assert wait_until(lambda: delivered) == [2]


def test_a_hanging_receiver_gets_the_newest_messages_and_no_late_ping():
    delivered = []
    released = threading.Event()
    entered = threading.Event()
    outbox = Outbox("hook", lambda _: None)
    outbox.send(lambda: (entered.set(), released.wait()))
    entered.wait()
    for number in range(2 * QUEUED_MAX):
        outbox.send(partial(delivered.append, number))
    outbox.try_now(partial(delivered.append, "ping"))
    released.set()
    wait_until(lambda: len(delivered) == QUEUED_MAX)
    assert delivered == list(range(QUEUED_MAX, 2 * QUEUED_MAX))
