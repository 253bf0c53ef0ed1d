"""A single-node cluster for tests.

Forked processes (pytest-forked, `multiprocessing` with `fork`) share the broker of their parent. When the test process
ends or is killed, the broker exits and removes its temporary files. Without cached bytecode (`PYTHONDONTWRITEBYTECODE`)
the broker starts much more slowly.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from os import PathLike
from types import TracebackType
from typing import Self

from .arguments import check_arguments, node_settings
from .errors import BrokerError
from .helpers import Helpers
from .members import Member, Members
from .messages import ClearFaults, Reset

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.


class Broker(Helpers):
    """A broker in a process of its own, on a free port of 127.0.0.1, with its files in a temporary folder.

        with Broker() as broker: ...
        async with Broker({"num.partitions": "3"}) as broker: ...

    It exits with the process that started it, even if that process is killed.
    """

    @check_arguments
    def __init__(
        self, config: Mapping[str, str] | None = None, *, apply: str | PathLike[str] | None = None, secure: bool = False
    ) -> None:
        """Configures a broker without starting it. `config` takes the same keys as a `server.properties` file. `apply`
        is a file in the format of `barnabas apply`. The file is applied after the start and after each reset. With
        `secure`, clients need TLS, a password and ACLs, which the method `client` provides.
        """
        super().__init__(secure)
        self._config = node_settings(config, apply)
        self._cluster: Members | None = None
        self._was_ended = False
        self._keeps_address = False
        """Whether `stop` keeps the broker's ports reserved.

        The broker's address then stays valid for session-scoped fixtures that have stored it.
        """

    def start(self) -> Self:
        """Starts the broker, or restarts it after `kill`, and returns it once it is ready."""
        if self._cluster is None:
            self._cluster = Members(1, self._config, is_secure=self._is_secure)
        if not self._member.process.is_running:
            try:
                self._cluster.start(1)
            except BaseException:
                self.stop()
                raise
        return self

    def stop(self) -> None:
        """Stops the broker and removes its data."""
        self._keep_hits()
        if self._keeps_address and self._cluster is not None and self._cluster.is_own:
            self.kill()
            self._member.process.deferred.clear()
            self._member.process.remove()
            return
        cluster, self._cluster = self._cluster, None
        if cluster is not None:
            cluster.close()

    def kill(self) -> None:
        """Kills the broker, as a crash would. `start` restarts it with its data, on the same port."""
        self._was_ended = True
        self._member.process.kill()

    def pause(self) -> None:
        """Freezes the broker: it neither responds nor closes connections."""
        self._member.process.pause()

    def resume(self) -> None:
        """Resumes a paused broker."""
        self._member.process.resume()

    def reset(self) -> None:
        """Removes all topics, groups, transactions and faults. Starts the broker if it is not running.

        If the broker was created with `apply=FILE`, that file is applied again.
        """
        self._keep_hits()
        self._faults.clear()
        if self._cluster is None:
            self._was_ended = False
            self.start()
            return
        process = self._member.process
        process.deferred.clear()
        # A paused broker would serve the requests that wait in its sockets during or after the reset.
        if process.is_running and not (self._was_ended or process.is_paused):
            try:
                process.resume()  # A forked test may have paused it.
                process.ask(Reset())
            except BrokerError:
                if process.is_running:
                    raise
            else:
                return
        process.kill()  # In a forked test, nothing else would end it.
        # Its files may hold changed settings that a reset would mistake for the initial ones.
        process.remove()
        self._was_ended = False
        self.start()

    def _end_test(self) -> None:
        """Makes the broker usable again after a test. If the broker is running, this just removes the injected faults.
        If it is down or paused, this resets it.

        The next test starts with a reset anyway, but that is too late. Module- and session-scoped fixtures may use the
        broker between the tests.
        """
        with suppress(BrokerError, OSError):  # The next reset tries again, and reports it.
            if self._running:
                self._member.process.ask(ClearFaults(ends_test=True))
            else:
                self.reset()

    @property
    def bootstrap_servers(self) -> str:
        """The broker's address, as `127.0.0.1:PORT`.

        The address stays the same until `stop`. With the `kafka` fixture, it stays the same for the whole session.
        """
        return self._member.endpoints[0]

    @property
    def pid(self) -> int:
        return self._member.process.pid

    @property
    def _member(self) -> Member:
        if self._cluster is None:
            raise BrokerError("the broker has not been started")
        return self._cluster.by_id[1]

    @property
    def _all_members(self) -> list[Member]:
        return [] if self._cluster is None else [self._member]

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()

    async def __aenter__(self) -> Self:
        return await asyncio.to_thread(self.start)

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await asyncio.to_thread(self.stop)
