"""Distinguishes the denied lookups of a working client from those that keep a client from working.

Libraries repeat Metadata and FindCoordinator by themselves: for a topic that the application has named once, or for the
group of a consumer that neither joins it nor commits. So repetition alone does not show that anything fails.
"""

from __future__ import annotations

from collections.abc import Iterable
from heapq import nsmallest

from broker.api.handlers.context import RequestContext
from broker.environment.refusals import ROWS_PER_KIND
from protocol.acls import Operation, ResourceType
from protocol.extensions.refusals import RefusalKey, RefusalKind


def assess_denied_lookup(context: RequestContext, resource: ResourceType, names: Iterable[str]) -> None:
    """Determines whether a denied lookup comes from a client that otherwise works, and if so marks the denials.

    A client works if its connection produces or fetches records. The authorizer has already stored the denials; of very
    many names it stores only the first in sorted order.
    """
    if not context.connection.uses_records:
        context.connection.watch_for_records()
        return
    for name in nsmallest(ROWS_PER_KIND, names):
        key = RefusalKey(RefusalKind.DENIAL, context.principal, name, resource=resource, operation=Operation.DESCRIBE)
        context.node.refusals.mark_client_working(key)
