"""Syncs that hang in virtual time.

A `LoopExecutor` performs each call in one step, so a call cannot stop half way. While syncs hang, it therefore gives
each call a thread. Only the loop or one such thread runs at a time, which keeps a run deterministic.
"""

import contextvars
import re
import threading

from storage.segment import LOG

_IN_PARTITION = re.compile(r"-\d+(\.[^/]*)?/[^/]+$")


class _Call(threading.Thread):
    def __init__(self, function, on_done):
        super().__init__(daemon=True)
        self._function = function
        self._on_done = on_done
        self._callers_context = contextvars.copy_context()
        self._may_run = threading.Semaphore(0)
        self._has_paused = threading.Semaphore(0)
        self._outcome = None
        self._is_abandoned = False
        self.start()

    def run(self):
        self._may_run.acquire()
        try:
            self._outcome = self._callers_context.run(self._function), None
        except BaseException as error:
            self._outcome = None, error
        self._has_paused.release()

    def pause(self):
        """Runs on the call's own thread."""
        self._has_paused.release()
        self._may_run.acquire()
        if self._is_abandoned:
            raise SystemExit

    def proceed(self):
        """Lets the call run until it pauses or ends."""
        self._may_run.release()
        self._has_paused.acquire()
        if self._outcome is not None and not self._is_abandoned:
            self._callers_context.run(self._on_done, *self._outcome)

    def abandon(self):
        self._is_abandoned = True
        self.proceed()


class HungSyncs:
    """From now on, the syncs below `path` hang. Those of a partition's small files pass, because their threads hold
    locks for which the shared loop may wait. Each that passes makes the disk look busy instead of hung."""

    def __init__(self, machine, path="/"):
        self._machine = machine
        self._path = path
        self._paused = []
        """Each call with the life of its process, because the node may restart while its disk hangs."""
        self._previous_on_step = machine.disk.on_step
        machine.disk.on_step = self._on_step
        machine.slowness.perform = lambda function, on_done: _Call(function, on_done).proceed()

    def _on_step(self, operation, path):
        call = threading.current_thread()
        may_hang = path.endswith(LOG) or not _IN_PARTITION.search(path)
        is_sync = operation == "sync_dir" or (operation == "sync" and may_hang)
        if is_sync and path.startswith(self._path) and isinstance(call, _Call):
            self._paused.append((self._machine.life, call))
            call.pause()
        if self._previous_on_step is not None:
            self._previous_on_step(operation, path)

    def finish_running(self):
        """Completes the syncs that have begun. Calling this periodically makes a slow disk."""
        paused, self._paused = self._paused, []
        for life, call in paused:
            if life.is_dead:
                call.abandon()
            else:
                call.proceed()

    def end(self):
        self._machine.disk.on_step = self._previous_on_step
        self._machine.slowness.perform = None
        self.finish_running()
