"""An event loop in virtual time, shared by all machines of a simulation: when nothing is ready, the clock jumps to the
next timer.

All code runs in a `Life`: one run of a process on one machine, carried by the context that asyncio passes from callback
to callback. A life has its own drifting clock, which its timers follow. When a life ends, none of its callbacks runs
again: this simulates `kill -9` between any two callbacks.

Order is decided by virtual time and then by the order of the calls, so a run depends on its seed only.
"""

from __future__ import annotations

import asyncio
import gc
import heapq
import sys
from asyncio import base_events, events
from collections import deque
from collections.abc import Callable, Coroutine
from contextvars import Context, ContextVar, copy_context
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from tests.faults.simulation.network import Network


WALL_START_MS = 1_790_000_000_000
RESOLUTION_S = 1e-6
BURIALS_MAX = 100


class Life:
    """One run of a process. `rate`: how fast its clock goes; `skew_ms`: how far its wall clock is off."""

    def __init__(self, name: str, host: str, rate: float = 1.0, skew_ms: int = 0) -> None:
        self.name = name
        self.host = host
        self.rate = rate
        self.skew_ms = skew_ms
        self.is_dead = False
        self.lingers = True
        """Whether sent data still arrives after the connection is abandoned. False for clients that commit offsets
        outside transactions: a delayed commit overwrites a later one, in Kafka too."""
        self.tasks: list[asyncio.Task[Any]] = []
        self._prune_at = 64

    def keep(self, task: asyncio.Task[Any]) -> None:
        """Holds a reference until the end, so that the garbage collector does not run a dead process's
        remaining code."""
        self.tasks.append(task)
        if len(self.tasks) > self._prune_at:
            self.tasks = [each for each in self.tasks if not each.done()]
            self._prune_at = 2 * len(self.tasks) + 64


LIFE: ContextVar[Life | None] = ContextVar("life", default=None)


def life_context(life: Life | None) -> Context:
    context = copy_context()
    context.run(LIFE.set, life)
    return context


class _Handle(asyncio.TimerHandle):
    """TimerHandle for both kinds: `call_soon` needs the life as well. There are many of these, so they have and do as
    little as the loop needs."""

    __slots__ = ("life",)

    def __init__(
        self, when: float, callback: Any, args: tuple[Any, ...], loop: VirtualLoop, context: Context | None, life: Any
    ) -> None:
        self._when = when
        self._callback = callback
        self._args = args
        self._loop = loop
        self._context = copy_context() if context is None else context
        self._cancelled = False
        self.life = life

    def cancel(self) -> None:
        self._cancelled = True
        self._callback = self._args = None  # type: ignore[assignment]

    def fail(self, error: BaseException) -> None:
        message = f"{getattr(self._callback, '__qualname__', self._callback)} failed"
        self._loop.call_exception_handler({"message": message, "exception": error})


class _Numbered:
    """Hashed by a number that it gets when it is first asked for its hash, so that the order of a set is the same in
    every run."""

    _number = 0
    _loop: VirtualLoop

    def __hash__(self) -> int:
        if not self._number:
            self._number = self._loop.next_number()
        return self._number


class _Task(_Numbered, asyncio.Task[Any]):
    pass


class _Future(_Numbered, asyncio.Future[Any]):
    pass


class StuckError(Exception):
    """All tasks wait and no timer is set, or the run has taken far too many steps."""


class VirtualLoop(base_events.BaseEventLoop):
    def __init__(self) -> None:
        super().__init__()
        self.now = 1000.0
        """True time, in seconds."""
        self.steps = 0
        self.current: Life | None = None
        self.steps_max = sys.maxsize
        self._order = 0
        self._numbers = 0
        self._soon: deque[_Handle] = deque()
        self._timers: list[tuple[float, int, _Handle]] = []
        """When, and the number of the call, which decides between two at the same moment."""
        self.lives: list[Life] = []
        self.network: Network | None = None
        self._nobody = life_context(None)

    # Time.

    def time(self) -> float:
        life = LIFE.get()
        return self.now if life is None else self.now * life.rate

    def call_at(  # type: ignore[override]
        self, when: float, callback: Any, *args: Any, context: Context | None = None
    ) -> asyncio.TimerHandle:
        caller = LIFE.get()
        life = caller if context is None else context.get(LIFE)
        true = when if caller is None else when / caller.rate
        # Slightly late, as in real loops: a callback that reads the clock must find that its time has come.
        return self._push(max(true, self.now) + RESOLUTION_S, life, callback, args, context)

    def call_later(  # type: ignore[override]
        self, delay: float, callback: Any, *args: Any, context: Context | None = None
    ) -> asyncio.TimerHandle:
        caller = LIFE.get()
        life = caller if context is None else context.get(LIFE)
        true = self.now + delay if caller is None else self.now + delay / caller.rate
        return self._push((true if delay > 0 else self.now) + RESOLUTION_S, life, callback, args, context)

    def at(self, when: float, callback: Callable[[], None]) -> asyncio.TimerHandle:
        """Schedules one of the world's own events, in true time and outside any life."""
        return self._push(max(when, self.now), None, callback, (), self._nobody)

    def _push(
        self, when: float, life: Life | None, callback: Any, args: tuple[Any, ...], context: Context | None
    ) -> _Handle:
        handle = _Handle(when, callback, args, self, context, life)
        self._order += 1
        heapq.heappush(self._timers, (when, self._order, handle))
        return handle

    def call_soon(  # type: ignore[override]
        self, callback: Any, *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        life = LIFE.get() if context is None else context.get(LIFE)
        handle = _Handle(self.now, callback, args, self, context, life)
        self._soon.append(handle)
        return handle

    call_soon_threadsafe = call_soon

    # Tasks.

    def create_task(
        self, coro: Any, *, name: object = None, context: Context | None = None, eager_start: bool | None = None
    ) -> asyncio.Task[Any]:
        assert not eager_start
        task = _Task(coro, loop=self, name="" if name is None else str(name), context=context)
        life = LIFE.get() if context is None else context.get(LIFE)
        if life is not None:
            life.keep(task)
        return task

    def create_future(self) -> asyncio.Future[Any]:
        return _Future(loop=self)

    def next_number(self) -> int:
        self._numbers += 1
        return self._numbers

    def live[T](self, life: Life, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Starts something that belongs to the life."""
        if life not in self.lives:
            self.lives.append(life)
        return self.create_task(coroutine, context=life_context(life))

    # Running.

    def _run_once(self) -> None:
        """Runs callbacks until the loop is stopped."""
        ready = self._soon
        while not self._stopping:  # type: ignore[attr-defined]
            if not ready:
                self._advance()
            handle = ready.popleft()
            life = handle.life
            if handle._cancelled or (life is not None and life.is_dead):
                continue
            self.steps += 1
            if self.steps > self.steps_max:
                raise StuckError(f"more than {self.steps_max} callbacks")
            self.current = life
            try:
                handle._context.run(handle._callback, *handle._args)
            except SystemExit, KeyboardInterrupt:
                raise
            except BaseException as error:
                handle.fail(error)
        self.current = None

    def _advance(self) -> None:
        timers = self._timers
        while timers:
            when, _, handle = heapq.heappop(timers)
            if not handle._cancelled and (handle.life is None or not handle.life.is_dead):
                if when > self.now:
                    self.now = when
                self._soon.append(handle)
                return
        raise StuckError("everything waits, and for nothing")

    def end(self) -> None:
        """Closes all remaining tasks without letting them run.

        Closed coroutines still run their `finally` blocks. They find a running loop, so any task that they start goes
        through `create_task` and is closed too.
        """
        for life in self.lives:
            life.is_dead = True
        self._soon.clear()
        self._timers.clear()
        self.close()
        hook, sys.unraisablehook = sys.unraisablehook, lambda _: None
        self.set_exception_handler(lambda *_: None)
        events._set_running_loop(self)
        try:
            for life in self.lives:
                context = life_context(life)
                while life.tasks:
                    context.run(_bury, life.tasks.pop())
            self.lives.clear()
            gc.collect()
        finally:
            events._set_running_loop(None)
            sys.unraisablehook = hook

    # The network.

    async def create_server(self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any) -> Any:
        assert self.network is not None
        return await self.network.serve(protocol_factory, options["sock"])

    async def create_connection(self, protocol_factory: Any, host: Any = None, port: Any = None, **_: Any) -> Any:
        assert self.network is not None
        return await self.network.connect(protocol_factory, host, port)

    # Operations that no simulation needs.

    def _process_events(self, event_list: Any) -> None:
        raise NotImplementedError

    def _write_to_self(self) -> None:
        raise AssertionError("there are no threads here")

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> Any:  # type: ignore[override]
        raise AssertionError("there are no threads here")


def _bury(task: asyncio.Task[Any]) -> None:
    """Closes the task's coroutine now, instead of leaving it to the garbage collector."""
    task._log_destroy_pending = False  # type: ignore[attr-defined]
    coroutine: Any = task.get_coro()
    for _ in range(BURIALS_MAX):
        try:
            coroutine.close()
            return
        except BaseException:
            continue  # It awaits again while closing, or fails.


class LifeClock:
    """A life's Clock."""

    def __init__(self, loop: VirtualLoop, life: Life) -> None:
        self._loop = loop
        self._life = life

    def monotonic(self) -> float:
        return self._loop.now * self._life.rate

    def wall_ms(self) -> int:
        return WALL_START_MS + self._life.skew_ms + int(self._loop.now * self._life.rate * 1000)
