"""Nodes under one parent process: restarts and shutdown."""

from __future__ import annotations

import io
import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from broker.environment import logs
from broker.process import processes
from broker.process.processes import (
    LONGEST_PAUSE_S,
    STEADY_S,
    NodeProcess,
    ProcessGroup,
    RestartPolicy,
    SupervisorOutput,
)
from broker.process.stop_signals import SAME_REQUEST_S
from commands.main import main
from common.exits import FAILED, OK, UNUSABLE
from config.node_config import NodeConfig
from config.properties import load_node_config
from storage.checkpoints import decode_meta_properties
from tests.support.formatted import begins_with_voters

pytestmark = pytest.mark.extended

CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"


class Ended(NodeProcess):
    """A process that has exited."""

    def __init__(self, code: int, *, ran_s: float = 0.0, has_served: bool = True) -> None:
        super().__init__(1, [])
        self.has_served = has_served
        self.started_s = time.monotonic() - ran_s
        self._code = code

    @property
    def code(self) -> int:
        return self._code


class Script(NodeProcess):
    """A program in place of a node."""

    def __init__(self, node_id: int, program: str, stopped: list[int]) -> None:
        super().__init__(node_id, [])
        self._program = program
        self._stopped = stopped

    def start(self) -> None:
        self.started_s = time.monotonic()
        self._process = subprocess.Popen([sys.executable, "-c", self._program], stdout=subprocess.PIPE, text=True)
        assert self._process.stdout is not None
        assert self._process.stdout.readline()

    def send(self, number: signal.Signals) -> None:
        if number is signal.SIGTERM:
            self._stopped.append(self.id)
        super().send(number)


SLEEPS = "print(1, flush=True); import time; time.sleep(600)"
SLOW_TO_STOP = f"""
import signal, sys, time
signal.signal(signal.SIGTERM, lambda *_: (time.sleep(0.5), sys.exit(7)))
{SLEEPS}"""
IGNORES = f"import signal; signal.signal(signal.SIGTERM, signal.SIG_IGN); {SLEEPS}"


def test_a_node_that_keeps_dying_is_started_again_less_and_less_often(capsys: pytest.CaptureFixture[str]) -> None:
    restarts = RestartPolicy(SupervisorOutput())
    pauses = [restarts.on_end(Ended(-9)) for _ in range(10)]
    assert pauses == [0.0, 0.5, 1.0, 2.0, 4.0, 8.0, 16.0, 30.0, 30.0, LONGEST_PAUSE_S]
    assert restarts.on_end(Ended(-9, ran_s=STEADY_S)) == 0.0
    assert restarts.on_end(Ended(1)) == 0.5
    told = capsys.readouterr().out.splitlines()
    assert told[0] == "node 1  was killed by SIGKILL; it is restarted at once"
    assert told[-1] == "node 1  has ended with 1; it is restarted in 0.5 s"
    assert restarts.code is None


@pytest.mark.parametrize(("code", "exit_code"), [(0, FAILED), (1, 1), (2, UNUSABLE)])
def test_a_node_that_ends_before_it_ever_served_stops_all(code: int, exit_code: int) -> None:
    restarts = RestartPolicy(SupervisorOutput())
    given_up: list[bool] = []
    restarts.give_up = lambda: given_up.append(True)
    assert restarts.on_end(Ended(code, has_served=False)) is None
    assert (restarts.code, given_up) == (exit_code, [True])
    assert restarts.on_end(Ended(-9, has_served=False)) is not None, "it was killed: that says nothing of its start"


@pytest.mark.parametrize("by_flag", [True, False])
def test_with_json_logs_no_line_is_plain_text(
    by_flag: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def run_group(group: ProcessGroup) -> int:
        assert group._on_end(Ended(-9)) == 0.0
        monkeypatch.setattr(Ended, "start", fail)
        group._start(Ended(0), set())
        return OK

    def fail(node: NodeProcess) -> None:
        raise BlockingIOError(11, "no room")

    monkeypatch.setattr(ProcessGroup, "run", run_group)
    monkeypatch.setattr(signal, "signal", lambda number, handler: None)
    form = ("--log-format", "json") if by_flag else ("--override", "barnabas.log.format=json")
    assert run("serve", "--no-environment", "--data", tmp_path / "data", "--processes", "2", *form) == OK
    first, killed, not_started = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert first["message"].startswith("2 nodes: PLAINTEXT://127.0.0.1:9092, ")
    assert (first["level"], killed["level"]) == ("INFO", "WARNING")
    assert (killed["node"], killed["message"]) == (1, "was killed by SIGKILL; it is restarted at once")
    assert not_started["node"] == 1
    assert "no room" in not_started["message"]


def test_nodes_that_others_depend_on_are_stopped_last() -> None:
    stopped: list[int] = []
    first, *others = [Script(node_id, SLEEPS, stopped) for node_id in (1, 2, 3)]
    group = ProcessGroup([first, *others], lambda _: None, last=[first])
    threading.Timer(1.0, group.ask_to_stop).start()
    assert group.run() == OK
    assert stopped[-1] == 1
    assert sorted(stopped) == [1, 2, 3]


def test_a_later_signal_does_not_wait(capsys: pytest.CaptureFixture[str]) -> None:
    stopped: list[int] = []
    nodes = [Script(1, IGNORES, stopped), Script(2, IGNORES, stopped)]
    group = ProcessGroup(nodes, lambda _: None, last=nodes[:1])
    threading.Timer(1.0, group.ask_to_stop).start()
    threading.Timer(1.1 + SAME_REQUEST_S, group.ask_to_stop).start()
    assert group.run() == FAILED, "as for a node by itself"
    assert stopped[0] == 2
    assert capsys.readouterr().out.count("the next start recovers their logs") == 1


def test_two_simultaneous_signals_count_as_one() -> None:
    stopped: list[int] = []
    group = ProcessGroup([Script(1, SLOW_TO_STOP, stopped)], lambda _: None)
    for _ in range(2):
        threading.Timer(1.0, group.ask_to_stop).start()
    assert group.run() == 7


def test_a_failed_start_is_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    class Late(Script):
        tries = 0

        def start(self) -> None:
            self.tries += 1
            if self.tries == 1:
                raise BlockingIOError(11, "Resource temporarily unavailable")
            super().start()

    monkeypatch.setattr(processes, "LONGEST_PAUSE_S", 0.0)
    node = Late(1, "print(1, flush=True)", [])
    assert ProcessGroup([node], lambda _: None).run() == FAILED
    assert node.tries == 2


def test_giving_up_twice_still_waits() -> None:
    stopped: list[int] = []
    group = ProcessGroup([Script(1, SLEEPS, stopped)], lambda _: None)
    for _ in range(2):
        threading.Timer(0.5, group.give_up).start()
    assert group.run() == OK
    assert stopped == [1]


def test_a_group_of_which_nobody_is_left_ends() -> None:
    ended: list[int] = []
    node = Script(1, "print(1, flush=True)", [])
    assert ProcessGroup([node], lambda process: ended.append(process.id)).run() == FAILED
    assert ended == [1]


def test_the_output_of_a_node_is_prefixed_with_its_number(capfd: pytest.CaptureFixture[str]) -> None:
    node = NodeProcess(7, [])
    node._show(io.StringIO('a line\n{"level": "info"}\nKafka Server started\n'))
    assert capfd.readouterr().out == 'node 7  a line\n{"node": 7, "level": "info"}\nnode 7  Kafka Server started\n'
    assert node.has_served


def test_nodes_start_beside_the_users_own_modules(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    for name in ("config.py", "protocol.py", "storage/__init__.py", "signal.py"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text("DEBUG = True\n")
    site = tmp_path / "site"
    site.mkdir()
    (site / "broker.py").write_text("")
    (site / "sitecustomize.py").write_text("import broker\n")
    monkeypatch.chdir(tmp_path)
    for environ in ({}, {"PYTHONPATH": str(site)}, {"PYTHONSAFEPATH": "1"}):
        node = NodeProcess(7, ["version"], {**os.environ, **environ})
        node.start()
        node.wait()
        assert node.code == 0 and capfd.readouterr().out.startswith("node 7  barnabas "), environ


def run(*arguments: str | Path) -> int:
    return main([*map(str, arguments)])


def properties(directory: Path, voters: str) -> Path:
    file = directory / "server.properties"
    file.write_text(
        "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n"
        f"listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\nlog.dirs={directory}/data\n"
        f"controller.quorum.bootstrap.servers={voters}\n"
    )
    return file


def test_formatting_for_several_nodes(tmp_path: Path) -> None:
    file = properties(tmp_path, "localhost:9093,other:9093")
    voters = "1@localhost:9093:AAAAAAAAAAAAAAAAAAAAAQ,2@other:9093:AAAAAAAAAAAAAAAAAAAAAg"
    format_all: Sequence[str | Path] = ("format", "-t", CLUSTER_ID, "-c", file, "--processes", "3")
    assert run(*format_all) == FAILED, "the first is a controller, and has to be told who votes"
    assert run(*format_all, "--initial-controllers", voters) == OK
    for node_id in (1, 1001, 2001):
        folder = tmp_path / "data" / f"node{node_id}"
        found = decode_meta_properties((folder / "meta.properties").read_bytes())
        assert (found.cluster_id, found.node_id) == (CLUSTER_ID, node_id)
        assert begins_with_voters(folder) == (node_id == 1)


def test_a_pipe_cannot_be_read_by_several(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    os.mkfifo(tmp_path / "pipe")
    assert run("serve", tmp_path / "pipe", "--processes", "2") == UNUSABLE
    assert "needs a file" in capsys.readouterr().err


def test_nodes_of_a_larger_quorum_have_to_be_formatted(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = properties(tmp_path, "localhost:9093,other:9093")
    assert run("serve", file, "--no-environment", "--processes", "2") == FAILED
    assert "barnabas format --processes 2" in capsys.readouterr().err
    assert not (tmp_path / "data").exists()


def test_several_nodes_at_a_port_find_their_controller(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[Sequence[str]] = []

    class Recorder(NodeProcess):
        def __init__(self, node_id: int, arguments: Sequence[str], environ: Mapping[str, str] | None = None) -> None:
            super().__init__(node_id, arguments, environ)
            told.append(arguments)

    monkeypatch.setattr(processes, "NodeProcess", Recorder)
    monkeypatch.setattr(processes.ProcessGroup, "run", lambda group: OK)
    monkeypatch.setattr(processes.ProcessGroup, "handle_signals", lambda group: None)
    assert run("serve", "--no-environment", "--data", tmp_path, "--port", "9192", "--processes", "2") == OK
    for number, arguments in enumerate(told):
        given = [argument.partition("=")[::2] for argument in arguments]
        overrides, derived = ([value for name, value in given if name == kind] for kind in ("--override", "--derived"))
        config = load_node_config(overrides=overrides, derived=derived).config
        assert [endpoint.port for endpoint in config.broker_listeners] == [9192 + 10 * number]
        assert [str(server) for server in config.controller_quorum_bootstrap_servers] == ["127.0.0.1:9193"]
    assert len(told) == 2


def test_a_configuration_that_cannot_be_used(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert run("serve", properties(tmp_path, "localhost:9093"), "--processes", "0") == UNUSABLE
    assert "--processes 0: must be from 1" in capsys.readouterr().err
    assert run("serve", "--override", "num.partitions=0", "--processes", "2") == UNUSABLE
    assert run("serve", "--log-level", "loud", "--processes", "2") == UNUSABLE
    assert "log level loud" in capsys.readouterr().err


def test_the_cluster_is_that_of_any_node_or_a_new_one(tmp_path: Path) -> None:
    file = properties(tmp_path, "localhost:9093")

    def found(given: str | None) -> str | None:
        def load(derived: Sequence[str]) -> NodeConfig:
            return load_node_config(file, None, derived=derived).config

        configs = [config for config, _ in processes.process_configs(load, 2)]
        return processes._cluster_of(configs, given)

    assert len(found(None) or "") == 22
    assert found("x" * 22) == "x" * 22
    assert run("format", "-t", CLUSTER_ID, "-c", file, "--processes", "1", "--standalone") == OK
    assert found(None) == CLUSTER_ID


def test_data_of_one_node_is_not_ignored_by_several(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ProcessGroup, "run", lambda group: OK)
    monkeypatch.setattr(signal, "signal", lambda number, handler: None)
    monkeypatch.setattr(logs, "configure", lambda levels, as_json: None)
    file, data = properties(tmp_path, "localhost:9093"), tmp_path / "data"
    assert run("format", "-t", CLUSTER_ID, "-c", file, "--standalone") == OK
    assert run("serve", file, "--no-environment", "--processes", "2") == FAILED
    told = capsys.readouterr().err
    assert f"{data} holds the data of a node that ran without --processes" in told
    assert run("format", "-t", CLUSTER_ID, "-c", file, "--standalone", "--processes", "2") == FAILED
    assert not (data / "node1").exists()
    [move] = [line for line in told.splitlines() if line.startswith("  mv ")]
    subprocess.run(["sh", "-c", move], check=True)
    assert "version=1" in (data / "node1" / "meta.properties").read_text()
    assert run("serve", file, "--no-environment", "--processes", "2") == OK


def test_data_of_several_nodes_is_not_ignored_by_one(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(logs, "configure", lambda levels, as_json: None)
    for voters in ("localhost:9093", "localhost:9093,127.0.0.1:1"):
        file = properties(tmp_path, voters)
        run("format", "-t", CLUSTER_ID, "-c", file, "--standalone", "--processes", "3")
        capsys.readouterr()
        format_one: Sequence[str | Path] = ("format", "-t", CLUSTER_ID, "-c", file, "--standalone")
        for arguments in (("serve", "--no-environment", file), format_one):
            assert run(*arguments) == FAILED
            assert "start with `--processes 3`" in capsys.readouterr().err
    assert not (tmp_path / "data" / "meta.properties").exists()
