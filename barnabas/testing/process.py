"""The process of one node that serves tests: how it starts, is asked, and ends.

It is a process of its own, so that clients that block work, and so that packages of this project, which have names
such as `config`, never meet those of the user. It is told everything over a pair of sockets of which it has inherited
one end (`channel.py`). When the other end closes, by whatever death, it removes its files and ends.

It is in a process group of its own, since Ctrl-C in a terminal is for the tests, but in their session: where they
die while it is paused, the kernel lets it go on, and it notices.

Processes that the tests have forked ask, pause and kill the same node. Its end is the business of the one that has
started it: fixtures also end in a child.
"""

from __future__ import annotations

import os
import shutil
import signal
import site
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

import barnabas
from barnabas.node_messages import Failure, Request, Response, Start, Stop, framed
from barnabas.testing import channel
from barnabas.testing.errors import BrokerError

__tracebackhide__ = True  # pytest shows the line of the test, and not how this works.

ENTRY: Final = Path(barnabas.__file__).with_name("__main__.py")
COMMAND: Final = "serve-tests"
"""The internal command that starts the compaction process."""
START_TIMEOUT_S: Final = 60.0
ANSWER_TIMEOUT_S: Final = 30.0
STOP_TIMEOUT_S: Final = 5.0
LOG_TAIL_BYTES: Final = 8000
_FOREIGN: Final = ("COV_CORE_", "COVERAGE_PROCESS_", "PYTHONWARNINGS", "PYTHONASYNCIODEBUG", "PYTHONPATH")
"""Variables of the tests that would slow the node down, or have it stumble over warnings or the user's modules."""


class NodeProcess:
    """One node, with `directory` for its data and its log. It may be started again after it has ended."""

    def __init__(self, node_id: int, directory: Path) -> None:
        self.id = node_id
        self.directory = directory
        self.is_paused = False
        self._process: subprocess.Popen[bytes] | None = None
        self._channel: socket.socket | None = None
        self._owner = os.getpid()
        """The process that has started the node."""
        self._log: Any = None

    @property
    def is_running(self) -> bool:
        if self._process is None or self._channel is None:
            return False
        if os.getpid() == self._owner and self._process.poll() is not None:
            return False
        return channel.is_open(self._channel)  # A process that is being killed closes it first, and ends later.

    @property
    def pid(self) -> int:
        if self._process is None:
            raise BrokerError(f"node {self.id} is not running")
        return self._process.pid

    def launch(self, start: Start) -> None:
        """Starts the process. `await_ready` says when it serves."""
        self._end()  # It may have ended by itself.
        self._owner = os.getpid()
        self.directory.mkdir(parents=True, exist_ok=True)
        if self._log is None:
            # It stays readable when the folder is gone.
            self._log = (self.directory / "node.log").open("a+b", buffering=0)
        ours, theirs = socket.socketpair()
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-P", str(ENTRY), COMMAND],
                stdin=theirs.fileno(),
                stdout=self._log,
                stderr=self._log,
                cwd=self.directory,
                env=_environment(),
                process_group=0,
            )
        self._channel = ours
        self.is_paused = False
        with suppress(OSError):  # A node that is gone already shows in `await_ready`.
            ours.sendall(framed(start))

    def await_ready(self) -> list[str]:
        """Returns where clients find the node, once it serves."""
        endpoints: list[str] = self._outcome(channel.receive, list[str], START_TIMEOUT_S, "start")
        return endpoints

    def ask(self, request: Request, expected: Any = None, timeout_s: float = ANSWER_TIMEOUT_S) -> Any:
        """Returns the node's answer, which is of the expected type. Raises BrokerError."""
        if self.is_paused:
            raise BrokerError(f"node {self.id} is paused, and does not answer")
        asking = partial(channel.ask, request)
        return self._outcome(asking, expected, timeout_s, type(request).__name__)

    def _outcome(
        self,
        exchange: Callable[[socket.socket, float], Response | Failure],
        expected: Any,
        timeout_s: float,
        what: str,
    ) -> Any:
        if self._channel is None:
            raise BrokerError(f"node {self.id} is not running")
        try:
            answer = exchange(self._channel, time.monotonic() + timeout_s)
        except TimeoutError:
            # It hangs, and the next test is to have one that does not.
            self.kill()
            raise BrokerError(f"node {self.id} did not answer in {timeout_s:g} s ({what})\n{self.log_tail()}") from None
        except OSError:
            raise self._gone() from None
        if isinstance(answer, Failure):
            raise BrokerError(answer.message)
        return msgspec.msgpack.decode(answer.result, type=expected)

    def _gone(self) -> BrokerError:
        code = None if self._process is None else self._end()
        how = "has ended" if code is None or code >= 0 else f"was killed by {signal.Signals(-code).name}"
        return BrokerError(f"node {self.id} {how}\n{self.log_tail()}")

    # The end.

    def pause(self) -> None:
        os.kill(self.pid, signal.SIGSTOP)
        # The kernel wakes only what has really stopped, should the tests die now.
        self._await_stop()
        self.is_paused = True

    def _await_stop(self) -> None:
        """Waits until the process has stopped or ended."""
        assert self._process is not None
        with suppress(ChildProcessError):  # This process has not started it, or another thread has seen its end.
            _, status = os.waitpid(self.pid, os.WUNTRACED)
            if not os.WIFSTOPPED(status):
                self._process.returncode = os.waitstatus_to_exitcode(status)  # Nobody else is told any more.

    def resume(self) -> None:
        os.kill(self.pid, signal.SIGCONT)
        self.is_paused = False

    def kill(self) -> None:
        """Ends the process at once, as a power cut would. Its data stays."""
        if self._channel is not None and self.is_running:
            os.kill(self.pid, signal.SIGKILL)
            channel.wait_for_end(self._channel, time.monotonic() + STOP_TIMEOUT_S)
        self._end()

    def stop(self) -> None:
        """Stops the node in good order. Its data stays."""
        self.ask(Stop())
        self._end()

    def remove(self) -> None:
        """Ends the process, and removes all that it has written."""
        self._end()
        if self._log is not None:
            self._log.close()
            self._log = None
        if os.getpid() == self._owner:
            shutil.rmtree(self.directory, ignore_errors=True)

    def _end(self) -> int | None:
        """Closes the channel, which is what ends the process, and waits for that.

        In a process that has not started the node, only the copies are given up."""
        ours, self._channel = self._channel, None
        process, self._process = self._process, None
        if ours is not None:
            if os.getpid() == self._owner:
                with suppress(OSError):
                    ours.shutdown(socket.SHUT_RDWR)  # Children may have copies, which would keep it open.
            ours.close()
        if process is None or os.getpid() != self._owner:
            return None
        process.send_signal(signal.SIGCONT)  # It may be paused.
        try:
            return process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            return process.wait()

    # Its log.

    @property
    def log_size(self) -> int:
        return 0 if self._log is None else os.fstat(self._log.fileno()).st_size

    def log_text(self, offset: int = 0) -> str:
        """Returns what the node has said since its log had `offset` bytes. That is warnings and errors, unless the
        configuration asks for more (barnabas.log.level)."""
        if self._log is None:
            return ""
        return os.pread(self._log.fileno(), max(self.log_size - offset, 0), offset).decode(errors="replace")

    def log_tail(self) -> str:
        return self.log_text(max(self.log_size - LOG_TAIL_BYTES, 0))


def _environment() -> dict[str, str]:
    """Returns the variables for a node, which looks for modules only where ours lie."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith(_FOREIGN)}
    needed = {str(Path(package.__file__).parents[1]) for package in (barnabas, msgspec) if package.__file__}
    path = sorted(needed - {*site.getsitepackages(), site.getusersitepackages()})
    return {**environment, "PYTHONPATH": os.pathsep.join(path)} if path else environment
