"""An incompatible C extension is not used."""

from __future__ import annotations

import importlib.util
import sys
from importlib.machinery import ModuleSpec
from types import ModuleType

import pytest

from protocol import native


class BuiltForAnother:
    """Finds a helper whose start fails, as that of one for another Python does."""

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        return ModuleSpec(name, self) if name == "protocol.native._native" else None  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        raise SystemError("initialization of _native raised unreported exception")


def loaded_anew() -> object:
    spec = importlib.util.spec_from_file_location("loaded_anew", native.__file__)
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module.native


@pytest.fixture(autouse=True)
def forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(sys.modules, "protocol.native._native", raising=False)
    monkeypatch.delattr(native, "_native", raising=False)


def test_an_extension_for_another_python_is_not_used(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "meta_path", [BuiltForAnother(), *sys.meta_path])
    assert loaded_anew() is None


@pytest.mark.parametrize("edition", [None, native.EDITION - 1, native.EDITION])
def test_an_extension_from_other_sources_is_not_used(edition: int | None, monkeypatch: pytest.MonkeyPatch) -> None:
    helper = ModuleType("protocol.native._native")
    if edition is not None:
        helper.edition = edition  # type: ignore[attr-defined]
    monkeypatch.setitem(sys.modules, "protocol.native._native", helper)
    monkeypatch.setattr(native, "_native", helper, raising=False)
    assert loaded_anew() is (helper if edition == native.EDITION else None)
