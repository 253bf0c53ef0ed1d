"""The seeds of random tests, and the part of a failure's report that helps to repeat and examine it."""

from __future__ import annotations

import os
import random
from pathlib import Path

import pytest

VARIABLE = "BARNABAS_SEED"
SEED = int(os.environ.get(VARIABLE, "1"))
LOGS_MAX = 6
LINES_MAX = 25


def draw_seed() -> int:
    """Returns another seed in each run, unless the variable selects one."""
    return SEED if VARIABLE in os.environ else random.randrange(10**6)


def describe_run(test: pytest.Function) -> str:
    """Names the test's seed and folder, and quotes the end of its nodes' logs, because CI keeps no files."""
    arguments = test.funcargs or {}
    lines = []
    seed = arguments.get("seed", getattr(test.module, "SEED", None))
    if seed is not None:
        lines.append(f"seed {seed}")
    directory = arguments.get("tmp_path")
    if isinstance(directory, Path):
        lines.append(f"data and logs are kept in {directory}")
        # The test's processes may still remove folders. `os.walk` skips those, where `Path.rglob` would raise.
        logs = [Path(folder, "node.log") for folder, _, names in os.walk(directory) if "node.log" in names]
        for log in sorted(logs)[:LOGS_MAX]:
            lines.append(f"\n{log} ends with:")
            lines += _read_last_lines(log)
    return "\n".join(lines)


def _read_last_lines(log: Path) -> list[str]:
    try:
        return log.read_text(errors="replace").splitlines()[-LINES_MAX:]
    except OSError as error:
        return [str(error)]
