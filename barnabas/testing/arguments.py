"""Checks argument types before a request is sent, so that the error points at the test's own line."""

from __future__ import annotations

import functools
import inspect
import math
import os
import reprlib
from collections.abc import Callable, Iterable, Mapping
from types import NoneType, UnionType
from typing import Any, Final, ParamSpec, TypeVar, get_args, get_origin, get_type_hints

__tracebackhide__ = True  # pytest shows the test's line instead of these frames.

P = ParamSpec("P")
T = TypeVar("T")

_ALSO_TAKEN: Final[Mapping[type, tuple[type, ...]]] = {bytes: (bytearray, memoryview), float: (int,)}
_CONTENT: Final = (bytes, bytearray, memoryview, str, NoneType)
_APPLY_FILE: Final = "barnabas.apply.file"
_SETTING: Final = (str, int, float, os.PathLike)


def check_arguments(method: Callable[P, T]) -> Callable[P, T]:
    """A decorator that makes a method raise TypeError for arguments that do not match its annotations.

    The decorator does not check the contents of containers. `header_pairs` and `setting_texts` do that.
    """
    signature = inspect.signature(method)

    @functools.cache
    def taken() -> dict[str, tuple[type, ...]]:
        return {name: _classes(hint) for name, hint in get_type_hints(method).items()}

    @functools.wraps(method)
    def call(*args: P.args, **options: P.kwargs) -> T:
        try:
            given = signature.bind(*args, **options).arguments
        except TypeError:
            return method(*args, **options)  # Python's own message names the method.
        for name, value in given.items():
            parameter = signature.parameters[name]
            for each in value if parameter.kind is parameter.VAR_POSITIONAL else (value,):
                if name in taken() and not _fits(each, taken()[name]):
                    raise _wrong_type(name, each, parameter.annotation)
        return method(*args, **options)

    return call


def to_bytes(content: bytes | str | None) -> bytes | None:
    return content.encode() if isinstance(content, str) else None if content is None else bytes(content)


def header_pairs(headers: Mapping[str, Any] | Iterable[Any]) -> list[tuple[str, bytes | None]]:
    pairs = list(headers.items() if isinstance(headers, Mapping) else headers)
    for pair in pairs:
        if not (isinstance(pair, tuple | list) and len(pair) == 2 and isinstance(pair[0], str)):
            raise _wrong_type("headers", pair, "pairs of str and bytes | str | None")
        if not isinstance(pair[1], _CONTENT):
            raise _wrong_type(f"header {pair[0]!r}", pair[1], "bytes | str | None")
    return [(name, to_bytes(content)) for name, content in pairs]


def setting_texts(config: Mapping[str, object] | None) -> dict[str, str]:
    for key, value in (config or {}).items():
        if not isinstance(key, str):
            raise _wrong_type("the key of a setting", key, "str")
        if not isinstance(value, _SETTING):
            raise _wrong_type(key, value, "str or a number")
    return {key: str(value) for key, value in (config or {}).items()}


def node_settings(config: Mapping[str, object] | None, apply: str | os.PathLike[str] | None) -> dict[str, str]:
    """Returns a test node's settings, with all values as text.

    `apply` is the path of a cluster file for the node to apply, and becomes one of the settings. The path is made
    absolute, because the node has a different working directory.
    """
    settings = setting_texts(config)
    file = apply or settings.get(_APPLY_FILE)
    return {**settings, _APPLY_FILE: os.path.abspath(file)} if file else settings


def _classes(hint: Any) -> tuple[type, ...]:
    alternatives = get_args(hint) if isinstance(hint, UnionType) else (hint,)
    classes = [get_origin(each) or each for each in alternatives]
    return tuple(taken for each in classes for taken in (each, *_ALSO_TAKEN.get(each, ())))


def _fits(value: object, classes: tuple[type, ...]) -> bool:
    if isinstance(value, bool):
        return bool in classes
    return isinstance(value, classes) and not (isinstance(value, float) and math.isnan(value))


def _wrong_type(name: str, value: object, taken: str) -> TypeError:
    json = "; json.dumps(...) makes JSON of it" if "bytes" in taken else ""
    return TypeError(f"{name} takes {taken}, not {type(value).__name__}: {reprlib.repr(value)}{json}")
