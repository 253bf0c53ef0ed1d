"""Decides whether a denied Metadata or FindCoordinator request is harmless, or whether the denial stops the client from
working.

Client libraries repeat these requests automatically, even when the application does not need the answer. For example,
they keep asking about a topic that the application used only once. So repeated denials alone do not show that the
application is failing.
"""

from __future__ import annotations

from collections.abc import Iterable
from heapq import nsmallest

from broker.api.handlers.context import RequestContext
from broker.environment.refusals import ROWS_PER_KIND
from protocol.acls import Operation, ResourceType
from protocol.extensions.refusals import RefusalKey, RefusalKind


def assess_denied_lookup(context: RequestContext, resource: ResourceType, names: Iterable[str]) -> None:
    """Marks a denied Metadata or FindCoordinator request as harmless if the client also produces or fetches records on
    the same connection.

    `names` are the denied topics or groups. The authorizer has already recorded the denials in the node's table of
    refused requests, and this function marks those entries. The table's size is limited, so some names may have no
    entry. At most `ROWS_PER_KIND` names are looked up.
    """
    if not context.connection.uses_records:
        context.connection.watch_for_records()
        return
    for name in nsmallest(ROWS_PER_KIND, names):
        key = RefusalKey(RefusalKind.DENIAL, context.principal, name, resource=resource, operation=Operation.DESCRIBE)
        context.node.refusals.mark_client_working(key)
