"""The table of all read-only pages."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from gateway.console.request_context import RequestContext
from gateway.console.views import (
    access,
    audit,
    connections,
    groups,
    nodes,
    overview,
    queues,
    records,
    schemas,
    topics,
    transactions,
)


class View(NamedTuple):
    path: str
    template: str
    get_context: Callable[[RequestContext], Mapping[str, Any]]
    """Returns the values for the page's template. Raises ClientError."""
    accepts_post: bool = False
    """Whether the page also accepts POST, for parameters too long for a URL.

    Such a POST request still changes nothing.
    """


VIEWS: Final = (
    View("/", "overview.html", overview.overview),
    View("/findings", "findings.html", overview.findings),
    View("/topics", "topics/list.html", topics.all_topics),
    View("/topics/{topic}", "topics/records.html", records.records, accepts_post=True),
    View("/topics/{topic}/charts", "topics/charts.html", topics.charts),
    View("/topics/{topic}/partitions", "topics/partitions.html", topics.partitions),
    View("/topics/{topic}/settings", "topics/settings.html", topics.settings),
    View("/topics/{topic}/groups", "topics/readers.html", topics.with_readers),
    View("/topics/{topic}/records/{partition:int}/{offset:int}", "topics/record.html", records.one_record),
    View("/groups", "groups/list.html", groups.all_groups),
    View("/group", "groups/group.html", groups.one_group),
    View("/group/dead-letters", "groups/dead_letters.html", queues.dead_letters),
    View("/group/queue", "groups/queue.html", queues.queue),
    View("/group/explanation", "groups/explanation.html", groups.explanation),
    View("/schemas", "schemas/list.html", schemas.all_subjects),
    View("/schema", "schemas/schema.html", schemas.one_version),
    View("/schema/difference", "schemas/difference.html", schemas.difference),
    View("/transactions", "transactions/list.html", transactions.all_transactions),
    View("/transactions/hanging", "transactions/hanging.html", transactions.hanging),
    View("/transaction", "transactions/transaction.html", transactions.one_transaction),
    View("/nodes", "nodes/brokers.html", nodes.all_brokers),
    View("/nodes/quorum", "nodes/quorum.html", nodes.quorum),
    View("/nodes/directories", "nodes/directories.html", nodes.directories),
    View("/nodes/{broker:int}", "nodes/broker.html", nodes.one_broker),
    View("/access/users", "access/users.html", access.users),
    View("/access/connections", "access/connections.html", connections.applications),
    View("/access/acls", "access/acls.html", access.acls),
    View("/access/quotas", "access/quotas.html", access.quotas),
    View("/access/audit", "access/audit.html", audit.changes),
)
