"""A parsed Avro schema, as a graph of types.

A reference to a named type points directly to that type's object, so the graph may have cycles.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Final

PRIMITIVES = frozenset({"null", "boolean", "int", "long", "float", "double", "bytes", "string"})
NO_DEFAULT: Final[Any] = object()
INTEGER_RANGES = {"int": range(-(2**31), 2**31), "long": range(-(2**63), 2**63)}


@dataclass(eq=False, slots=True, repr=False)
class Field:
    name: str
    type: Type
    doc: str | None
    default: Any
    order: str
    aliases: tuple[str, ...]
    properties: dict[str, Any]


@dataclass(eq=False, slots=True, repr=False)
class Type:
    # A primitive's name, or record, enum, fixed, array, map, union. It is empty while a name is used but not defined.
    kind: str
    # The attributes that Avro does not reserve, logical types among them.
    properties: dict[str, Any] = field(default_factory=dict)
    # Records, enums and fixed types have a name and aliases, both with their namespace.
    name: str = ""
    aliases: tuple[str, ...] = ()
    doc: str | None = None
    is_error: bool = False
    fields: dict[str, Field] = field(default_factory=dict)
    # Each symbol with its position.
    symbols: dict[str, int] = field(default_factory=dict)
    default_symbol: str | None = None
    size: int = 0
    # The branches of a union, or the one type of an array's items or of a map's values.
    members: tuple[Type, ...] = ()

    @property
    def label(self) -> str:
        """The name that identifies this type as a union branch in Avro's JSON encoding."""
        return self.name or self.kind

    @property
    def short_name(self) -> str:
        return self.name.rpartition(".")[2]

    @property
    def namespace(self) -> str:
        return self.name.rpartition(".")[0]

    def __str__(self) -> str:
        if self.kind == "union":
            labels = [each.label[:100] for each in self.members[:10]]
            if len(self.members) > 10:
                labels.append("...")
            return f"[{', '.join(labels)}]"
        return f"{self.kind} {self.name[:200]}".rstrip()
