"""Remembers which users, ACLs and schemas of a node's file have existed, so that a restart does not undo a deletion.

Each broker keeps a digest of each such entry in its own dynamic setting, which survives a lost disk and a restore. An
entry counts as deleted if it is missing and any broker has its digest. So an edit of the entry creates it again, but a
broker whose copy of the file is out of date does not.
"""

from __future__ import annotations

import json
from base64 import urlsafe_b64encode
from collections.abc import Iterable, Set
from hashlib import blake2b
from typing import Final

from commands.cluster_file.declarations import Acls, Declarations, Subject, User

DIGESTS_MAX: Final = 3500
"""The most digests that fit into one setting. Further entries share one digest, which is valid until any entry
changes.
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
        """Returns the digests that this broker should store now, as the value of its history setting.

        `missing` holds the digests of the declared entries that the cluster currently lacks.
        """
        never_existed = missing - self.existed
        digests = [each for each in dict.fromkeys(self._declared) if each not in never_existed]
        rest = [self._of_all] if len(digests) > DIGESTS_MAX and not never_existed else []
        return ",".join(digests[:DIGESTS_MAX] + rest)


def user_digest(name: str, user: User) -> str:
    """Returns the digest that identifies a declared user in the history.

    The password's file or variable is left out, because it can move while a leaked password stays the same.
    """
    return _digest("user", name, user.mechanisms)


def acls_digest(acls: Acls) -> str:
    return _digest("acl", sorted((pattern, entry) for pattern, entries in acls.entries.items() for entry in entries))


def schema_digest(subject: Subject) -> str:
    references = sorted((name, schema_digest(each)) for name, each in subject.references.items())
    return _digest("schema", subject.name, "".join(subject.definition.schema.split()), references)


def _digest(*parts: object) -> str:
    return urlsafe_b64encode(blake2b(json.dumps(parts).encode(), digest_size=6).digest()).decode()
