"""The files in which the clients, the monitor and the events record what they have seen."""

from __future__ import annotations

import json
import time
from pathlib import Path
from typing import Any

from tests.support.long_runs import say

Row = dict[str, Any]


class Ledger:
    """Each table is a file of JSON lines, to which several processes append. Every row has its time in `at`."""

    def __init__(self, run_directory: Path) -> None:
        self._folder = run_directory / "ledger"
        self._folder.mkdir(parents=True, exist_ok=True)

    def add(self, table: str, /, **fields: object) -> None:
        with (self._folder / f"{table}.jsonl").open("a") as file:
            file.write(json.dumps({"at": round(time.time(), 2), **fields}) + "\n")

    def rows(self, table: str) -> list[Row]:
        path = self._folder / f"{table}.jsonl"
        lines = path.read_text().splitlines(keepends=True) if path.exists() else []
        return [json.loads(line) for line in lines if line.endswith("\n")]

    def add_problem(self, text: str) -> None:
        """The run continues, and fails at its end."""
        self.add("problems", text=text)
        say(f"PROBLEM: {text}")
