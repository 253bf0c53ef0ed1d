"""A log that restarts after its remote part never has the new segment without the epochs and producers before it."""

from __future__ import annotations

from contextlib import suppress
from itertools import count

from storage.checkpoints import EpochEntry
from storage.log import RemotePrefix
from storage.log_config import LogConfig
from storage.producer_entry import ProducerStateEntry
from tests.support.memory_files import MemoryFiles, SimulatedCrashError
from tests.unit.storage.logs import append_transactions, new_log, open_log

TIERED = LogConfig(is_tiered=True, has_remote_store=True)
EPOCHS = [EpochEntry(3, 0), EpochEntry(5, 700)]
PREFIX = RemotePrefix(0, 1000, EPOCHS, [ProducerStateEntry(77, 0, -1, 0, 900)])


def assert_has_prefix(log):
    assert (log.log_start_offset, log.local_start_offset, log.log_end_offset) == (0, 1000, 1000)
    assert log.leader_epochs.entries == EPOCHS
    assert log.producer_state.first_unstable_offset == 900


def test_power_failure_at_every_step():
    for step in count():
        for seed in range(4):
            files = MemoryFiles(seed=seed)
            log = new_log(TIERED, files)
            append_transactions(log)
            log.flush(0)
            files.crash_at_step, is_done = files.steps + step, False
            with suppress(SimulatedCrashError):
                log.restart_after_remote(PREFIX, 0)
                assert_has_prefix(log)
                is_done = True
            files.power_cut()
            loaded = open_log(files, TIERED)
            if loaded.log_end_offset == 1000:
                assert_has_prefix(loaded)
            else:
                assert loaded.local_start_offset == 0 and loaded.leader_epochs.latest < 3
        if is_done:
            break
    assert step > 5


def test_a_flush_that_began_before_does_not_bring_back_the_old_epochs():
    files = MemoryFiles()
    log = new_log(TIERED, files)
    append_transactions(log)
    job = log.flush_begin()
    log.restart_after_remote(PREFIX, 0)
    job.run()
    files.kill()
    assert_has_prefix(open_log(files, TIERED))
