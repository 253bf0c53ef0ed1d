from __future__ import annotations

import pytest

from tests.unit.gateway.registry.in_memory import InMemory


@pytest.fixture
def registry() -> InMemory:
    return InMemory()
