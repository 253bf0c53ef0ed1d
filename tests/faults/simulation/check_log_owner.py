"""Checks that the event loop changes no log while it has handed that log over to its directory's thread.

It watches the methods of `Log`, so it also checks that nothing else assigns a log's fields.
"""

import sys
import traceback
from contextlib import ExitStack, contextmanager
from unittest.mock import patch

from broker.replication.directories.slow_directories import DirectoryThread
from storage.log import Log
from tests.faults.simulation.check import Check

CHANGES = (
    "append", "append_next", "append_as_follower", "roll", "skip_to", "truncate_to", "truncate_fully_and_start_at",
    "restart_after_remote", "update_high_watermark", "advance_high_watermark", "advance_log_start_offset",
    "delete_old_segments", "set_aside", "set_holes", "replace_lost_segment", "drop_lost_segments", "replay_producers",
    "flush_begin", "flush_done", "flush_postponed", "update_config", "prepare_truncation", "set_tiered_end_offset",
    "set_first_dirty_offset", "record_compaction", "note_compacted", "estimate_tombstones_due", "set_replacement",
    "replace_segments", "set_suspicion_listener",
)  # fmt: skip
OWN_MODULES = ("storage.log", "storage.readable_log")


class LogOwnerCheck(Check):
    """The simulation has no threads, so code counts as the thread's while `DirectoryThread` runs it."""

    _is_on_thread = False

    @contextmanager
    def listening(self):
        with ExitStack() as stack:
            stack.enter_context(patch.object(DirectoryThread, "_do", self._mark_as_thread(DirectoryThread._do)))
            for name in CHANGES:
                stack.enter_context(patch.object(Log, name, self._check_before(name, getattr(Log, name))))
            stack.enter_context(patch.object(Log, "__setattr__", self._check_assignments()))
            yield

    def _check_assignments(self):
        def assign(log, name, value):
            caller = sys._getframe(1)
            if caller.f_globals["__name__"] not in OWN_MODULES:
                self.violation(f"{caller.f_code.co_qualname} assigns {name} of a log, which only Log may do")
            object.__setattr__(log, name, value)

        return assign

    def _mark_as_thread(self, do):
        def on_thread(*arguments):
            self._is_on_thread = True
            try:
                return do(*arguments)
            finally:
                self._is_on_thread = False

        return on_thread

    def _check_before(self, name, change):
        def checked(log, *arguments, **options):
            if not self._is_on_thread and self._is_handed_over(log):
                callers = ", ".join(each.name for each in traceback.extract_stack(limit=4)[:-1])
                self.violation(f"the event loop calls {name} on {log} while a thread owns it, in {callers}")
            return change(log, *arguments, **options)

        return checked

    def _is_handed_over(self, log):
        for machine in self.world.machines:
            manager = getattr(getattr(machine.node, "broker", None), "replicas", None)
            replica = None if manager is None else manager.find(*log.topic_partition)
            if replica is not None and replica.log is log:
                return replica.is_writing
        return False
