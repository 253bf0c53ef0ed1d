"""CRC-32C, the checksum of record batches. Only the compiled module is imported from the crc32c package.

Importing the whole package would load its command line tool and look up its version, which takes a tenth of a node's
startup time. If the compiled module is not found in its usual place, the whole package is imported.
"""

from __future__ import annotations

from collections.abc import Callable
from importlib.machinery import PathFinder
from importlib.util import module_from_spec
from typing import Any, Final


def _load() -> Any:
    package = PathFinder.find_spec("crc32c")
    locations = None if package is None else package.submodule_search_locations
    spec = None if locations is None else PathFinder.find_spec("crc32c._crc32c", locations)
    if spec is None or spec.loader is None:
        import crc32c

        return crc32c
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


crc32c: Final[Callable[..., int]] = _load().crc32c
"""Computes a CRC-32C. The optional second argument is the checksum of the preceding data."""
