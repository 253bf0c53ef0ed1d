"""The packages that are installed with Barnabas on each platform."""

from __future__ import annotations

import importlib.util
import platform
import sys
import tomllib
from pathlib import Path
from types import ModuleType

import pytest
from packaging.requirements import Requirement
from packaging.tags import Tag

ROOT = Path(__file__).resolve().parents[2]


def build_hooks() -> ModuleType:
    spec = importlib.util.spec_from_file_location("hatch_build", ROOT / "hatch_build.py")
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.mark.parametrize(("system", "has_client"), [("manylinux_2_28_x86_64", True), ("musllinux_1_2_x86_64", False)])
def test_a_dependency_without_a_wheel_excludes_no_other(
    system: str, has_client: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    hooks = build_hooks()
    monkeypatch.setattr(hooks, "sys_tags", lambda: [Tag("cp314", "cp314", system), Tag("py3", "none", "any")])
    config = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["metadata"]["hooks"]["custom"]
    metadata = {"version": "1.2.0"}
    hooks.MetadataHook(str(ROOT), config).update(metadata)
    names = {each.partition(">")[0] for each in metadata["dependencies"]}
    assert "uvloop" in names and ("confluent-kafka" in names) is has_client


def test_a_wheel_of_a_mac_is_for_its_system_and_processor(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its Python may be for older ones, too, and for both kinds of processors."""
    hooks = build_hooks()
    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.setattr(platform, "system", lambda: "Darwin")
    monkeypatch.setattr(platform, "mac_ver", lambda: ("15.6", ("", "", ""), "arm64"))
    monkeypatch.setattr(hooks.sysconfig, "get_platform", lambda: "macosx-10.13-universal2")
    assert hooks._platform() == "macosx_15_0_arm64"


def test_a_wheel_can_be_for_another_processor(monkeypatch: pytest.MonkeyPatch) -> None:
    """As `make wheels` asks for it."""
    monkeypatch.setenv("_PYTHON_HOST_PLATFORM", "manylinux_2_17_aarch64")
    monkeypatch.setattr(sys, "platform", "linux")
    assert build_hooks()._platform() == "manylinux_2_17_aarch64"


def test_a_pyjwt_with_known_vulnerabilities_cannot_be_installed():
    config = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["metadata"]["hooks"]["custom"]
    (pyjwt,) = (each for each in map(Requirement, config["dependencies"]) if each.name == "PyJWT")
    assert "2.10.0" not in pyjwt.specifier
    assert "2.15.0" not in pyjwt.specifier
