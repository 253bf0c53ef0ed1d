"""Forms that create and delete ACLs. They use the same terms as `barnabas acl`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from admin.acl_syntax import KINDS, OPERATION_WORDS, ROLES, AclSyntaxError, entries, parse
from admin.ineffective_acls import AclChecker
from client.acls import Entry, Pattern, create_acls, delete_acls, describe_acls
from client.errors import ClientError
from client.name_matching import UnknownNameError
from gateway.console.changes.change import wait_until
from gateway.console.changes.previews import Preview
from gateway.console.pages import address
from gateway.console.request_context import RequestContext
from gateway.console.views.access import AclGroup, acls_in
from protocol.acls import WILDCARD, Permission, ResourceType
from protocol.operations import OPERATIONS

LIST: Final = "/access/acls"


def choices(context: RequestContext) -> Mapping[str, Any]:
    """Returns the choices for the form that creates ACLs.

    The choices are the resource types and the operations. Each operation lists the resource types that support it.
    """

    def has(kind: ResourceType, word: str) -> bool:
        return kind in ROLES[word] if word in ROLES else word == "all" or OPERATION_WORDS[word] in OPERATIONS[kind]

    operations = {
        word: [name for name, kind in KINDS.items() if has(kind, word)] for word in (*ROLES, *OPERATION_WORDS)
    }
    return {"kinds": list(KINDS), "operations": {word: kinds for word, kinds in operations.items() if kinds}}


def preview_creation(context: RequestContext) -> Preview | None:
    """Asks if the principal is not a user, as happens when a user's name has a colon."""
    principal = context.fields["principal"].strip()
    kind, colon, _ = principal.partition(":")
    if not colon or kind == "User":
        return None
    _read_acls(context)
    warning = (
        f"{principal} is a principal of the type {kind}, which only a plug-in of Apache Kafka can give to a login. "
        f"For a user of this name, write User:{principal}"
    )
    return Preview([warning], ("principal",), state=None)


def create(context: RequestContext) -> str:
    pattern, new = _read_acls(context)
    create_acls(context.client, pattern, new)
    wait_until(lambda: {*new} <= {*describe_acls(context.client, pattern).get(pattern, ())})
    return _list_address(context, new[0].principal)


def _read_acls(context: RequestContext) -> tuple[Pattern, list[Entry]]:
    fields = context.fields
    principal, name = fields["principal"].strip(), fields["name"].strip()
    operations = [word for word in (*ROLES, *OPERATION_WORDS) if fields[f"may-{word}"]]
    if not principal or not operations or not (name or fields["kind"] == "cluster"):
        raise ClientError("An ACL needs a user, an operation, and the name of its resource")
    resource = [fields["kind"]] if fields["kind"] == "cluster" else [fields["kind"], name]
    permission = Permission.DENY if fields["permission"] == "deny" else Permission.ALLOW
    try:
        wanted = parse([principal if ":" in principal else f"User:{principal}", ",".join(operations), *resource])
        acls = entries(wanted, permission, fields["host"].strip() or WILDCARD)
    except AclSyntaxError as error:
        raise ClientError(str(error)) from None
    AclChecker(context.client).check(acls)
    ((pattern, new),) = acls.items()
    return pattern, new


def one_acl(context: RequestContext) -> Mapping[str, Any]:
    return {"acl": _find_acl(context)}


def delete(context: RequestContext) -> str:
    """Deletes the ACLs for the operations that are ticked in the form, and no others."""
    acl = _find_acl(context)
    gone = [each for each in acl.entries if context.fields[f"may-{each.operation.value}"]]
    if not gone:
        raise ClientError("Tick the operations to remove")
    delete_acls(context.client, acl.pattern, gone)
    wait_until(lambda: {*gone}.isdisjoint(describe_acls(context.client, acl.pattern).get(acl.pattern, ())))
    return _list_address(context, acl.principal)


def _list_address(context: RequestContext, principal: str) -> str:
    """Returns to the ACLs of one user if the form was opened from there, and has changed that user's."""
    user = context.fields["user"]
    return address(LIST, {"user": user if principal == f"User:{user}" else None})


def _find_acl(context: RequestContext) -> AclGroup:
    for acl in acls_in(context.client):
        if all(context.fields[key] == text for key, text in acl.fields.items()):
            return acl
    raise UnknownNameError("This ACL no longer exists")
