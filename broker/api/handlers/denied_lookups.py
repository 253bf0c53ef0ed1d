"""Decides whether an authorization failure of Metadata or FindCoordinator is harmless, or keeps the client from
working.

Client libraries repeat these lookups automatically, for example for a topic that the application used only once, or for
the group of a consumer that never joins or commits. So repeated denials alone do not show that the application is
failing.
"""

from __future__ import annotations

from collections.abc import Iterable
from heapq import nsmallest

from broker.api.handlers.context import RequestContext
from broker.environment.refusals import ROWS_PER_KIND
from protocol.acls import Operation, ResourceType
from protocol.extensions.refusals import RefusalKey, RefusalKind


def assess_denied_lookup(context: RequestContext, resource: ResourceType, names: Iterable[str]) -> None:
    """Marks the denials of a Metadata or FindCoordinator lookup as harmless if the client otherwise works.

    A client counts as working if its connection produces or fetches records. The authorizer has already recorded the
    denials. If there are very many names, the authorizer records only the first ones in sorted order.
    """
    if not context.connection.uses_records:
        context.connection.watch_for_records()
        return
    for name in nsmallest(ROWS_PER_KIND, names):
        key = RefusalKey(RefusalKind.DENIAL, context.principal, name, resource=resource, operation=Operation.DESCRIBE)
        context.node.refusals.mark_client_working(key)
