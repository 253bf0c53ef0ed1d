"""Makes the emulated Python load the C extension for ARM64, because the checkout's is for x86-64.

It lies beside this file, unless $ARM64_EXTENSION names another build.
"""

from __future__ import annotations

import importlib.util
import os
import sys
from importlib.machinery import ModuleSpec
from pathlib import Path


class ExtensionFinder:
    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if name != "protocol.native._native":
            return None
        library = os.environ.get("ARM64_EXTENSION") or Path(__file__).with_name("_native.abi3.so")
        return importlib.util.spec_from_file_location(name, library)


sys.meta_path.insert(0, ExtensionFinder)
