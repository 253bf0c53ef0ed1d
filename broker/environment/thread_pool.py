"""Runs blocking calls on threads, for an event loop.

Every synced write uses this pool, so it must be cheap. asyncio's `run_in_executor` is not used, because it would add a
second future and several locks that are implemented in Python.
"""

from __future__ import annotations

import asyncio
import threading
import weakref
from collections.abc import Callable
from queue import SimpleQueue
from typing import Any

type _Queue = SimpleQueue[tuple[ThreadPool, asyncio.Future[Any], Callable[..., Any], tuple[object, ...]] | None]


class ThreadPool:
    """A pool of threads that returns asyncio futures. Calls start in order, and a call that is cancelled before it
    starts is skipped.
    """

    def __init__(self, threads_max: int, name: str) -> None:
        self._threads_max = threads_max
        self._name = name
        self._threads: list[threading.Thread] = []
        self._queue: _Queue = SimpleQueue()
        self._unfinished_count = 0
        self._is_closed = False
        # Idle threads refer only to the queue, so they also end when an unclosed pool is collected.
        self._stop_threads = weakref.finalize(self, self._queue.put, None)

    def run[T](self, function: Callable[..., T], *arguments: object) -> asyncio.Future[T]:
        if self._is_closed:
            raise RuntimeError(f"the threads of {self._name} have been stopped")
        future = asyncio.get_running_loop().create_future()
        if len(self._threads) <= self._unfinished_count and len(self._threads) < self._threads_max:
            self._start_thread()
        self._unfinished_count += 1
        self._queue.put((self, future, function, arguments))
        return future

    def close(self) -> None:
        """Cancels the calls that have not started, and waits for the running calls."""
        self._is_closed = True
        self._stop_threads()
        for thread in self._threads:
            thread.join()

    def _start_thread(self) -> None:
        name = f"{self._name}_{len(self._threads)}"
        thread = threading.Thread(target=self._serve, args=(self._queue,), name=name, daemon=True)
        thread.start()
        self._threads.append(thread)

    @staticmethod
    def _serve(queue: _Queue) -> None:
        while (entry := queue.get()) is not None:
            ThreadPool._execute(*entry)
            del entry  # Its arguments may be large, or hold a file open.
        queue.put(None)  # for the next thread

    def _execute[T](self, future: asyncio.Future[T], function: Callable[..., T], arguments: tuple[object, ...]) -> None:
        if self._is_closed or future.cancelled():
            self._report(future, future.cancel, None)
            return
        try:
            result = function(*arguments)
        except BaseException as error:
            self._report(future, future.set_exception, error)
            del future  # The error's traceback refers to this frame, which would make a cycle.
        else:
            self._report(future, future.set_result, result)

    def _report[T](self, future: asyncio.Future[T], complete: Callable[[Any], object], value: object) -> None:
        try:
            future.get_loop().call_soon_threadsafe(self._finish, future, complete, value)
        except RuntimeError:
            return  # The loop is closed, so nobody waits.

    def _finish[T](self, future: asyncio.Future[T], complete: Callable[[Any], object], value: object) -> None:
        self._unfinished_count -= 1
        if not future.done():
            complete(value)
