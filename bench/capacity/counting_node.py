"""A node that counts the bytecodes and function calls of its event loop, for `bench.capacity.bytecodes`.

    python counting_node.py FILE serve ...

SIGUSR2 starts the count, or ends it and writes it to FILE, by function and in the order of their first calls. This runs
the checkout in the current directory, which may be an older one, so it imports nothing from `bench`.
"""

from __future__ import annotations

import importlib
import json
import math
import os
import runpy
import signal
import sys
from collections import Counter
from pathlib import Path
from types import CodeType, FrameType
from typing import Any


def _by_name(counts: Counter[CodeType]) -> Counter[str]:
    by_name: Counter[str] = Counter()
    for code, count in counts.items():
        if code.co_filename != __file__:
            by_name[f"{Path(code.co_filename).name} {code.co_qualname}"] += count
    return by_name


class _Counter:
    def __init__(self, file: Path) -> None:
        self._file = file
        self._bytecodes: Counter[CodeType] = Counter()
        self._calls: Counter[CodeType] = Counter()

    def toggle(self, *_: object) -> None:
        is_counting = sys.gettrace() is not None
        sys.settrace(None)
        new = self._file.with_suffix(".new")
        new.write_text(json.dumps([_by_name(self._bytecodes), _by_name(self._calls)]))
        new.rename(self._file)
        self._bytecodes.clear()
        self._calls.clear()
        if not is_counting:
            sys.settrace(self._on_call)

    def _on_call(self, frame: FrameType, *_: object) -> Any:
        self._calls[frame.f_code] += 1
        frame.f_trace_lines, frame.f_trace_opcodes = False, True
        return self._on_event

    def _on_event(self, frame: FrameType, event: str, _: object) -> None:
        self._bytecodes[frame.f_code] += event == "opcode"


if __name__ == "__main__":
    signal.signal(signal.SIGUSR2, _Counter(Path(sys.argv.pop(1))).toggle)
    sys.path[0] = os.getcwd()
    # After one write that a busy machine has delayed, the node would time all its writes for half a minute.
    vars(importlib.import_module("broker.replication.directories.slow_directories"))["SLOW_WRITE_S"] = math.inf
    runpy.run_module("barnabas", run_name="__main__", alter_sys=True)
