"""The shared base of random log tests: a log on a disk in memory, and its restart after any kind of stop."""

from __future__ import annotations

from typing import ClassVar

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from storage import checkpoints
from storage.log import Log
from storage.log_config import LogConfig
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.logs import TP, open_log

CHECKPOINT = f"/data/{checkpoints.RECOVERY_POINT_CHECKPOINT}"


class MachineOfOneLog(RuleBasedStateMachine):
    CONFIG: ClassVar[LogConfig]

    def __init__(self) -> None:
        super().__init__()
        self.start = 0
        self.files = MemoryFiles()
        self.log: Log

    @initialize(seed=st.none() | st.integers(0, 1000))
    def begin(self, seed: int | None) -> None:
        self.files = MemoryFiles(seed=seed)
        self.files.make_dirs("/data")
        self.files.sync_dir("/")
        self.log = open_log(self.files, self.CONFIG)

    def reopen(self, *, clean: bool) -> None:
        try:
            data = self.files.read_bytes(CHECKPOINT)
        except FileNotFoundError:
            data = b""
        recovery_point = checkpoints.decode_offsets(data).get(TP, 0)
        self.log = open_log(
            self.files, self.CONFIG, clean_shutdown=clean, recovery_point=recovery_point, log_start_offset=self.start
        )

    @rule()
    def checkpoint(self) -> None:
        self.write_checkpoint(self.log.recovery_point)

    def write_checkpoint(self, recovery_point: int) -> None:
        self.files.write_atomically(CHECKPOINT, checkpoints.encode_offsets({TP: recovery_point}))
