"""Remembers which users, ACLs and schemas of a cluster file have existed, so that a restart does not undo a deletion.

A node applies its cluster file at each start. Suppose that the file declares a user, and an administrator deletes that
user from the cluster. The next start must not create the user again.

To prevent that, each broker stores a digest of every declared entry that has existed. The digests are in a dynamic
broker setting, which survives a lost disk and a restore. If the cluster lacks an entry, but any broker has its digest,
the node does not create the entry. Editing the entry in the file changes its digest, so the node does create an edited
entry.
"""

from __future__ import annotations

import json
from base64 import urlsafe_b64encode
from collections.abc import Iterable, Set
from hashlib import blake2b
from typing import Final

from commands.cluster_file.declarations import Acls, Declarations, Subject, User

DIGESTS_MAX: Final = 3500
"""The maximum number of entry digests that a broker stores.

Each digest records that one entry of the cluster file (a user, a set of ACLs or a schema) has existed in the cluster. A
file may have more entries than this limit. The surplus entries then get no digest of their own. Instead, the broker
adds one combined digest for all entries, once each of them has existed in the cluster at some time. Editing any entry
invalidates the combined digest.
"""


class History:
    def __init__(self, wanted: Declarations, records: Iterable[str]) -> None:
        self._declared = [
            *(user_digest(name, user) for name, user in wanted.users.items()),
            *map(schema_digest, wanted.all_subjects()),
            *map(acls_digest, wanted.acls),
        ]
        self._of_all = _digest(sorted(self._declared))
        recorded = frozenset(digest for record in records for digest in record.split(","))
        self.existed = frozenset(self._declared) if self._of_all in recorded else recorded

    def record(self, missing: Set[str]) -> str:
        """Returns the new value of the broker setting that stores the history of the cluster file's entries.

        An entry is a user, a set of ACLs or a schema. The value is a comma-separated list with the digests of the
        entries that the file declares now, and that have ever existed in the cluster. `DIGESTS_MAX` limits the list's
        length. `missing` contains the digests of the declared entries that the cluster lacks now.
        """
        never_existed = missing - self.existed
        digests = [each for each in dict.fromkeys(self._declared) if each not in never_existed]
        rest = [self._of_all] if len(digests) > DIGESTS_MAX and not never_existed else []
        return ",".join(digests[:DIGESTS_MAX] + rest)


def user_digest(name: str, user: User) -> str:
    """Returns the digest of a user's entry in the cluster file.

    Brokers store the digest once the user exists in the cluster. If the user is deleted later, the stored digest keeps
    the node from creating the user again.

    The digest deliberately ignores where the password is stored. After a leak, an administrator may delete the user and
    move the password to another file. If that move changed the digest, the node would create the deleted user again.
    """
    return _digest("user", name, user.mechanisms)


def acls_digest(acls: Acls) -> str:
    return _digest("acl", sorted((pattern, entry) for pattern, entries in acls.entries.items() for entry in entries))


def schema_digest(subject: Subject) -> str:
    references = sorted((name, schema_digest(each)) for name, each in subject.references.items())
    return _digest("schema", subject.name, "".join(subject.definition.schema.split()), references)


def _digest(*parts: object) -> str:
    return urlsafe_b64encode(blake2b(json.dumps(parts).encode(), digest_size=6).digest()).decode()
