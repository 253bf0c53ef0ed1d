"""Checks that the event loop changes no log while it has handed that log over to its directory's thread.

Every method of `Log` counts as a change, unless it is named below. The check watches only those methods, so it also
checks that nothing else assigns a log's fields.
"""

import inspect
import sys
import traceback
from contextlib import ExitStack, contextmanager
from unittest.mock import patch

from broker.replication.directories.slow_directories import DirectoryThread
from storage.log import Log
from tests.faults.simulation.check import Check

READERS = (
    "aborted_in", "aborted_transactions", "check_batches", "check_invariants", "check_last_read", "earliest_offset",
    "end_offset_for_epoch", "flush_due", "has_old_segments", "is_in_older_segment", "is_remote", "largest_timestamp",
    "list_closed_on_disk", "local_retention_end", "locate_recent", "offset_for_timestamp",
    "offset_of_max_timestamp", "read", "read_recent", "remote_prefix", "segment_at", "start_of_gap", "suspect",
    "truncation_point",
)  # fmt: skip
"""These change nothing but the readers' own caches."""
EXCEPTIONS = {
    "close_files": "A directory that fails is taken offline without waiting for a thread that may hang.",
    "confirm_tail": "Only the follower's fetcher uses that field, on the loop.",
    "end_merge": "Only the repair that calls it changes that field.",
    "fail": "It must not wait for a thread that may hang, and nothing undoes it.",
    "note_missing": "Reads on any thread report the gaps that they find.",
    "release_segments": "It must not wait in a cancelled task, and nobody else changes the field during a claim.",
    "take_deletions": "A busy log must free space too. Files that are set aside meanwhile wait for the next call.",
}
"""The changes that need not wait for the thread, with the reasons."""
OWN_MODULES = ("storage.log", "storage.readable_log")


def list_public_methods():
    """Includes the inherited ones, but no properties. Private methods run only within public ones."""
    return [name for name, _ in inspect.getmembers(Log, inspect.isfunction) if not name.startswith("_")]


def list_guarded_methods():
    return [name for name in list_public_methods() if name not in READERS and name not in EXCEPTIONS]


class LogOwnerCheck(Check):
    """The simulation has no threads, so code counts as the thread's while `DirectoryThread` runs it."""

    _is_on_thread = False

    @contextmanager
    def listening(self):
        with ExitStack() as stack:
            stack.enter_context(patch.object(DirectoryThread, "_do", self._mark_as_thread(DirectoryThread._do)))
            for name in list_guarded_methods():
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
