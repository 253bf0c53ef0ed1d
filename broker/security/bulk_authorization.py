"""Authorizes many resource names at once, in under a microsecond each after one scan of the relevant ACLs.

The results equal those of `AclStore.verdict`, but do not name the deciding ACL.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Set
from typing import Final

from broker.metadata.image import Acl
from protocol.acls import WILDCARD, PatternType

ACLS_A_NAME: Final = 30
"""Scanning this many ACLs takes as long as looking up one name."""


class Patterns:
    """A set of literal names and prefixes."""

    __slots__ = ("_all", "_names", "_prefixes")

    def __init__(self, names: Set[str], prefixes: Iterable[str]) -> None:
        self._names = names
        self._all = WILDCARD in self._names
        # Drop prefixes that extend another prefix. Then at most one can match a name: the last that does not sort after
        # it. If all sort after the name, the comparison simply fails.
        self._prefixes: list[str] = []
        for prefix in sorted(prefixes):
            if not self._prefixes or not prefix.startswith(self._prefixes[-1]):
                self._prefixes.append(prefix)

    def __bool__(self) -> bool:
        return bool(self._names or self._prefixes)

    def others(self, names: Set[str]) -> Set[str]:
        """Returns the names that do not match."""
        if self._all:
            return frozenset()
        left, prefixes = names - self._names, self._prefixes
        if not prefixes:
            return left
        return {name for name in left if not name.startswith(prefixes[bisect_right(prefixes, name) - 1])}


def patterns_of(acls: Iterable[Acl], operations: Iterable[int], permission: int) -> Patterns:
    """Returns the patterns of the ACLs that allow, or deny, one of the operations."""
    wanted, permission = frozenset(map(int, operations)), int(permission)  # plain ints compare faster
    chosen = [acl for acl in acls if acl.operation in wanted and acl.permission_type == permission]
    return Patterns(
        {acl.resource_name for acl in chosen if acl.pattern_type != PatternType.PREFIXED},
        [acl.resource_name for acl in chosen if acl.pattern_type == PatternType.PREFIXED],
    )
