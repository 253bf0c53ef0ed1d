"""All changes that visitors can make."""

from __future__ import annotations

from typing import Final

from gateway.console.changes import groups, quotas, records, rights, schemas, topics, transactions, users
from gateway.console.changes.change import Change, nothing
from gateway.console.views.topics import one_topic, with_readers
from gateway.console.views.transactions import one_transaction

CHANGES: Final = (
    Change("/new-topic", "topics/new.html", nothing, topics.create, "created"),
    Change("/topics/{topic}/delete", "topics/delete.html", with_readers, topics.delete_topic, "deleted"),
    Change("/topics/{topic}/empty", "topics/empty.html", with_readers, topics.empty, "deleted"),
    Change("/topics/{topic}/extend", "topics/extend.html", one_topic, topics.extend, "saved"),
    Change("/topics/{topic}/setting", "topics/setting.html", topics.one_setting, topics.change_setting, "saved"),
    Change("/topics/{topic}/produce", "topics/produce.html", records.draft, records.write, "written"),
    Change("/group/offsets", "groups/offsets.html", groups.planned, groups.set_offsets, "saved"),
    Change("/group/delete", "groups/delete.html", groups.one_group, groups.delete, "deleted"),
    Change("/schemas/new", "schemas/new.html", schemas.draft, schemas.register, "saved"),
    Change("/schemas/level", "schemas/level.html", schemas.level, schemas.set_level, "saved"),
    Change("/schema/delete", "schemas/delete.html", schemas.doomed, schemas.delete, "deleted"),
    Change("/transaction/abort", "transactions/abort.html", one_transaction, transactions.abort, "aborted"),
    Change(
        "/transactions/hanging/abort",
        "transactions/abort_hanging.html",
        transactions.one_hanging,
        transactions.abort_hanging,
        "aborted",
    ),
    Change("/access/users/new", "access/password.html", nothing, users.create, "created"),
    Change("/access/users/password", "access/password.html", users.one_user, users.change_password, "saved"),
    Change("/access/users/delete", "access/delete_user.html", users.one_user, users.delete, "deleted"),
    Change("/access/rights/new", "access/new_right.html", rights.choices, rights.create, "created"),
    Change("/access/rights/delete", "access/delete_right.html", rights.one_right, rights.delete, "deleted"),
    Change("/access/quotas/set", "access/set_quota.html", quotas.choices, quotas.set_quota, "saved"),
    Change("/access/quotas/delete", "access/delete_quota.html", quotas.one_quota, quotas.delete, "deleted"),
)
