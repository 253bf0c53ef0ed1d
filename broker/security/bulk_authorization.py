"""What somebody may do to many resources at once: an answer for each name costs less than a microsecond, once the ACLs
that are about them have been looked through.

It says the same as `AclStore.verdict`, and not by which ACL.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Set
from typing import Final

from broker.metadata.image import Acl
from protocol.acls import WILDCARD, PatternType

ACLS_A_NAME: Final = 30
"""To look through so many ACLs takes as long as to look up one name."""


class Patterns:
    """Names, and beginnings of names."""

    __slots__ = ("_all", "_names", "_prefixes")

    def __init__(self, names: Set[str], prefixes: Iterable[str]) -> None:
        self._names = names
        self._all = WILDCARD in self._names
        # Without those that have another as their beginning. So of any name at most one can be the beginning: the last
        # that does not come after it. A first one that comes after it is compared in vain.
        self._prefixes: list[str] = []
        for prefix in sorted(prefixes):
            if not self._prefixes or not prefix.startswith(self._prefixes[-1]):
                self._prefixes.append(prefix)

    def __bool__(self) -> bool:
        return bool(self._names or self._prefixes)

    def others(self, names: Set[str]) -> Set[str]:
        """Returns the names that do not fit."""
        if self._all:
            return frozenset()
        left, prefixes = names - self._names, self._prefixes
        if not prefixes:
            return left
        return {name for name in left if not name.startswith(prefixes[bisect_right(prefixes, name) - 1])}


def patterns_of(acls: Iterable[Acl], operations: Iterable[int], permission: int) -> Patterns:
    """Returns what the ACLs are about that allow, or deny, one of the operations."""
    wanted, permission = frozenset(map(int, operations)), int(permission)  # plain numbers are quicker to compare
    chosen = [acl for acl in acls if acl.operation in wanted and acl.permission_type == permission]
    return Patterns(
        {acl.resource_name for acl in chosen if acl.pattern_type != PatternType.PREFIXED},
        [acl.resource_name for acl in chosen if acl.pattern_type == PatternType.PREFIXED],
    )
