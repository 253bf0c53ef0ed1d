"""Starts, queries and stops the process of one test node.

The node runs in a separate process for two reasons. First, a blocking client in a test cannot block the node. Second,
this project's packages, with names such as `config`, cannot collide with the user's packages. The test process controls
the node over an inherited socket pair (`channel.py`). When the test process's end of the pair closes for any reason,
the node removes its files and exits.

The node has its own process group, so that Ctrl-C reaches only the tests. But the node stays in the Unix session of the
test process, so that a paused node cannot be left behind. When the test process dies, the kernel regards the node's
process group as orphaned, and resumes the paused node with SIGCONT. The node can then exit.

Forked children of the test process can query, pause and kill the node. But pytest also tears down fixtures in these
children, which must not stop the shared node. So a teardown stops the node only in the process that started it.
"""

from __future__ import annotations

import os
import posix
import shutil
import signal
import socket
import subprocess
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

from . import channel, clock
from .encoding import decode_response, encode_request
from .errors import BrokerError
from .installation import node_command, node_environment
from .messages import Request, Start, Stop
from .timeouts import scale_timeout

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.

COMMAND: Final = "serve-tests"
"""The internal command that starts a test node."""
START_TIMEOUT_S: Final = 60.0
ANSWER_TIMEOUT_S: Final = 30.0
STOP_TIMEOUT_S: Final = 5.0
LOG_TAIL_BYTES: Final = 8000


class NodeProcess:
    """The process of one test node, which can be restarted. `directory` holds the node's data and its log output."""

    def __init__(self, node_id: int, directory: Path) -> None:
        self.id = node_id
        self.directory = directory
        self.is_paused = False
        self.has_stopped = False
        """Whether the node was killed or stopped with its present data, and so has forgotten what clients have read."""
        self._process: subprocess.Popen[bytes] | None = None
        self._channel: socket.socket | None = None
        self._owner = os.getpid()
        """The id of the process that started the node."""
        self._stop_timeout_s = scale_timeout(STOP_TIMEOUT_S)
        self._log: Any = None
        self._command: list[str] = []
        self.deferred: list[Request] = []
        """The requests that the method `tell` could not send because the node was paused or down.

        They are sent when the node runs again.
        """

    @property
    def is_running(self) -> bool:
        if self._process is None or self._channel is None:
            return False
        if os.getpid() == self._owner and self._process.poll() is not None:
            return False
        return channel.is_open(self._channel)  # A killed process closes the channel before it exits.

    @property
    def pid(self) -> int:
        if self._process is None:
            raise BrokerError(f"node {self.id} is not running")
        return self._process.pid

    def launch(self, start: Start) -> None:
        """Starts the node's process without waiting. Call `await_ready` to wait until the node is ready."""
        self._command = self._command or [*node_command(), COMMAND]  # A test may have changed PATH since the start.
        self._end()  # It may have ended by itself.
        self._owner = os.getpid()
        self.directory.mkdir(parents=True, exist_ok=True)
        if self._log is None:
            # It stays readable when the folder is gone.
            self._log = (self.directory / "node.log").open("a+b", buffering=0)
        ours, theirs = socket.socketpair()
        with theirs:
            self._process = subprocess.Popen(
                self._command,
                stdin=theirs.fileno(),
                stdout=self._log,
                stderr=self._log,
                cwd=self.directory,
                env=node_environment(),
                process_group=0,
            )
        self._channel = ours
        self.is_paused = False
        with suppress(OSError):  # `await_ready` reports a node that has already exited.
            ours.sendall(encode_request(start))

    def await_ready(self) -> list[str]:
        """Waits until the node is ready, and returns its client endpoints."""
        endpoints: list[str] = self._outcome(channel.receive, list[str], START_TIMEOUT_S, "start")
        self._send_deferred()
        return endpoints

    def tell(self, request: Request) -> None:
        """Sends a request to the node. If the node is paused or down, the request is sent when it runs again."""
        if self.is_running and not self.is_paused:
            self.ask(request)
        else:
            self.deferred.append(request)

    def _send_deferred(self) -> None:
        requests, self.deferred = self.deferred, []
        for request in requests:
            self.ask(request)

    def ask(self, request: Request, expected: Any = None, timeout_s: float = ANSWER_TIMEOUT_S) -> Any:
        """Sends a request to the node, and returns its response as the expected type. Raises BrokerError."""
        if self.is_paused:
            raise BrokerError(f"node {self.id} is paused, and does not answer")
        asking = partial(channel.ask, request)
        return self._outcome(asking, expected, timeout_s, type(request).__name__)

    def _outcome(
        self,
        exchange: Callable[[socket.socket, float], bytearray],
        expected: Any,
        timeout_s: float,
        what: str,
    ) -> Any:
        if self._channel is None:
            raise BrokerError(f"node {self.id} is not running")
        timeout_s = scale_timeout(timeout_s)
        try:
            answer = exchange(self._channel, clock.monotonic() + timeout_s)
        except TimeoutError:
            # It hangs, and the next test needs a working node.
            self.kill()
            raise BrokerError(f"node {self.id} did not answer in {timeout_s:g} s ({what})\n{self.log_tail()}") from None
        except OSError:
            raise self._gone() from None
        return decode_response(answer, expected)

    def _gone(self) -> BrokerError:
        code = None if self._process is None else self._end()
        how = "has ended" if code is None or code >= 0 else f"was killed by {signal.Signals(-code).name}"
        return BrokerError(f"node {self.id} {how}\n{self.log_tail()}")

    # Pausing and stopping.

    def pause(self) -> None:
        if self.is_paused:
            return  # The kernel reports a stop only once.
        os.kill(self.pid, signal.SIGSTOP)
        # If the tests die now, the kernel resumes the node only if it has actually stopped.
        self._await_stop()
        self.is_paused = True

    def _await_stop(self) -> None:
        """Waits until the process has been paused by a signal, or has exited."""
        assert self._process is not None
        deadline_s = clock.monotonic() + self._stop_timeout_s
        # gevent replaces `os.waitpid` with one that ignores stops, and its loop would take the status during a sleep.
        with suppress(ChildProcessError):  # This process is not its parent, or another thread has reaped it.
            while clock.monotonic() < deadline_s:
                pid, status = posix.waitpid(self.pid, os.WUNTRACED | os.WNOHANG)
                if pid:
                    if not os.WIFSTOPPED(status):
                        # The exit status can be collected only once.
                        self._process.returncode = os.waitstatus_to_exitcode(status)
                    return
                os.sched_yield()

    def resume(self) -> None:
        os.kill(self.pid, signal.SIGCONT)
        self.is_paused = False
        self._send_deferred()

    def kill(self) -> None:
        """Kills the process, and keeps its data."""
        self.has_stopped = True
        if self._channel is not None and self.is_running:
            os.kill(self.pid, signal.SIGKILL)
            channel.wait_for_end(self._channel, clock.monotonic() + self._stop_timeout_s)
        self._end()

    def stop(self) -> None:
        """Stops the node gracefully, and keeps its data."""
        self.has_stopped = True
        self.ask(Stop())
        self._end()

    def remove(self) -> None:
        """Stops the process and removes its data."""
        self.has_stopped = False
        self._end()
        if self._log is not None:
            self._log.close()
            self._log = None
        if os.getpid() == self._owner:
            shutil.rmtree(self.directory, ignore_errors=True)

    def _end(self) -> int | None:
        """Closes the control channel, which makes the node exit, and returns the node's exit code. In a forked child of
        the test process, this method only closes the child's copy of the channel, and returns None."""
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
            return process.wait(self._stop_timeout_s)
        except subprocess.TimeoutExpired:
            process.kill()
            return process.wait()

    # Its log.

    @property
    def log_size(self) -> int:
        return 0 if self._log is None else os.fstat(self._log.fileno()).st_size

    def log_text(self, offset: int = 0) -> str:
        """Returns the node's log output from byte `offset` on. The output has only warnings and errors, unless
        barnabas.log.level is lowered."""
        if self._log is None:
            return ""
        return os.pread(self._log.fileno(), max(self.log_size - offset, 0), offset).decode(errors="replace")

    def log_tail(self) -> str:
        return self.log_text(max(self.log_size - LOG_TAIL_BYTES, 0))
