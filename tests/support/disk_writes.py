"""Writes to the disk that a test delays or lets fail."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import pytest

from protocol.wire import Buffer
from storage.files import DiskFile


def replace_writes(patch: pytest.MonkeyPatch, pwritev: Callable[[DiskFile, Sequence[Buffer], int], int]) -> None:
    """Routes all writes through `pwritev`, including the writes that the C extension would otherwise make."""
    patch.setattr(DiskFile, "pwritev", pwritev)
    patch.setattr("storage.files.write_batch", lambda *_: 0)
