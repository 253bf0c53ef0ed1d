"""Reports nodes whose settings give everyone access. This applies only to clusters set up by `barnabas init`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.findings.node_remedies import RESTART_SERVICE
from admin.diagnosis.remedy import Command, advise, join_steps
from admin.diagnosis.snapshot import OpenAccess, Snapshot
from common.listing import some_of
from config import authorizer

_ALLOW: Final = Command(
    "barnabas acl allow USER OPERATIONS topic NAME", ("USER", "OPERATIONS", "NAME"), needs_quorum=True
)
_TEXTS: Final = {
    OpenAccess.WITHOUT_ACL: (
        f"has {authorizer.ALLOW_EVERYONE}=true, so every user can use and delete all topics and groups without an ACL",
        "Then remove that line",
    ),
    OpenAccess.NO_AUTHORIZER: (
        f"has no {authorizer.CLASS}, so every user can do everything",
        f"restore the lines {authorizer.CLASS} and {authorizer.SUPER_USERS}",
    ),
    OpenAccess.ANONYMOUS_SUPER_USER: (
        f"has a listener without logins, and User:ANONYMOUS in {authorizer.SUPER_USERS}, so anyone who reaches that "
        "port can do everything",
        "remove that user or that listener",
    ),
}


def find(snapshot: Snapshot) -> Iterator[Finding]:
    for cause, (text, edit) in _TEXTS.items():
        if nodes := [each.id for each in snapshot.brokers if cause in each.open_access]:
            remedy = join_steps(
                advise("give the applications their ACLs", _ALLOW) if cause is OpenAccess.WITHOUT_ACL else "",
                advise(f"{edit} in server.properties of each such node, and run there", RESTART_SERVICE),
            )
            yield Finding(kinds.ACCESS_OPEN, Severity.NOTE, f"node {some_of(nodes)} {text}", remedy, cause.value)
