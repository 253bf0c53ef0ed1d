"""Build hooks: the version of a build, its dependencies, its page on PyPI, and the optional C extension.

The extension (see ops/build_native.py) is made for a wheel or an editable install. An editable install has it in the
checkout. A wheel is made with one of its own, and leaves the checkout as it is: the library there may be another
installation's, and was perhaps built for another machine.
"""

from __future__ import annotations

import importlib.util
import os
import runpy
import subprocess
import sys
import sysconfig
from fnmatch import fnmatchcase
from pathlib import Path
from tempfile import TemporaryDirectory
from types import ModuleType
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface
from packaging.requirements import Requirement
from packaging.tags import platform_tags, sys_tags

ROOT = Path(__file__).resolve().parent
VERSION_FILE = "common/version.py"
REPOSITORY_VARIABLE = "RELEASE_REPOSITORY_URL"
"""Set only in a build that is meant to be published. Some CI services set REPOSITORY_URL, for the user's project."""


def source_version(root: Path = ROOT) -> str:
    return str(runpy.run_path(str(root / VERSION_FILE))["__version__"])


def build_version(root: Path = ROOT) -> str:
    """Returns the source's version for the tag of that release. Any other build from git gets its commit appended, as
    in 0.2.0+g1a2b3c4d, and `.dirty` if files are modified. An sdist has the version that it was built with."""
    version = source_version(root)
    if "+" in version or not (root / ".git").exists():
        return version

    def git(*arguments: str) -> list[str]:
        return subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=True).stdout.split()

    try:
        [commit] = git("rev-parse", "HEAD")
        is_modified = bool(git("--no-optional-locks", "status", "--porcelain", "--untracked-files=no"))
        is_tagged = f"v{version}" in git("tag", "--points-at", "HEAD")
    except (OSError, subprocess.CalledProcessError):
        return f"{version}+unknown"
    return version if is_tagged and not is_modified else f"{version}+g{commit[:8]}{'.dirty' if is_modified else ''}"


class MetadataHook(MetadataHookInterface):  # type: ignore[misc]
    """Provides the fields that pyproject.toml calls dynamic."""

    def update(self, metadata: dict[str, Any]) -> None:
        self._add_dependencies(metadata)
        if "readme" not in metadata:  # An sdist keeps the page that it was built with.
            self._add_page(metadata)
        metadata.setdefault("urls", {})

    def _add_page(self, metadata: dict[str, Any]) -> None:
        root = Path(self.root)
        text = (root / "README.md").read_text(encoding="utf-8")
        if repository := _repository(root, metadata["version"]):
            text = repository.pypi_page(text)
            metadata["urls"] = repository.project_urls()
        metadata["readme"] = {"content-type": "text/markdown", "text": text}

    def _add_dependencies(self, metadata: dict[str, Any]) -> None:
        """A library that this system has no wheel of would keep the rest from being installed."""
        has_musl = any("musllinux" in tag.platform for tag in sys_tags())
        left_out = set(self.config["without-musl"] if has_musl else ())
        platform = next(iter(sys_tags())).platform
        patterns = self.config["replacements"]
        replacements = [each for pattern in patterns if fnmatchcase(platform, pattern) for each in patterns[pattern]]
        left_out |= {Requirement(each).name for each in replacements}
        kept = [each for each in self.config["dependencies"] if Requirement(each).name not in left_out]
        metadata["dependencies"] = kept + replacements


class GeneratedFilesHook(BuildHookInterface):  # type: ignore[misc]
    """Adds the version and the manual's address to a wheel or an sdist, and the C extension to a wheel."""

    _built: TemporaryDirectory[str] | None = None

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root = Path(self.root)
        if version == "editable":
            _build_native(root).build_native(root)
            # Everything is imported from the checkout, so copies in barnabas/_app would only mislead a search.
            self.build_config.force_include.clear()
            return
        self._built = TemporaryDirectory()
        self._add_version(root, Path(self._built.name), build_data)
        if self.target_name == "wheel":
            self._add_extension(root, Path(self._built.name), build_data)
        else:
            self._mark_dependencies_dynamic()

    def _mark_dependencies_dynamic(self) -> None:
        """Hatchling and uv trust a list in an sdist's PKG-INFO, which would be that of the system that built it.
        Hatchling takes the extras alone for such a list too, so they stay only in pyproject.toml."""
        core = self.metadata.core
        core.dependencies.clear()
        core.optional_dependencies.clear()
        core.dynamic.extend(("dependencies", "optional-dependencies"))

    def _add_version(self, root: Path, folder: Path, build_data: dict[str, Any]) -> None:
        text = (root / VERSION_FILE).read_text()
        if repository := _repository(root, self.metadata.version):
            text = text.replace('MANUAL_URL = ""', f'MANUAL_URL = "{repository.manual_url}"', 1)
        stamped = folder / "version.py"
        stamped.write_text(text.replace(f'"{source_version(root)}"', f'"{self.metadata.version}"', 1))
        target = f"barnabas/_app/{VERSION_FILE}" if self.target_name == "wheel" else VERSION_FILE
        self.build_config.build_reserved_paths.add(target)
        build_data["force_include"][str(stamped)] = target

    def _add_extension(self, root: Path, folder: Path, build_data: dict[str, Any]) -> None:
        builder = _build_native(root)
        in_wheel = f"barnabas/_app/{builder.TARGET.as_posix()}"
        built = builder.build_native(root, folder / builder.TARGET.name)
        # What is reserved is not taken from the folder around it.
        self.build_config.build_reserved_paths.add(in_wheel)
        if built is not None:
            build_data["force_include"][str(built)] = in_wheel
            build_data["pure_python"] = False
            build_data["tag"] = f"cp314-abi3-{_platform()}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        if self._built is not None:
            self._built.cleanup()


def _platform() -> str:
    """Returns the platform for which the extension was compiled, as names of wheels have it."""
    if sys.platform == "darwin":
        # Python itself may be for an older macOS, and for two kinds of processors.
        return next(platform_tags())
    return sysconfig.get_platform().replace("-", "_").replace(".", "_")


def _repository(root: Path, version: str) -> Any:
    url = os.environ.get(REPOSITORY_VARIABLE, "").rstrip("/")
    return _load_module(root / "ops" / "release" / "published_pages.py").Repository(url, version) if url else None


def _build_native(root: Path) -> ModuleType:
    return _load_module(root / "ops" / "build_native.py")


def _load_module(path: Path) -> ModuleType:
    """ops/ is no package of the build environment."""
    spec = importlib.util.spec_from_file_location(path.stem, path)
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module
