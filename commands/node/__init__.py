"""The commands of `barnabas`, a file each: `add` describes its command line, `run` does it and returns the exit code.

Every call of `barnabas` imports all of them, for the parser. So a command imports what it needs when it runs.
"""

from __future__ import annotations

import argparse
from typing import TypeAlias

Commands: TypeAlias = "argparse._SubParsersAction[argparse.ArgumentParser]"
"""What add_subparsers() returns: its type has no public name."""
