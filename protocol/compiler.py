"""Helpers that `protocol.encoder` and `protocol.decoder` share to compile message classes to Python source.

A *run* is a sequence of consecutive fixed-size fields. The generated code handles a whole run in one call of `struct`,
together with the length or count that follows the run. Nested structs and arrays are inlined into the same function. As
a result, a field costs about a tenth of a microsecond.

To see the wire format of a message version as code, run `print(decoder_source(cls, version))`.

`resolve` returns a message's schema as data. It evaluates all annotations of a class when the class is first used, in
the namespace of the message's module.
"""

from __future__ import annotations

import struct
import sys
import types
import typing
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any, NamedTuple

from protocol import codec_runtime
from protocol.fields import Field, Records
from protocol.message import Message


class ResolvedField(NamedTuple):
    name: str
    field: Field
    default: Any
    element: type[Message] | None  # the struct of a Struct, or of an Array of structs


@cache
def resolve(cls: type[Message]) -> tuple[ResolvedField, ...]:
    """The fields of `cls` in wire order."""
    annotations = {name: text for name, text in cls.__annotations__.items() if name != "SPEC"}
    module = vars(sys.modules[cls.__module__])
    hints = eval("(" + "".join(f"{text}," for text in annotations.values()) + ")", module)
    defaults = cls()
    return tuple(
        ResolvedField(name, hint.__metadata__[0], getattr(defaults, name), _struct_in(hint.__origin__))
        for name, hint in zip(annotations, hints, strict=True)
    )


def shared_default(cls: type[Message], name: str) -> Any:
    """Returns the default value of a message field whose type is a struct.

    All messages share this one object, and encoders recognize it by identity, so the object must not be mutated.
    """
    return next(resolved.default for resolved in resolve(cls) if resolved.name == name)


def _struct_in(hint: Any) -> type[Message] | None:
    for part in typing.get_args(hint) if isinstance(hint, types.UnionType) else (hint,):
        candidate = typing.get_args(part)[0] if typing.get_origin(part) is list else part
        if isinstance(candidate, type) and issubclass(candidate, Message):
            return candidate
    return None


def path_of(cls: type[Message], resolved: ResolvedField) -> str:
    return f"{cls.__qualname__}.{resolved.name}"


@cache
def holds_records(cls: type[Message]) -> bool:
    return any(
        isinstance(field, Records) or (element is not None and holds_records(element))
        for _, field, _, element in resolve(cls)
    )


def elements_max_of(cls: type[Message]) -> int:
    """Returns the limit on the number of array elements in a message of the class `cls`.

    In a request, the limit applies to all arrays together. In any other message, it applies to each array separately.
    """
    is_unsliced = cls.SPEC.kind == "request" and holds_records(cls)
    return codec_runtime.ELEMENTS_WITH_RECORDS_MAX if is_unsliced else codec_runtime.ARRAY_LENGTH_MAX


class Source:
    """Builds the source code of one generated function.

    It collects the function's lines and the globals that the function uses. Consecutive fixed-size fields are gathered
    in the list `self.run`, so that their code can be emitted together.
    """

    def __init__(self, cls: type[Message], version: int, *, pauses: bool = False) -> None:
        """Prepares to build the source code of an encoder or decoder for one version of a message class.

        With `pauses`, the generated function is a generator that yields after each list element.
        """
        self.cls = cls
        self.version = version
        self.pauses = pauses
        self.flexible = cls.SPEC.is_flexible(version)
        self.lines: list[str] = []
        self.depth = 1
        self.names: dict[str, Any] = {}
        self.run: list[tuple[str, str]] = []  # letters for `struct` with their variables, not yet written as a line
        self._counter = 0

    def line(self, text: str) -> None:
        self.lines.append("    " * self.depth + text)

    def pause(self) -> None:
        if self.pauses:
            self.line("yield")

    @contextmanager
    def block(self, opening: str) -> Iterator[None]:
        self.line(opening)
        self.depth += 1
        yield
        self.depth -= 1

    def fresh(self, stem: str) -> str:
        self._counter += 1
        return f"{stem}_{self._counter}"

    def constant(self, stem: str, value: Any) -> str:
        """Adds `value` to the generated function's globals, and returns the name of the new global variable."""
        name = self.fresh(stem)
        self.names[name] = value
        return name

    def struct_method(self, method: str, letters: str) -> str:
        name = f"{method}_{letters.replace('?', 't')}"
        self.names.setdefault(name, getattr(struct.Struct(">" + letters), method))
        return name

    def is_compact(self, field: Field) -> bool:
        return self.flexible and field.compact

    def build(self) -> Callable[..., Any]:
        source = self.source()
        label = f"<{type(self).__name__} of {self.cls.__name__} v{self.version}>"
        namespace = {**vars(codec_runtime), **self.names}
        exec(compile(source, label, "exec"), namespace)
        function: Callable[..., Any] = namespace["generated"]
        return function

    def source(self) -> str:
        raise NotImplementedError
