"""`python -m tests.faults.mutation [PART]...` tries the guards whose names contain one of the parts, or else all."""

import sys

import pytest

from tests.faults.mutation.guards import GUARDS
from tests.faults.mutation.runner import MutationPlugin

parts = sys.argv[1:] or [""]
chosen = {name: tests for tests, names in GUARDS for name in names if any(part in name for part in parts)}
paths = sorted({f"tests/unit/{path}" for tests in chosen.values() for path in tests})
arguments = ["-q", "-n", "0", "-m", "not long", *paths]
sys.exit(pytest.main(arguments, plugins=[MutationPlugin(chosen)]))
