"""Helpers that read and write the JSON in znodes, and encode names in their paths."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import quote, unquote_plus

from zookeeper.migration.errors import MigrationError
from zookeeper.migration.tree import Tree

DEFAULT: Final = "<default>"
"""The name that replaces a broker id, user name or client id in the path of a znode with default settings."""


def read_object(tree: Tree, path: str) -> dict[str, Any]:
    """Returns the JSON object in a znode, or an empty dict if the znode is missing or empty.

    Raises MigrationError for any other content.
    """
    node = tree.get(path)
    if node is None or not node.data.strip():
        return {}
    try:
        content = json.loads(node.data)
    except ValueError, RecursionError:
        raise unreadable(path, "it is not valid JSON") from None
    if not isinstance(content, dict):
        raise unreadable(path, "it is not a JSON object")
    return content


def write_object(content: Mapping[str, Any]) -> bytes:
    return json.dumps(content, separators=(",", ":"), ensure_ascii=False).encode()


def unreadable(path: str, why: str) -> MigrationError:
    return MigrationError(f"the znode {path} cannot be read: {why}")


def integer(path: str, content: Mapping[str, Any], name: str, default: int | None = None) -> int:
    """Returns an integer field of a znode's JSON.

    Older brokers sometimes wrote such a field as a string, which is accepted too.
    """
    value = content.get(name, default)
    if isinstance(value, str) and re.fullmatch(r"-?[0-9]{1,19}", value, re.ASCII):
        value = int(value)
    if not isinstance(value, int) or isinstance(value, bool):
        raise unreadable(path, f"its {name} is not an integer")
    return value


def text(path: str, content: Mapping[str, Any], name: str, default: str | None = None) -> str:
    value = content.get(name, default)
    if not isinstance(value, str):
        raise unreadable(path, f"its {name} is not a string")
    return value


def integers(path: str, value: object) -> tuple[int, ...]:
    if not isinstance(value, list) or any(not isinstance(each, int) or isinstance(each, bool) for each in value):
        raise unreadable(path, "a list of brokers is invalid")
    return tuple(value)


def from_path(name: str) -> str | None:
    """Decodes a user name, client id or IP address from a znode path, where it is URL-encoded. Returns None for
    `<default>`.

    Counterpart: Sanitizer.
    """
    return None if name == DEFAULT else unquote_plus(name)


def to_path(name: str | None) -> str:
    return DEFAULT if name is None else quote(name, safe="-._")
