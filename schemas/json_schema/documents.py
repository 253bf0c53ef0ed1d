"""Indexes a JSON Schema document: finds its draft version, and the subschemas that have an `$id` or an anchor."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urljoin, urlsplit

from schemas.errors import InvalidSchemaError, shown
from schemas.limits import checked_name

META_SCHEMA = re.compile(
    r"https?://json-schema\.org/(?:draft-0([467])/|draft/(2019|2020)-(?:09|12)/)?(schema|meta/.*?)#?"
)
# Relative names need a base that `urljoin` knows. Nothing is ever fetched from it.
NO_BASE = "file:///"
# Keywords by the place of their subschemas: the value itself, the elements of an array, the values of an object.
ONE_SCHEMA = frozenset(
    "additionalItems additionalProperties contains else if items not propertyNames then unevaluatedItems "  # noqa: SIM905
    "unevaluatedProperties".split()
)
SCHEMA_ARRAYS = frozenset({"allOf", "anyOf", "oneOf", "items", "prefixItems"})
SCHEMA_OBJECTS = frozenset({"properties", "patternProperties", "dependencies", "dependentSchemas"})


@dataclass(eq=False, slots=True, repr=False)
class Resource:
    """A JSON Schema or subschema that has its own URI. References inside the schema are resolved against that URI."""

    uri: str
    root: Any
    # 4, 6, 7, 2019 or 2020.
    draft: int
    document: Document
    anchors: dict[str, Any] = field(default_factory=dict)
    # `$recursiveAnchor` has the empty name.
    dynamic_anchors: dict[str, Any] = field(default_factory=dict)


class Document:
    def __init__(self, root: Any) -> None:
        self.by_uri: dict[str, Resource] = {}
        # By the identity of their JSON objects.
        self.by_root: dict[int, Resource] = {}
        unnamed = Resource(NO_BASE, root, _draft(root, 7), self)
        self._index(root, unnamed)
        self.top = self.by_root.setdefault(id(root), unnamed)

    def _index(self, schema: Any, resource: Resource) -> None:
        if not isinstance(schema, dict):
            return
        name = schema.get("id" if resource.draft == 4 else "$id")
        if isinstance(name, str) and ("$ref" not in schema or resource.draft > 7 or schema is resource.root):
            uri, _, anchor = name.partition("#")
            if uri:
                resource = Resource(joined(resource.uri, uri), schema, _draft(schema, resource.draft), self)
                self.by_uri.setdefault(resource.uri, resource)
                self.by_root[id(schema)] = resource
            if anchor:
                resource.anchors[anchor] = schema
        for keyword, value in schema.items():
            if keyword in ("$anchor", "$dynamicAnchor") and isinstance(value, str):
                resource.anchors[value] = schema
                if keyword == "$dynamicAnchor":
                    resource.dynamic_anchors[value] = schema
            elif keyword == "$recursiveAnchor" and value is True and schema is resource.root:
                resource.dynamic_anchors[""] = schema
            elif isinstance(value, dict | list):
                for each in _subschemas(keyword, value):
                    self._index(each, resource)


def joined(base: str, name: str) -> str:
    try:
        return checked_name(name if urlsplit(checked_name(name)).scheme else urljoin(base, name))
    except ValueError:
        raise InvalidSchemaError(f"The schema has {shown(name)} in the place of a URI.") from None


def _subschemas(keyword: str, value: dict[str, Any] | list[Any]) -> list[Any]:
    if isinstance(value, list):
        return value if keyword in SCHEMA_ARRAYS else []
    if keyword in SCHEMA_OBJECTS or keyword in ("definitions", "$defs"):
        return list(value.values())
    return [value] if keyword in ONE_SCHEMA else []


def _draft(schema: Any, default: int) -> int:
    found = META_SCHEMA.fullmatch(str(schema.get("$schema"))) if isinstance(schema, dict) else None
    return int(found[1] or found[2] or 4) if found and found[3] == "schema" else default
