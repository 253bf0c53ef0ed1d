"""Generates docs/rights.md, the ACLs that each request requires, from the table of APIs (`make docs`)."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Final

from broker.api.api import ListenerKind, served_on
from broker.security.required_acls import RequiredAcl, RequiredAcls
from protocol.apis import APIS

DOCUMENT: Final = Path(__file__).resolve().parents[1] / "docs" / "rights.md"

_HEAD: Final = """\
# The rights that each request needs

Written by `make docs`. [Security](security.md#acls) shows how to give rights.

Without the rights under *whole request*, Barnabas refuses the request. It checks those under *each item* for every
topic, group or transactional id in the request, and refuses only these. If an item lists several rights to one thing,
one can be enough: `Create` on the cluster replaces `Create` on the topic.

ACLs for `Read`, `Write`, `Delete` or `Alter` include `Describe`; those for `AlterConfigs` include `DescribeConfigs`.
"""


def rights_document() -> str:
    parts = [_HEAD]
    for kind, title in (
        (ListenerKind.BROKER, "To brokers"),
        (ListenerKind.CONTROLLER, "To controllers"),
    ):
        parts.append(f"\n## {title}\n\n| request | whole request | each item |\n|---|---|---|\n")
        for key, api in sorted(served_on(kind).items(), key=lambda item: APIS[item[0]].name):
            needed = api.required_acls(kind)
            if needed.is_left_to_controller:
                needed = api.required_acls(ListenerKind.CONTROLLER)
            parts.append(f"| {APIS[key].name} | {_row(needed)} |\n")
    return "".join(parts)


def _row(needed: RequiredAcls) -> str:
    return f"{_named(needed.whole)} | {_named(needed.each)}"


def _named(needed: Iterable[RequiredAcl]) -> str:
    return ", ".join(dict.fromkeys(map(_name, needed)))


def _name(need: RequiredAcl) -> str:
    operation = _words(need.operation.name)
    if need.instead is not None:
        operation += f" or {_words(need.instead.name)}"
    return f"{operation} on {need.resource.name.lower().replace('_', ' ')}"


def _words(name: str) -> str:
    return "".join(word.capitalize() for word in name.split("_"))


if __name__ == "__main__":
    DOCUMENT.write_text(rights_document(), encoding="utf-8")
