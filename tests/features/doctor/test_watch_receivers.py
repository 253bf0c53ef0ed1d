"""The options of `doctor --watch`, with every kind of receiver."""

import re
import socket

import pytest
import yaml

from commands.client.main import main
from tests.support.launcher import BARNABAS, ROOT
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.waiting import wait_until
from tests.support.watcher import SECRET, Watcher, running_receiver, running_watcher


@pytest.mark.extended
def test_all_receivers_hear_of_a_dead_node_although_some_fail(tmp_path):
    mail = tmp_path / "mail"
    urls = tmp_path / "urls"
    with running_node(tmp_path) as node, running_receiver() as receiver, socket.create_server(("127.0.0.1", 0)) as mute:
        urls.write_text(f"# chat\r\nhttp://127.0.0.1:{mute.getsockname()[1]}/\r\n {receiver.url}\r\n", "utf-16")
        receiver.failures = [503]
        options = ("-b", node.bootstrap, "--interval=100ms", "--hold=500ms", "--webhook-file", urls, "--ignore=disk-*")
        commands = ("--notify=exit 3", f"--notify=cat >> '{mail}'")
        with running_watcher(tmp_path, *options, *commands, BARNABAS_WATCH_PING=receiver.url) as watcher:
            wait_until(lambda: receiver.pings)
            node.kill()
            wait_until(lambda: len(receiver.messages) == 2)
            pings = receiver.pings
            failures = watcher.log_text().count("its exit code is 3")
            wait_until(lambda: watcher.log_text().count("its exit code is 3") > failures)
            assert receiver.pings == pings
            node.start()
            wait_until(lambda: receiver.messages[-1]["event"] == "all-clear" and receiver.pings > pings)
            wait_until(lambda: "all clear" in mail.read_text())
    assert [each["event"] for each in receiver.messages[:2]] == ["started", "problem"]
    for text in (mail.read_text(), receiver.messages[1]["text"]):
        assert f"critical [bootstrap-refused]: cannot connect to {node.bootstrap}" in text
        assert "start the broker" in text
    assert "--webhook 2 has failed" in watcher.log_text()
    assert SECRET not in watcher.log_text()


@pytest.mark.extended
def test_a_warning_stops_the_pings_only_until_it_has_arrived(tmp_path):
    with running_node(tmp_path) as node, running_receiver() as receiver:
        receiver.failures = [404] * 1000
        servers = f"{node.bootstrap},127.0.0.1:{free_ports(1)[0]}"  # One dead address of two is a warning.
        options = ("-b", servers, "--interval=100ms", "--hold=0s", "--ignore=disk-*")
        with running_watcher(tmp_path, *options, "--webhook", receiver.url, "--ping", receiver.url):
            wait_until(lambda: len(receiver.failures) <= 998)
            assert receiver.pings == 0
            receiver.failures = []
            wait_until(lambda: receiver.pings > 1)
    assert {each["severity"] for each in receiver.messages[-1]["findings"]} == {"warning"}


@pytest.mark.parametrize(
    ("options", "error"),
    [
        (f"--ping http://127.0.0.1:1/{SECRET}", "--ping needs --watch"),
        (f"--watch --ping 127.0.0.1/{SECRET}", "begins with https://"),
        (f"--watch --webhook http://127.0.0.1:{SECRET}", "begins with https://"),
        (f"--watch --webhook-file http://127.0.0.1:1/{SECRET}", "takes a file"),
        ("--watch --webhook-file /dev/null", "has no URL"),
        ("--watch --ping-file /no/such/file", "No such file"),
        ("--watch --interval 0s", "must be between"),
        ("--watch --notify=", "is empty"),
        ("--ignore My.Group", "group:NAME"),
    ],
)
def test_bad_options(options, error, capsys):
    with pytest.raises(SystemExit, match="2"):
        main(["doctor", "-b", "127.0.0.1:1", *options.split()])
    printed = capsys.readouterr().err
    assert error in printed
    assert SECRET not in printed


@pytest.mark.parametrize(
    "file", ["ops/systemd/barnabas-watch.service", *sorted(each.name for each in ROOT.glob("docker-compose*.yml"))]
)
def test_the_command_of_a_service_sends_and_stops_cleanly(file, tmp_path):
    text = (ROOT / file).read_text()
    variables = {}
    if file.endswith(".yml"):
        service = yaml.safe_load(text)["services"]["watch"]
        assert service["profiles"] == ["watch"]
        words = service["command"]
        variables = dict.fromkeys(service["environment"], "")  # Compose passes unset variables as empty ones.
    else:
        words = re.search(r"ExecStart=(.*) \$OPTIONS", text)[1].split()
    watcher = Watcher(tmp_path)
    with running_receiver() as receiver:
        variables |= {
            "BARNABAS_BOOTSTRAP_SERVER": f"127.0.0.1:{free_ports(1)[0]}",
            "BARNABAS_WATCH_WEBHOOK": receiver.url,
            "no_proxy": "*",
        }
        watcher.spawn(variables, command=[*BARNABAS, *words[1:]])
        try:
            assert wait_until(lambda: receiver.messages)[0]["title"].endswith(
                "has started, and will report any problem that lasts"
            )
        finally:
            assert watcher.stop() == 0
