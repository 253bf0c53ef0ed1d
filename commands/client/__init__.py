"""The commands that work with any Kafka cluster: `barnabas topic`, `barnabas group` and the others, one module each.

Each module has `add(parser)`, which defines its arguments and sets `run`, a function from the parsed options to an exit
code. `main.py` imports only the command that is called.
"""

from __future__ import annotations

from typing import Final

COMMANDS: Final = {
    "topic": "list, create, change and delete topics",
    "produce": "write records to a topic",
    "consume": "print the records of topics",
    "sql": "query topics with SQL",
    "group": "show consumer groups, and change their offsets",
    "schema": "list, show, register, check and delete schemas",
    "txn": "show transactions, and abort hanging ones",
    "config": "show and change settings of topics, brokers, groups and others",
    "cluster": "show the cluster's state, move partitions, raise feature levels",
    "user": "list, create and delete users with passwords",
    "acl": "list, add and remove ACLs",
    "quota": "list, set and remove quotas of clients",
    "apply": "create and change topics, schemas, users, ACLs and quotas from a file",
    "export": "print the cluster as a file for apply",
    "backup": "show, list and verify a backup",
    "doctor": "find problems, and show their remedies",
    "explain": "explain the state of a group, a partition or a transaction",
    "console": "show the cluster in a browser",
    "registry": "serve a schema registry",
    "rest": "serve a REST proxy",
    "top": "watch rates, lag and problems",
    "bundle": "collect diagnostics for a support request, without secrets",
    "profile": "save the addresses and credentials of clusters under names",
}
"""The names of the commands, with their lines in `barnabas --help`."""
