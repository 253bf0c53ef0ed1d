"""Build hooks: what an installation brings along, and the optional helper that is compiled for it.

The extension (see ops/build_native.py) is made for a wheel or an editable install. An editable install has it in the
checkout. A wheel is made with one of its own, and leaves the checkout as it is: the library there may be another
installation's, and was perhaps built for another machine.
"""

from __future__ import annotations

import importlib.util
import sys
import sysconfig
from pathlib import Path
from tempfile import TemporaryDirectory
from types import ModuleType
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface
from packaging.requirements import Requirement
from packaging.tags import platform_tags, sys_tags


class DependenciesHook(MetadataHookInterface):  # type: ignore[misc]
    """Names what is installed along with Barnabas. A library that this system has no wheel of would keep the rest from
    being installed."""

    def update(self, metadata: dict[str, Any]) -> None:
        has_musl = any("musllinux" in tag.platform for tag in sys_tags())
        left_out = self.config["without-musl"] if has_musl else ()
        metadata["dependencies"] = [
            each for each in self.config["dependencies"] if Requirement(each).name not in left_out
        ]


class NativeBuildHook(BuildHookInterface):  # type: ignore[misc]
    _built: TemporaryDirectory[str] | None = None

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root = Path(self.root)
        builder = _build_native(root)
        if version == "editable":
            builder.build_native(root)
            return
        self._built = TemporaryDirectory()
        in_wheel = f"barnabas/_app/{builder.TARGET.as_posix()}"
        built = builder.build_native(root, Path(self._built.name) / builder.TARGET.name)
        # What is reserved is not taken from the folder around it.
        self.build_config.build_reserved_paths.add(in_wheel)
        if built is not None:
            build_data["force_include"][str(built)] = in_wheel
            build_data["pure_python"] = False
            build_data["tag"] = f"cp311-abi3-{_platform()}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        if self._built is not None:
            self._built.cleanup()


def _platform() -> str:
    """Returns the platform for which the extension was compiled, as names of wheels have it."""
    if sys.platform == "darwin":
        # Python itself may be for an older macOS, and for two kinds of processors.
        return next(platform_tags())
    return sysconfig.get_platform().replace("-", "_").replace(".", "_")


def _build_native(root: Path) -> ModuleType:
    """ops/ is no package of the build environment."""
    spec = importlib.util.spec_from_file_location("build_native", root / "ops" / "build_native.py")
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module
