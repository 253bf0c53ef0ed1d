"""The commands that run or maintain one node, such as `serve` and `format`. Start with `serve.py`.

Each command has a module in which `add` defines its arguments, and `run` returns its exit code.

The top-level parser imports all of these modules. So each module imports its dependencies only when its command runs.
"""

from __future__ import annotations

import argparse
from typing import TypeAlias

Commands: TypeAlias = "argparse._SubParsersAction[argparse.ArgumentParser]"
"""The return type of add_subparsers(), which has no public name."""
