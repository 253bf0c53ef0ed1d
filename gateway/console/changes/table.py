"""Lists all of the console's forms, such as the form that creates a topic."""

from __future__ import annotations

from typing import Final

from gateway.console.changes import acls, groups, quotas, records, schemas, topics, transactions, users
from gateway.console.changes.change import FormAction, no_context
from gateway.console.views.topics import before_deletion

CHANGES: Final = (
    FormAction("/new-topic", "topics/new.html", no_context, topics.create, "created", topics.preview_creation),
    FormAction(
        "/topics/{topic}/delete",
        "topics/delete.html",
        before_deletion,
        topics.delete_topic,
        "deleted",
        topics.preview_deletion,
    ),
    FormAction(
        "/topics/{topic}/empty", "topics/empty.html", before_deletion, topics.empty, "deleted", topics.preview_emptying
    ),
    FormAction("/topics/{topic}/extend", "topics/extend.html", topics.before_extension, topics.extend, "saved"),
    FormAction(
        "/topics/{topic}/setting",
        "topics/setting.html",
        topics.one_setting,
        topics.change_setting,
        "saved",
        topics.preview_setting,
    ),
    FormAction("/topics/{topic}/produce", "topics/produce.html", records.draft, records.write, "written"),
    FormAction(
        "/group/offsets", "groups/offsets.html", groups.offsets_form, groups.set_offsets, "saved", groups.preview_move
    ),
    FormAction(
        "/group/delete-offsets",
        "groups/delete_offsets.html",
        groups.topic_offsets,
        groups.delete_offsets,
        "deleted",
        groups.preview_offsets_deletion,
    ),
    FormAction(
        "/group/replay", "groups/replay.html", groups.one_group, groups.replay, "replayed", groups.preview_replay
    ),
    FormAction(
        "/group/delete", "groups/delete.html", groups.one_group, groups.delete, "deleted", groups.preview_deletion
    ),
    FormAction("/schemas/new", "schemas/new.html", schemas.draft, schemas.register, "saved", schemas.check),
    FormAction("/schemas/level", "schemas/level.html", schemas.level, schemas.set_level, "saved"),
    FormAction(
        "/schema/delete", "schemas/delete.html", no_context, schemas.delete, "deleted", schemas.preview_deletion
    ),
    FormAction(
        "/transaction/abort",
        "transactions/abort.html",
        no_context,
        transactions.abort,
        "aborted",
        transactions.preview_abort,
    ),
    FormAction(
        "/transactions/hanging/abort",
        "transactions/abort_hanging.html",
        transactions.one_hanging,
        transactions.abort_hanging,
        "aborted",
    ),
    FormAction("/access/users/new", "access/password.html", users.new_user, users.create, "created"),
    FormAction("/access/users/password", "access/password.html", users.one_user, users.change_password, "saved"),
    FormAction("/access/users/delete", "access/delete_user.html", users.before_deletion, users.delete, "deleted"),
    FormAction("/access/acls/new", "access/new_acl.html", acls.choices, acls.create, "created", acls.preview_creation),
    FormAction("/access/acls/delete", "access/delete_acl.html", acls.one_acl, acls.delete, "deleted"),
    FormAction(
        "/access/quotas/set", "access/set_quota.html", quotas.choices, quotas.set_quota, "saved", quotas.preview_quota
    ),
    FormAction("/access/quotas/delete", "access/delete_quota.html", quotas.one_quota, quotas.delete, "deleted"),
)
