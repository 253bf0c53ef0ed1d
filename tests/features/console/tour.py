"""An address for each page of the console."""

from __future__ import annotations

from typing import Final
from urllib.parse import quote

MARKUP: Final = "<img src=x onerror=alert(1)>\"'/.."
RIGHT_TO_LEFT: Final = "مرحبا \u202eשלום"
ODD: Final = f"{MARKUP} {RIGHT_TO_LEFT} {'w' * 80}"
"""The name of a group, a user, a subject and a transaction."""
_ODD: Final = quote(ODD, safe="")
_RIGHT: Final = f"principal=User:{_ODD}&kind=group&name={_ODD}&pattern=literal&host=*&permission=allow"

WITH_DATA: Final = {
    "/": "Last checked",
    "/findings": "Last checked",
    "/topics": "page-views",
    "/topics/orders": '"customer"',
    "/topics/orders/charts?range=week": "Records written",
    "/topics/orders/partitions": "3 partitions",
    "/topics/orders/settings": "259200000",
    "/topics/orders/groups": "analytics",
    "/topics/odd/records/0/0": MARKUP,
    "/groups": MARKUP,
    f"/group?id={_ODD}": "its coordinator is broker",
    f"/group/explanation?id={_ODD}": MARKUP,
    "/group?id=workers": "1 member",
    "/group/explanation?id=workers": "records left",
    "/group/queue?id=workers": "share.delivery.count.limit",
    "/group?id=printers": "not replayed",
    "/group/dead-letters?id=printers": MARKUP,
    "/group/replay?id=printers": "may overwrite a newer value",
    "/group/offsets?id=mailers&to=end": "Set these offsets",
    "/group/dead-letters?id=workers": "has no dead letter topic",
    "/group/replay?id=workers": "no dead letters to replay",
    "/group/delete?id=mailers": "share.auto.offset.reset",
    "/group/delete-offsets?id=workers": "keeps the others",
    "/group?id=totals": "0_0, 0_1, 0_2",
    "/group?id=schema-registry": "to share work",
    "/schemas": MARKUP,
    f"/schema?subject={_ODD}": "onerror",
    "/schema/difference?subject=payments-value": '"method"',
    "/transactions": MARKUP,
    "/transactions/hanging": "No coordinator will commit or abort these",
    f"/transaction?id={_ODD}": "Ongoing",
    "/nodes": "Broker 1",
    "/nodes/quorum": "active controller",
    "/nodes/directories": "data",
    "/nodes/1": "authorizer.class.name",
    "/access/users": MARKUP,
    "/access/connections": "Single connections",
    "/access/acls": MARKUP,
    "/access/quotas": MARKUP,
    "/access/audit": "Routine changes",
    "/new-topic": "Replicas",
    "/topics/orders/delete": MARKUP,
    "/topics/orders/empty": "cannot be recovered",
    "/topics/orders/extend": "cannot be removed later",
    "/topics/orders/setting?key=retention.ms": "Reset to default",
    "/topics/payments/produce": "Avro with the schema payments-value",
    "/topics/odd/produce?like=0-0": "Write a record",
    f"/group/offsets?id={_ODD}&to=end": "Set these offsets",
    f"/group/delete?id={_ODD}": MARKUP,
    f"/schemas/new?subject={_ODD}": MARKUP,
    f"/schemas/level?subject={_ODD}": "BACKWARD_TRANSITIVE",
    f"/schema/delete?subject={_ODD}": MARKUP,
    f"/transaction/abort?id={_ODD}": MARKUP,
    "/transactions/hanging/abort?topic=ledger&partition=0&offset=0": "hanging transaction in ledger-0",
    "/access/users/new": "Confirm",
    f"/access/users/password?name={_ODD}": MARKUP,
    f"/access/users/delete?name={_ODD}": MARKUP,
    "/access/acls/new": "consume",
    f"/access/acls/delete?{_RIGHT}": MARKUP,
    "/access/quotas/set": "each client",
    f"/access/quotas/delete?user={_ODD}&key=producer_byte_rate": MARKUP,
}
"""With a text that the page has in the shop."""

EMPTY: Final = {
    "/": "There are no topics yet",
    "/topics": "There are no topics yet",
    "/groups": "There are no groups yet",
    "/transactions": "No hanging transactions",
    "/nodes": "Broker 1",
    "/nodes/quorum": "active controller",
    "/nodes/directories": "Repairs in the last day",
    "/access/users": "New user",
    "/access/connections": "Single connections",
    "/access/acls": "ACLs",
    "/access/quotas": "There are no quotas",
    "/access/audit": "Routine changes",
}
"""The pages that every cluster has, with a text that they have in an empty one."""
OF_TOPIC: Final = ("", "/charts", "/partitions", "/groups", "/settings", "/produce", "/delete")
