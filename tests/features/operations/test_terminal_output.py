"""What `barnabas serve` and the tables print on a terminal, and what a command says if no node runs."""

from __future__ import annotations

import os
import pty
import re
import select
import shlex
import signal
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.support.kafka_commands import Commands
from tests.support.launcher import BARNABAS, ROOT
from tests.support.librdkafka import produce
from tests.support.needs import needs_linux, needs_tool
from tests.support.waiting import DEADLINE_S

READY = "Kafka Server started"
LAST_LINE = "shows the whole log."
FREE_PORTS = ("--port", "0", "--override", "console.port=0")


class Terminal:
    """A process whose output goes to a pseudo-terminal."""

    def __init__(self, process: subprocess.Popen, descriptor: int) -> None:
        self.process = process
        self._descriptor = descriptor
        self.text = ""

    def read_until(self, wanted: str | None) -> str:
        """Returns all output so far. With None, it waits for the end."""
        while wanted is None or wanted not in self.text:
            assert select.select([self._descriptor], [], [], DEADLINE_S)[0], self.text
            data = b""
            with suppress(OSError):  # Linux reports the end as EIO.
                data = os.read(self._descriptor, 4096)
            if not data:
                assert wanted is None, self.text
                break
            self.text += data.decode().replace("\r", "")
        return self.text

    def interrupt(self) -> str:
        self.process.send_signal(signal.SIGINT)
        text = self.read_until(None)
        assert self.process.wait(DEADLINE_S) == 0, text
        return text


@contextmanager
def on_terminal(command: Sequence[str | Path]) -> Iterator[Terminal]:
    ours, theirs = pty.openpty()
    with subprocess.Popen(command, cwd=ROOT, stdout=theirs, stderr=theirs, start_new_session=True) as process:
        os.close(theirs)
        try:
            yield Terminal(process, ours)
        finally:
            process.kill()
            os.close(ours)


def serve(data: Path, *arguments: str) -> list[str | Path]:
    return [*BARNABAS, "serve", "--data", data, "--override", "barnabas.disk.reserved.bytes=1048576", *arguments]


def run_suggestions(text: str, prefix: Sequence[str] = ()) -> str:
    """Runs the commands that the text suggests, and returns the output of the last."""
    produce, consume = re.findall(r"^  barnabas (.*)$", text, re.MULTILINE)
    for line in (produce, consume):
        command = [*prefix, *BARNABAS, *shlex.split(line)]
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
        assert done.returncode == 0, done.stderr
    return done.stdout


def needs_namespaces() -> None:
    needs_linux("namespaces are Linux's")
    can_unshare = os.geteuid() == 0 and subprocess.run(["unshare", "-mn", "true"], capture_output=True).returncode == 0
    needs_tool(can_unshare, "root, and leave to make namespaces")


def test_a_plain_start_prints_addresses_suggestions_and_warnings(tmp_path: Path) -> None:
    with on_terminal(serve(tmp_path, *FREE_PORTS, "--override", "no.such.key=1")) as terminal:
        text = terminal.read_until(LAST_LINE)
        assert '"hello"' in run_suggestions(text)
        text = terminal.interrupt()
    assert text.startswith(f"Starting a new cluster in {tmp_path}\n")
    port = re.search(rf"^\[KafkaRaftServer nodeId=1\] {READY}, listening on PLAINTEXT://127.0.0.1:(\d+) ", text, re.M)[
        1
    ]
    assert re.search(rf"Kafka clients +127.0.0.1:{port}\n +Console +http://127.0.0.1:\d+\n", text)
    assert re.search(r" WARNING .*no\.such\.key", text)
    assert " INFO " not in text
    assert text.endswith(f"exit without waiting.\nStopped. The data stays in {tmp_path}\n")


@pytest.mark.extended
def test_a_groups_tables_fit_a_terminal_and_the_list_has_the_lag(own_node):
    node = own_node  # On a shared one, `top` would fill the screen with the topics of other tests.
    group, topic, run = "terminal.billing-invoice-writer", "terminal.orders.payment-events", Commands(node.bootstrap)
    run.text(f"topic create {topic} -p 1")
    produce(node.bootstrap, topic, [b"x"] * 7)
    run.text(f"group seek {group} -t {topic} --to start -y")

    def show(line):
        with on_terminal(["env", "COLUMNS=80", "TERM=xterm", *BARNABAS, *line.split(), "-b", node.bootstrap]) as shown:
            text = re.sub(r"\x1b\[[?\d;]*[a-zA-Z]", "", shown.read_until(None).replace("\x1b[H", "\n"))
        assert max(len(each) for each in text.splitlines() if not each.startswith(f"{group} will ")) <= 80, text
        return text

    assert re.search(rf"^{group} +Empty .*\b7\b", show(f"group list {group}"), re.M)
    assert re.search(rf"^{topic} +0 +0 .*\b7\b", show(f"group describe {group}"), re.M)
    assert {group, topic} <= {*show(f"group seek {group} --to end --dry-run").split()}
    assert {group, topic} <= {*show("top -n 1").split()}
    assert run.rows(f"group list {group}")[0]["lag"] == 7


@pytest.mark.extended
def test_the_default_address_from_a_missing_node_to_a_second_start(tmp_path: Path) -> None:
    needs_namespaces()
    isolated = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    with on_terminal([*isolated, "sh", "-c", "echo up && exec sleep 1000"]) as holder:
        holder.read_until("up")
        inside = ["nsenter", f"--net=/proc/{holder.process.pid}/ns/net"]
        with on_terminal([*inside, *BARNABAS, "doctor"]) as doctor:
            assert "    barnabas serve" in doctor.read_until(None)
        with on_terminal([*inside, *BARNABAS, "schema", "list"]) as schemas:
            assert "start it with `barnabas serve`" in schemas.read_until(None)
        (file := tmp_path / "client.properties").write_text("client.id=of-another-cluster")
        with on_terminal([*inside, *BARNABAS, "topic", "list", "--command-config", file]) as configured:
            assert "barnabas serve" not in configured.read_until("\n")
        with on_terminal([*inside, *BARNABAS, "topic", "list"]) as early:
            assert "start a node with `barnabas serve`" in early.read_until("\n")
            assert "trying again" in early.text
        for beginning in ("Starting a new cluster", "Starting with the data"):
            with on_terminal([*inside, *serve(tmp_path / "data")]) as terminal:
                assert "  barnabas produce greetings hello\n" in terminal.read_until(LAST_LINE)
                assert '"hello"' in run_suggestions(terminal.text, inside)
                text = terminal.interrupt()
            assert text.startswith(beginning)
            assert " INFO " not in text


@pytest.mark.extended
@pytest.mark.parametrize(
    "container",
    [
        pytest.param(["--pid", "--fork", "--kill-child", "setsid"], id="process 1"),
        pytest.param(
            ["--mount", "sh", "-c", 'mount --bind "$(readlink /proc/$$/fd/1)" /dev/console && exec "$@"', "sh"],
            id="console",
        ),
    ],
)
def test_the_terminal_of_a_container_gets_the_whole_log(tmp_path: Path, container: list[str]) -> None:
    needs_namespaces()
    needs_tool(Path("/dev/console").exists() or "--pid" in container, "/dev/console")
    with on_terminal(["unshare", *container, *serve(tmp_path, *FREE_PORTS)]) as terminal:
        text = terminal.read_until(READY)
    assert "the console is at" in text
    assert "Starting" not in text
